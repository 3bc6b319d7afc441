import CLMDB
import Keyspace
import Primitives
import StateMachine

/// Writes the changes of one cut into a write transaction, in the order of each database, so that adjacent records
/// share pages and the path to them.
///
/// Deletions use `mdb_del`, which opens its own cursor each time. LMDB before 0.9.27 could lose track of a cursor that
/// deletes repeatedly from a database with several records per key (ITS#9376).
struct ChangeWriter {
  private let transaction: Transaction
  private(set) var totals: StoredTotals
  private(set) var blocks: BlockMap
  private(set) var runs: RunMap
  private let runLength: Int
  private var encoder = VersionEncoder()
  private var blockChanges = BlockChanges()
  private let former: MetaRecord?

  /// - Parameter former: the record of the last commit; nil for the first one.
  init(transaction: Transaction, former: MetaRecord?, blocks: BlockMap, runs: RunMap, runLength: Int) {
    self.transaction = transaction
    self.blocks = blocks
    self.runs = runs
    self.runLength = runLength
    self.former = former
    totals = former?.totals ?? StoredTotals()
  }

  mutating func write(_ changes: StateChanges) throws(LMDBFailure) -> MetaRecord {
    runs.beginRun(at: changes.keyspace.firstOrdinal, ifLastHas: runLength)
    try put(try appendVersions(of: changes.keyspace))
    try applyBlockChanges()
    try remove(changes.keyspace.removals)
    runs.removeEmpty()
    try apply(changes.leases)
    return try putMeta(changes.head)
  }

  // MARK: Versions

  /// Writes the new versions. Their references are in the lists that it returns, except for those with long keys, which
  /// are written too.
  private mutating func appendVersions(of changes: KeyspaceChanges) throws(LMDBFailure) -> RunChanges {
    let versions = try transaction.openCursor(.versions)
    defer { versions.close() }
    let long = try transaction.openCursor(.long)
    defer { long.close() }
    // Compactions leave gaps between ordinals.
    let ordinals = changes.nextOrdinal - changes.firstOrdinal
    var references = RunChanges(
      reserving: min(Int(clamping: ordinals), changes.newBytes / VersionRecord.bookkeepingBytes), runs)
    var failure: LMDBFailure?
    changes.forEachVersion { ordinal, version in
      guard failure == nil else { return }
      do throws(LMDBFailure) {
        try append(version, at: ordinal, versions)
        let record = ReferenceRecord(
          main: version.revision.main, ordinal: ordinal, isTombstone: version.kind != .put, lease: version.lease)
        if ReferenceRecord.isShort(version.key.count) {
          version.key.array.withRawBytes { key in
            references.append(record, key: key, run: runs.count(1, at: ordinal, keyCount: key.count))
            totals.keys.add(record.hash(key: key))
          }
        } else {
          try put(record, long)
        }
      } catch {
        failure = error
      }
    }
    if let failure { throw failure }
    return references
  }

  private mutating func append(_ version: StoredVersion, at ordinal: UInt64, _ cursor: Cursor) throws(LMDBFailure) {
    let checksum = try encoder.encode(version, at: ordinal) { (record) throws(LMDBFailure) in
      try cursor.put(ordinal, record, MDB_APPEND)
      return UInt32(littleEndian: record.loadUnaligned(as: UInt32.self))
    }
    let hash = VersionRecord.hash(checksum: checksum, at: ordinal)
    totals.versions.add(hash)
    blockChanges.note(ordinal, main: version.revision.main) { $0.add(hash) }
    totals.archivedBytes += version.sizeInBytes
  }

  /// Writes the reference to a version with a long key.
  private mutating func put(_ record: ReferenceRecord, _ long: Cursor) throws(LMDBFailure) {
    try record.withBytes { (bytes) throws(LMDBFailure) in try long.put(record.ordinal, bytes, MDB_NOOVERWRITE) }
    totals.long.add(record.longHash)
  }

  private func put(_ references: RunChanges) throws(LMDBFailure) {
    for (database, list) in try references.lists(in: transaction) {
      let cursor = try transaction.openCursor(database)
      defer { cursor.close() }
      try list.forEach { (key, record) throws(LMDBFailure) in try cursor.put(key, record, MDB_APPENDDUP) }
    }
  }

