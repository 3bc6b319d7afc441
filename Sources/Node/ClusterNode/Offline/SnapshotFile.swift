import BoltFormat
import EtcdFile
import Keyspace
import LogStorage
import PKI
import Primitives
import StateMachine

/// A file that `etcdctl snapshot save` has written, from a Leasehold node (`SnapshotBody`) or from etcd, or the
/// database of an etcd member itself. Released nodes sent another format: the output of `StateSnapshotWriter`, padded
/// with zeros to a multiple of `SnapshotBody.blockBytes`. The file is read in pieces.
package struct SnapshotFile {
  private static let pieceBytes = 1 << 20

  package let path: String
  package let sizeBytes: Int
  /// false for a file whose SHA-256 is missing or known to be wrong. The checksum inside the state is still checked.
  private let checksHash: Bool

  package init(path: String, checksHash: Bool = true) throws(OfflineFailure) {
    self.path = path
    self.checksHash = checksHash
    sizeBytes = try OfflineFailure.wrap { () throws(DiskFailure) in try FileReader(path).size() }
    guard !checksHash || sizeBytes % SnapshotBody.blockBytes == SHA256.digestBytes else {
      throw OfflineFailure(
        "\(path) is not a complete snapshot: \(sizeBytes) bytes is not a valid size for a snapshot that ends "
          + "with a SHA-256 checksum (a database copied out of a member's directory has no such checksum: restore "
          + "it with --skip-hash-check)")
    }
  }

  /// Reads the whole file.
  /// - Parameters:
  ///   - recordingChanges: required if `betweenPieces` takes cuts.
  ///   - betweenPieces: receives the state built so far, which is verified only at the end.
  /// - Returns: the verified state, and the keys of an etcd that are kept although their lease is missing, sorted.
  package func read(
    recordingChanges: Bool = false,
    betweenPieces: (inout StateMachine) throws(OfflineFailure) -> Void = { (_) throws(OfflineFailure) in }
  ) throws(OfflineFailure) -> (machine: StateMachine, strandedKeys: [Bytes]) {
    let (file, isReleased) = try open()
    if isReleased { return (try readReleased(file, recordingChanges, betweenPieces), []) }
    return try readEtcd(file, recordingChanges, betweenPieces)
  }

  private func open() throws(OfflineFailure) -> (file: FileReader, isReleased: Bool) {
    try OfflineFailure.wrap { () throws(DiskFailure) in
      let file = try FileReader(path)
      return (file, try file.read(StateSnapshotReader.magic.count, at: 0) == StateSnapshotReader.magic)
    }
  }

  /// Offset of the SHA-256, or the file's size without one.
  private var hashedBytes: Int { checksHash ? sizeBytes - SHA256.digestBytes : sizeBytes }

  // MARK: etcd's format

  /// Hashes the file first, because a database's pages are not read in file order.
  private func pages(of file: FileReader) throws(OfflineFailure) -> SnapshotPages {
    if checksHash {
      var hash = SHA256()
      try forEachPiece(of: file) { piece in hash.update(piece[...]) }
      try check(hash, file)
    }
    return SnapshotPages(file: file, byteCount: hashedBytes)
  }

  /// Checks the file and counts what is in it, without holding it. nil if that is not possible: then `read` it.
  package func summary() throws(OfflineFailure) -> EtcdFileSummary? {
    let (file, isReleased) = try open()
    guard !isReleased else { return nil }
    let pages = try pages(of: file)
    return try etcd { () throws(EtcdFileFailure) in try EtcdFileSummary.read(pages) }
  }

  private func readEtcd(
    _ file: FileReader, _ recordingChanges: Bool, _ betweenPieces: (inout StateMachine) throws(OfflineFailure) -> Void
  ) throws(OfflineFailure) -> (machine: StateMachine, strandedKeys: [Bytes]) {
    let pages = try pages(of: file)
    var reader = try etcd { () throws(EtcdFileFailure) in
      try EtcdFileReader(pages, recordingChanges: recordingChanges)
    }
    while try etcd({ () throws(EtcdFileFailure) in try reader.advance(byteCount: Self.pieceBytes) }) {
      try betweenPieces(&reader.assembly.machine)
    }
    let complete = reader
    return (try etcd { () throws(EtcdFileFailure) in try complete.finish() }, reader.strandedKeys.keys.sorted())
  }

  private func etcd<R>(_ body: () throws(EtcdFileFailure) -> R) throws(OfflineFailure) -> R {
    do throws(EtcdFileFailure) { return try body() } catch {
      switch error {
      case .record(_, .unknownVersion): throw OfflineFailure("snapshot file \(path) cannot be read: \(error)")
      case .file(.unreadable(let reason)): throw OfflineFailure(reason)
      case .file(.notBolt):
        throw OfflineFailure("\(path) is neither a snapshot of leasehold nor one of etcd, or it is damaged: \(error)")
      default: throw OfflineFailure("snapshot file \(path) is damaged: \(error)")
      }
    }
  }

  // MARK: The released format

  private func readReleased(
    _ file: FileReader, _ recordingChanges: Bool, _ betweenPieces: (inout StateMachine) throws(OfflineFailure) -> Void
  ) throws(OfflineFailure) -> StateMachine {
    var state = StateSnapshotReader(recordingChanges: recordingChanges)
    var hash = SHA256()
    try forEachPiece(of: file) { (piece) throws(OfflineFailure) in
      if checksHash { hash.update(piece[...]) }
      let rest = try sound { () throws(DecodingFailure) in try state.feedPrefix(piece[...]) }
      if checksHash { try checkPadding(rest) }
      try betweenPieces(&state.machine)
    }
    if checksHash { try check(hash, file) }
    let complete = state
    return try sound { () throws(DecodingFailure) in try complete.finish() }
  }

  private func checkPadding(_ rest: ArraySlice<UInt8>) throws(OfflineFailure) {
    guard rest.count < SnapshotBody.blockBytes, rest.allSatisfy({ $0 == 0 }) else {
      throw OfflineFailure(
        "snapshot file \(path) is damaged: it has \(rest.count) extra bytes after the end of its data")
    }
  }

  private func sound<R>(_ body: () throws(DecodingFailure) -> R) throws(OfflineFailure) -> R {
    do throws(DecodingFailure) { return try body() } catch {
      if case .unknownVersion = error { throw OfflineFailure("snapshot file \(path) cannot be read: \(error)") }
      throw OfflineFailure("\(path) is not a snapshot of leasehold, or it is damaged: \(error)")
    }
  }

  // MARK: Both formats

  private func forEachPiece(
    of file: FileReader, _ body: ([UInt8]) throws(OfflineFailure) -> Void
  ) throws(OfflineFailure) {
    var offset = 0
    while offset < hashedBytes {
      let piece = try OfflineFailure.wrap { () throws(DiskFailure) in
        try file.read(min(Self.pieceBytes, hashedBytes - offset), at: offset)
      }
      guard !piece.isEmpty else { throw OfflineFailure("\(path) became shorter while it was read") }
      offset += piece.count
      try body(piece)
    }
  }

  private func check(_ hash: SHA256, _ file: FileReader) throws(OfflineFailure) {
    let stored = try OfflineFailure.wrap { () throws(DiskFailure) in
      try file.read(SHA256.digestBytes, at: hashedBytes)
    }
    guard stored == hash.finish() else {
      throw OfflineFailure(
        "snapshot file \(path) is damaged: its SHA-256 does not match (--skip-hash-check ignores that)")
    }
  }
}

