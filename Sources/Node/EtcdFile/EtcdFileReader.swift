import BoltFormat
import Keyspace
import Leases
import Primitives
import StateMachine

/// The reason why a file cannot be read as an etcd member's database.
package enum EtcdFileFailure: Error, Hashable, Sendable, CustomStringConvertible {
  case file(BoltFailure)
  case record(bucket: String, DecodingFailure)
  case missing(bucket: String)

  package var description: String {
    switch self {
    case .file(let failure): "\(failure)"
    case .record(let bucket, let failure): "in the bbolt bucket \(bucket): \(failure)"
    case .missing(let bucket): "the bbolt bucket \(bucket) is missing"
    }
  }
}

/// The revisions of a database.
struct RevisionSpan: Hashable, Sendable {
  var current: Int64
  /// -1 before the first compaction.
  var compacted: Int64
  /// Compacted versions may still be in the file.
  var isCompacting: Bool
}

/// Reads the database of an etcd member, or the output of `EtcdFileWriter`, into a state, in steps. Between two steps
/// the caller may make cuts: see `StateAssembly`.
package struct EtcdFileReader<Source: BoltSource> {
  package var assembly: StateAssembly
  private let file: BoltFile<Source>
  private var versions: BoltCursor<Source>
  private var versionsChecksum: UInt32 = 0
  /// The data that only Leasehold writes; nil for a file that etcd has written or restored.
  private let ours: OurState?
  /// Keys of an etcd whose lease is missing in the file, with the revisions of their latest versions. etcd keeps such
  /// keys, so they are read as keys without a lease.
  package private(set) var strandedKeys: [Bytes: Revision] = [:]

  package init(_ source: Source, recordingChanges: Bool = false) throws(EtcdFileFailure) {
    let file = try Self.wrap { () throws(BoltFailure) in try BoltFile(source) }
    guard let bucket = try Self.wrap({ () throws(BoltFailure) in try file.bucket(EtcdBucket.versions) }) else {
      throw .missing(bucket: EtcdBucket.versions)
    }
    let span = try Self.revisions(of: bucket, in: file)
    ours = try Self.readOurs(in: file, span)
    assembly = try Self.assembly(ours, span, recordingChanges)
    (self.file, versions) = (file, BoltCursor(file, bucket))
    if ours == nil {
      try readAuth()
      try readAlarms()
    }
    try readLeases()
    if ours == nil { try findStrandedKeys() }
  }

  /// Reads about `byteCount` more bytes. Returns whether more follow.
  package mutating func advance(byteCount: Int) throws(EtcdFileFailure) -> Bool {
    var left = byteCount
    while left > 0 {
      guard let (key, value) = try Self.next(&versions) else { return false }
      left -= key.count + value.count
      if ours != nil { versionsChecksum = Self.checksum(key, value, versionsChecksum) }
      try Self.in(EtcdBucket.versions) { () throws(DecodingFailure) in
        guard var version = try Self.version(key, value) else { return }
        if !strandedKeys.isEmpty, strandedKeys[version.key] == version.revision { version.lease = 0 }
        try assembly.add(version)
      }
    }
    return true
  }

  /// Returns the state. Call it after `advance` has returned false.
  package consuming func finish() throws(EtcdFileFailure) -> StateMachine {
    if let ours, ours.versionsChecksum != versionsChecksum { throw Self.wrongChecksum(of: EtcdBucket.versions) }
    let assembly = assembly
    return try Self.in(EtcdBucket.versions) { () throws(DecodingFailure) in try assembly.finish() }
  }
}

// MARK: - Before the versions