  /// Removes records from `versions` and `long` in the order of ordinals, then from each run in the order of keys.
  private mutating func remove(_ removals: [KeyspaceChanges.Removal]) throws(LMDBFailure) {
    guard !removals.isEmpty else { return }
    var references = RunChanges(reserving: removals.count, runs)
    for rank in Rank.sorted(removals, by: { $0.reference.ordinal }) {
      let removal = removals[rank.place]
      let record = try removeVersion(removal)
      if ReferenceRecord.isShort(removal.key.count) {
        removal.key.array.withRawBytes { key in
          references.append(record, key: key, run: runs.count(-1, at: record.ordinal, keyCount: key.count))
          totals.keys.remove(record.hash(key: key))
        }
      } else {
        totals.long.remove(record.longHash)
        guard try transaction.delete(.long, record.ordinal) else { throw Self.missingReference(to: record.ordinal) }
      }
    }
    for (database, list) in try references.lists(in: transaction) {
      try list.forEach { (key, record) throws(LMDBFailure) in
        guard try transaction.delete(database, key, record) else {
          throw Self.missingReference(to: ReferenceRecord(record)!.ordinal)
        }
      }
    }
    try applyBlockChanges()
  }

  /// Returns the version's reference. Reads the lease from the version itself: the reference's record ends with it.
  private mutating func removeVersion(_ removal: KeyspaceChanges.Removal) throws(LMDBFailure) -> ReferenceRecord {
    let ordinal = removal.reference.ordinal
    guard let stored = try transaction.get(.versions, ordinal), let head = VersionRecord.head(of: stored),
      head.main == removal.reference.main, head.isTombstone == removal.reference.isTombstone,
      removal.key.array.withRawBytes({ isEqual($0, head.key) })
    else { throw LMDBFailure(code: MDB_CORRUPTED, operation: "remove version \(ordinal)") }
    let hash = VersionRecord.hash(checksum: head.checksum, at: ordinal)
    totals.versions.remove(hash)
    blockChanges.note(ordinal, main: head.main) { $0.remove(hash) }
    totals.archivedBytes -= head.sizeInBytes
    let record = ReferenceRecord(
      main: head.main, ordinal: ordinal, isTombstone: head.isTombstone, lease: head.lease)
    guard try transaction.delete(.versions, ordinal) else {
      throw LMDBFailure(code: MDB_CORRUPTED, operation: "remove version \(ordinal)")
    }
    return record
  }

  private static func missingReference(to ordinal: UInt64) -> LMDBFailure {
    LMDBFailure(code: MDB_CORRUPTED, operation: "remove the reference to version \(ordinal)")
  }

  /// References to be added or removed, with their keys as stored.
  private struct RunChanges {
    private var first: ReferenceList
    private var later: ReferenceList

    init(reserving count: Int, _ runs: RunMap) {
      first = ReferenceList(reserving: runs.hasSeveral ? 0 : count)
      later = ReferenceList(reserving: runs.hasSeveral ? count : 0)
    }

    /// - Parameter run: its first ordinal.
    mutating func append(_ record: ReferenceRecord, key: UnsafeRawBufferPointer, run: UInt64) {
      if run == 0 { first.append(record, key: key) } else { later.append(record, key: key, prefix: run) }
    }

    func lists(in transaction: Transaction) throws(LMDBFailure) -> [(MDB_dbi, ReferenceList)] {
      let keys = transaction.handle(of: .keys)
      return later.isEmpty ? [(keys, first)] : [(keys, first), (try transaction.openRuns(), later)]
    }
  }

  // MARK: Blocks

  /// Changes of blocks, collected from versions that are added or removed in the order of their ordinals.
  private struct BlockChanges {
    /// Count and sum wrap around, so a tally can also represent a decrease.
    var changes: [BlockMap.Block] = []

    mutating func note(_ ordinal: UInt64, main: Int64, _ change: (inout StoredTotals.Tally) -> Void) {
      let number = BlockRecord.number(of: ordinal)
      if changes.last?.number != number {
        changes.append(.init(number: number, record: BlockRecord(firstMain: main, tally: StoredTotals.Tally())))
      }
      change(&changes[changes.count - 1].record.tally)
    }
  }