/// The pages of a bolt database in a file.
private struct SnapshotPages: BoltSource {
  let file: FileReader
  let byteCount: Int

  func bytes(at offset: Int, count: Int) throws(BoltFailure) -> [UInt8] {
    let bytes: [UInt8]
    do throws(DiskFailure) { bytes = try file.read(count, at: offset) } catch { throw .unreadable("\(error)") }
    guard bytes.count == count else { throw .unreadable("\(file.path) became shorter while it was read") }
    return bytes
  }
}

/// The output of `leasehold snapshot status`.
package struct SnapshotSummary: Hashable, Sendable {
  /// `HashKV` of the newest revision: equal keyspaces have equal hashes, on any member.
  package var hash: UInt32
  package var revision: Int64
  package var compactRevision: Int64
  package var keyCount: Int
  package var leaseCount: Int
  package var sizeBytes: Int

  package init(of file: SnapshotFile) throws(OfflineFailure) {
    sizeBytes = file.sizeBytes
    if let summary = try file.summary() {
      (hash, revision, compactRevision) = (summary.hash, summary.revision, max(0, summary.compactedRevision))
      (keyCount, leaseCount) = (summary.keyCount, summary.leaseCount)
      return
    }
    let machine = try file.read().machine
    hash = try OfflineFailure.wrap { () throws(KeyspaceError) in
      try machine.keyspace.hash(at: machine.keyspace.revision)
    }
    revision = machine.keyspace.revision
    compactRevision = machine.keyspace.compactRevision
    keyCount = machine.keyspace.keyCount
    leaseCount = machine.leases.count
  }
}
