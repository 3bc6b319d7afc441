import Glibc
import Keyspace
import LogStorage
import Primitives
import StateMachine
import StateStorage

/// Makes a new member's data directory from a snapshot file, for a new cluster with the old one's keys and leases. Run
/// it for each initial member with the same file, token and list of members: they all start from the same state.
///
/// Everything is written to `<data-dir>.restoring` beside the target, synced, and renamed. A crash before the rename
/// leaves that folder and no data directory, so no member can start from an incomplete state. A crash after the rename
/// leaves the finished directory.
package struct SnapshotRestore {
  /// More revisions than a cluster writes between a snapshot and its loss.
  package static let defaultRevisionBump: Int64 = 1_000_000_000
  private static let commitAfterBytes = 64 << 20
  /// Large steps, because nothing else waits for the state here.
  private static let compactedKeysPerStep = 100_000

  package struct Outcome: Hashable, Sendable {
    package var identity: MemberIdentity
    package var revision: Int64
    package var keyCount: Int
    package var leaseCount: Int
    /// Alarms of the old cluster, which the new one begins with.
    package var alarms: Set<Alarm.Kind>
    /// Keys whose lease is missing in the file, sorted. They are restored without a lease.
    package var strandedKeys: [Bytes]
  }

  private let file: SnapshotFile
  private let configuration: NodeConfiguration
  private let revisionBump: Int64

  /// - Parameters:
  ///   - configuration: name, data directory and initial cluster of the new member, which must be in that cluster.
  ///   - revisionBump: is added to the revision. Clients that have seen revisions newer than the snapshot then never
  ///     see one of them again with other content. All history before the new revision counts as compacted. 0 leaves
  ///     the revision unchanged.
  package init(_ file: SnapshotFile, configuration: NodeConfiguration, revisionBump: Int64 = defaultRevisionBump) {
    self.file = file
    self.configuration = configuration
    self.revisionBump = revisionBump
  }

  package func run() throws(OfflineFailure) -> Outcome {
    let target = Paths.withoutTrailingSlashes(configuration.dataDirectory)
    let place = target + ".restoring"
    try Self.checkIsFree(target)
    guard !Paths.exists(place) else {
      throw OfflineFailure("\(place) exists: left by an interrupted restore; remove it and try again")
    }
    do throws(OfflineFailure) {
      let outcome = try fill(place)
      try Self.move(place, to: target)
      return outcome
    } catch {
      throw Self.clear(place, after: error)
    }
  }

  private func fill(_ place: String) throws(OfflineFailure) -> Outcome {
    try OfflineFailure.wrap { () throws(DiskFailure) in try POSIXDisk().createDirectory(place) }
    let directory = try OfflineFailure.wrap { () throws(StorageError) in try DataDirectory.open(path: place) }
    defer { directory.close() }
    let identity = configuration.newIdentity
    try OfflineFailure.wrap { () throws(StorageError) in try directory.establish(identity) }
    // Nothing needs to be durable before the end, when the whole environment is synced.
    let (engine, _) = try OfflineFailure.wrap { () throws(StorageError) in
      try StateEngine.open(directory: directory.statePath, options: EngineOptions(unsafeNoSync: true))
    }
    defer { engine.close() }
    var (machine, strandedKeys) = try file.read(recordingChanges: true) { (machine) throws(OfflineFailure) in
      if machine.uncommittedBytes >= Self.commitAfterBytes { try commit(&machine, to: engine) }
    }
    if revisionBump > 0, !machine.bumpRevision(by: revisionBump) {
      throw OfflineFailure("--bump-revision \(revisionBump) would exceed the largest possible revision")
    }
    machine.beginCluster(configuration.initialCluster.clusterState)
    while machine.advanceCompaction(maxKeys: Self.compactedKeysPerStep) {
      if machine.uncommittedBytes >= Self.commitAfterBytes { try commit(&machine, to: engine) }
    }
    try commit(&machine, to: engine)
    try OfflineFailure.wrap { () throws(StorageError) in try engine.sync() }
    let revision = machine.keyspace.revision
    try OfflineFailure.wrap { () throws(StorageError) in try directory.noteRestore(revision: revision) }
    return Outcome(
      identity: identity, revision: revision, keyCount: machine.keyspace.keyCount,
      leaseCount: machine.leases.count, alarms: Set(machine.alarms.map(\.kind)), strandedKeys: strandedKeys)
  }

  private func commit(_ machine: inout StateMachine, to engine: StateEngine) throws(OfflineFailure) {
    let changes = machine.cut()
    let commit = try OfflineFailure.wrap { () throws(StorageError) in try engine.commit(changes) }
    _ = machine.rebase(onto: commit.archive, below: commit.belowOrdinal, archivedBytes: commit.archivedBytes)
  }

  // MARK: The directory

  /// The data directory must not exist, or be empty, as for etcdutl.
  private static func checkIsFree(_ path: String) throws(OfflineFailure) {
    guard Paths.exists(path) else { return }
    let names = try OfflineFailure.wrap { () throws(DiskFailure) in try POSIXDisk().list(path) }
    guard names.isEmpty else {
      throw OfflineFailure("data directory \(path) is not empty: restore into a new or empty directory")
    }
  }

  private static func move(_ place: String, to target: String) throws(OfflineFailure) {
    try OfflineFailure.wrap { () throws(DiskFailure) in
      let disk = POSIXDisk()
      for folder in ["\(place)/member/state", "\(place)/member", place] { try disk.syncDirectory(folder) }
      // The rename also replaces an empty directory.
      try disk.rename(place, to: target)
      try disk.syncDirectory(Paths.parent(of: target))
    }
  }

  /// Removes the unfinished directory. If that fails too, the returned error says so.
  private static func clear(_ place: String, after failure: OfflineFailure) -> OfflineFailure {
    do throws(DiskFailure) {
      try removeTree(place)
      return failure
    } catch {
      return OfflineFailure("\(failure); and \(place) could not be removed: \(error)")
    }
  }

  private static func removeTree(_ path: String) throws(DiskFailure) {
    var status = stat()
    guard lstat(path, &status) == 0 else { return }
    if status.st_mode & S_IFMT == S_IFDIR {
      for name in try POSIXDisk().list(path) { try removeTree("\(path)/\(name)") }
      if rmdir(path) != 0 { throw DiskFailure(operation: "remove", path: path, code: errno) }
    } else {
      try POSIXDisk().remove(path)
    }
  }
}
