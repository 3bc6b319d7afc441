import Keyspace
import LogStorage
import Primitives
import StateMachine
import StateStorage

/// Makes a new member's data directory from a snapshot file, for a new cluster with the old one's keys and leases. Run
/// it for each initial member with the same file, token and list of members: they all start from the same state.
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

  package func run() throws -> Outcome {
    let place = try RestorePlace(in: configuration.dataDirectory)
    return try place.build { try fill(place) }
  }

  /// Writes the member's files into the place.
  package func fill(_ place: RestorePlace) throws(OfflineFailure) -> Outcome {
    let directory = try OfflineFailure.wrap { () throws(StorageError) in try DataDirectory.open(path: place.path) }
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
}