  private mutating func applyBlockChanges() throws(LMDBFailure) {
    for change in blockChanges.changes {
      let number = change.number
      let (old, new) = blocks.apply(change)
      if let old { totals.blocks.remove(old.hash(number: number)) }
      if let new {
        try withWord(number) { (key) throws(LMDBFailure) in
          try new.withBytes { (bytes) throws(LMDBFailure) in try transaction.put(.blocks, key, bytes) }
        }
        totals.blocks.add(new.hash(number: number))
      } else {
        _ = try transaction.delete(.blocks, number)
      }
    }
    blocks.removeEmpty()
    blockChanges.changes.removeAll(keepingCapacity: true)
  }

  // MARK: Leases

  private mutating func apply(_ changes: [LeaseChange]) throws(LMDBFailure) {
    guard !changes.isEmpty else { return }
    let last = Self.lastChanges(changes)
    let cursor = try transaction.openCursor(.leases)
    do throws(LMDBFailure) {
      for change in last where change.ttlMilliseconds != 0 { try put(change, cursor) }
    } catch {
      cursor.close()
      throw error
    }
    cursor.close()
    for change in last where change.ttlMilliseconds == 0 { try removeLease(change.id) }
  }

  /// The last change of each lease, in the order of their keys.
  static func lastChanges(_ changes: [LeaseChange]) -> [LeaseChange] {
    let ranks = Rank.sorted(changes) { LeaseRecord.key($0.id) }
    var last: [LeaseChange] = []
    last.reserveCapacity(ranks.count)
    for index in ranks.indices where index + 1 == ranks.count || ranks[index + 1].head != ranks[index].head {
      last.append(changes[ranks[index].place])
    }
    return last
  }

  private mutating func put(_ change: LeaseChange, _ cursor: Cursor) throws(LMDBFailure) {
    let key = LeaseRecord.key(change.id)
    let record = LeaseRecord(
      ttlMilliseconds: change.ttlMilliseconds, deadlineMilliseconds: change.deadlineMilliseconds)
    let old = try cursor.seek(key, MDB_SET_KEY)
    if let old { try forget(old.record, of: change.id) }
    try record.withBytes { (bytes) throws(LMDBFailure) in
      try cursor.put(key, bytes, old == nil ? MDB_NOOVERWRITE : MDB_CURRENT)
    }
    totals.leases.add(record.hash(id: change.id))
  }

  /// A lease that was granted and ended within one cut was never stored.
  private mutating func removeLease(_ id: LeaseID) throws(LMDBFailure) {
    let key = LeaseRecord.key(id)
    guard let old = try transaction.get(.leases, key) else { return }
    try forget(old, of: id)
    _ = try transaction.delete(.leases, key)
  }

  private mutating func forget(_ bytes: UnsafeRawBufferPointer, of id: LeaseID) throws(LMDBFailure) {
    guard let record = LeaseRecord(bytes) else {
      throw LMDBFailure(code: MDB_CORRUPTED, operation: "change lease \(id)")
    }
    totals.leases.remove(record.hash(id: id))
  }

  // MARK: Head

  private mutating func putMeta(_ head: StateHead) throws(LMDBFailure) -> MetaRecord {
    let authChecksum = former?.head.auth == head.auth ? former?.authChecksum : nil
    var record = MetaRecord(transaction: transaction.id, totals: totals, head: head, authChecksum: authChecksum)
    record.hasSeveralRuns = runs.hasSeveral
    if authChecksum == nil { try Self.putAuth(of: record, transaction) }
    try Self.put(record, transaction)
    return record
  }

  static func putAuth(of record: MetaRecord, _ transaction: Transaction) throws(LMDBFailure) {
    let bytes = MetaRecord.encoded(record.head.auth)
    try StateFormat.authKey.withRawBytes { (key) throws(LMDBFailure) in
      try bytes.withRawBytes { (bytes) throws(LMDBFailure) in try transaction.put(.meta, key, bytes) }
    }
  }

  static func put(_ record: MetaRecord, _ transaction: Transaction) throws(LMDBFailure) {
    let bytes = record.encoded()
    try StateFormat.metaKey.withRawBytes { (key) throws(LMDBFailure) in
      try bytes.withRawBytes { (bytes) throws(LMDBFailure) in try transaction.put(.meta, key, bytes) }
    }
  }
}