extension EtcdFileReader {
  /// The current revision and the last compacted one, -1 for none. An unfinished compaction counts; its revision may be
  /// above that of every remaining version.
  static func revisions(
    of versions: BoltBucket, in file: BoltFile<Source>
  ) throws(EtcdFileFailure) -> RevisionSpan {
    let meta = try pairs(of: EtcdBucket.meta, in: file)
    let last = try wrap { () throws(BoltFailure) in try file.last(of: versions) }
    return try Self.in(EtcdBucket.meta) { () throws(DecodingFailure) in
      func main(_ bytes: ArraySlice<UInt8>?) throws(DecodingFailure) -> Int64? {
        guard let bytes else { return nil }
        var reader = ByteReader(bytes)
        return try reader.readRevision().revision.main
      }
      let finished = try main(meta[Array(EtcdKey.finishedCompaction.utf8)]) ?? -1
      let scheduled = try main(meta[Array(EtcdKey.scheduledCompaction.utf8)]) ?? -1
      let compacted = max(finished, scheduled)
      return RevisionSpan(
        current: max(1, compacted, try main(last?.key) ?? 1), compacted: compacted, isCompacting: scheduled > finished)
    }
  }

  private static func assembly(
    _ ours: OurState?, _ span: RevisionSpan, _ recordingChanges: Bool
  ) throws(EtcdFileFailure) -> StateAssembly {
    try Self.in(EtcdBucket.ours) { () throws(DecodingFailure) in
      try StateAssembly(
        head: ours?.head, revision: span.current, compactedRevision: span.compacted, recordingChanges: recordingChanges)
    }
  }

  /// What only Leasehold writes; nil if it is missing, or if etcd has restored the file since.
  static func readOurs(in file: BoltFile<Source>, _ span: RevisionSpan) throws(EtcdFileFailure) -> OurState? {
    guard let value = try pairs(of: EtcdBucket.ours, in: file)[Array(EtcdKey.state.utf8)] else { return nil }
    let ours = try Self.in(EtcdBucket.ours) { () throws(DecodingFailure) in try OurState(decoding: value) }
    return try hasMembers(of: assembly(ours, span, false).machine.cluster, file) ? ours : nil
  }

  /// Whether the members are exactly as Leasehold writes them.
  private static func hasMembers(of cluster: ClusterState, _ file: BoltFile<Source>) throws(EtcdFileFailure) -> Bool {
    let expected = Dictionary(uniqueKeysWithValues: cluster.memberPairs.map { ($0.key, $0.value[...]) })
    return try pairs(of: EtcdBucket.members, in: file) == expected
  }

  private mutating func readAuth() throws(EtcdFileFailure) {
    let auth = try Self.pairs(of: EtcdBucket.auth, in: file)
    var users: [AuthUser] = []
    try Self.forEach(in: EtcdBucket.users, file) { (_, value) throws(DecodingFailure) in
      users.append(try AuthUser(decoding: value))
    }
    var roles: [AuthRole] = []
    try Self.forEach(in: EtcdBucket.roles, file) { (_, value) throws(DecodingFailure) in
      roles.append(try AuthRole(decoding: value))
    }
    try Self.in(EtcdBucket.auth) { () throws(DecodingFailure) in
      var revision = ByteReader(auth[Array(EtcdKey.authRevision.utf8)] ?? [])
      try assembly.setAuth(
        isEnabled: auth[Array(EtcdKey.authEnabled.utf8)]?.first == 1,
        revision: revision.isAtEnd ? 1 : max(1, try revision.readBigEndian()), users: users, roles: roles)
    }
  }

  /// The alarms are the keys of their bucket.
  private mutating func readAlarms() throws(EtcdFileFailure) {
    var alarms: Set<Alarm> = []
    try Self.forEach(in: EtcdBucket.alarms, file) { (key, _) throws(DecodingFailure) in
      if let alarm = try Alarm(decoding: key) { alarms.insert(alarm) }
    }
    assembly.setAlarms(alarms)
  }

  /// etcd's leases start again with their full TTL, unless the member has stored their remaining time.
  private mutating func readLeases() throws(EtcdFileFailure) {
    let isExact = ours != nil
    var checksum: UInt32 = 0
    try Self.forEach(in: EtcdBucket.leases, file) { (key, value) throws(DecodingFailure) in
      if isExact { checksum = Self.checksum(key, value, checksum) }
      let lease = try EtcdLease(decoding: value)
      if isExact {
        return try assembly.addLease(
          lease.id, ttlMilliseconds: lease.ttlMilliseconds,
          deadline: LeaseClock(milliseconds: lease.deadlineMilliseconds))
      }
      let (ttl, isOver) = lease.ttlSeconds.multipliedReportingOverflow(by: 1000)
      guard ttl > 0, !isOver else { throw .malformed(offset: 0, "a lease with a TTL of \(lease.ttlSeconds) seconds") }
      let left = (1..<lease.ttlSeconds).contains(lease.remainingSeconds) ? lease.remainingSeconds * 1000 : ttl
      let now = assembly.machine.clock
      try assembly.addLease(lease.id, ttlMilliseconds: ttl, deadline: now.advanced(byMilliseconds: left))
    }
    if let ours, ours.leasesChecksum != checksum { throw Self.wrongChecksum(of: EtcdBucket.leases) }
  }

  /// This takes a pass of its own, because earlier versions may name a lease that has ended.
  private mutating func findStrandedKeys() throws(EtcdFileFailure) {
    let leases = assembly.machine.leases
    var found: [Bytes: Revision] = [:]
    try Self.forEach(in: EtcdBucket.versions, file) { (key, value) throws(DecodingFailure) in
      guard let version = try Self.version(key, value) else { return }
      let isStranded = version.kind == .put && version.lease != 0 && !leases.contains(version.lease)
      found[version.key] = isStranded ? version.revision : nil
    }
    strandedKeys = found
  }
}

// MARK: - Entries

extension EtcdFileReader {
  typealias Pair = (key: ArraySlice<UInt8>, value: ArraySlice<UInt8>)

  static func version(_ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) throws(DecodingFailure) -> StoredVersion? {
    var reader = ByteReader(key)
    let (revision, isTombstone) = try reader.readRevision()
    return try StoredVersion(decoding: value, at: revision, isTombstone: isTombstone)
  }

  /// Skips nested buckets, which etcd does not use.
  fileprivate static func next(_ cursor: inout BoltCursor<Source>) throws(EtcdFileFailure) -> Pair? {
    do throws(BoltFailure) {
      while let entry = try cursor.next() {
        if case .value(let value) = entry.content { return (entry.key, value) }
      }
      return nil
    } catch { throw .file(error) }
  }

  /// A missing bucket counts as empty.
  static func forEach(
    in bucket: String, _ file: BoltFile<Source>,
    _ body: (ArraySlice<UInt8>, ArraySlice<UInt8>) throws(DecodingFailure) -> Void
  ) throws(EtcdFileFailure) {
    guard let found = try wrap({ () throws(BoltFailure) in try file.bucket(bucket) }) else { return }
    var cursor = BoltCursor(file, found)
    while let (key, value) = try next(&cursor) {
      try Self.in(bucket) { () throws(DecodingFailure) in try body(key, value) }
    }
  }

  /// All entries of a bucket, which should be small.
  fileprivate static func pairs(
    of bucket: String, in file: BoltFile<Source>
  ) throws(EtcdFileFailure) -> [[UInt8]: ArraySlice<UInt8>] {
    var pairs: [[UInt8]: ArraySlice<UInt8>] = [:]
    try forEach(in: bucket, file) { pairs[Array($0)] = $1 }
    return pairs
  }

  static func checksum(_ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>, _ seed: UInt32) -> UInt32 {
    CRC32C.checksum(value, seed: CRC32C.checksum(key, seed: seed))
  }

  static func wrongChecksum(of bucket: String) -> EtcdFileFailure {
    .record(bucket: bucket, .malformed(offset: 0, "a checksum that does not match"))
  }

  static func wrap<R>(_ body: () throws(BoltFailure) -> R) throws(EtcdFileFailure) -> R {
    do throws(BoltFailure) { return try body() } catch { throw .file(error) }
  }

  static func `in`<R>(
    _ bucket: String, _ body: () throws(DecodingFailure) -> R
  ) throws(EtcdFileFailure) -> R {
    do throws(DecodingFailure) { return try body() } catch { throw .record(bucket: bucket, error) }
  }
}
