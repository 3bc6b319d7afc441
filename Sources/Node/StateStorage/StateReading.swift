import CLMDB
import Keyspace
import LogStorage
import Primitives
import StateMachine

struct LoadedState {
  var machine: StateMachine
  /// nil when nothing has been committed to the environment.
  var record: MetaRecord?
  var blocks = BlockMap()
  var runs = RunMap()
  var sizes: EngineSizes
}

/// Reads the whole state except for the values, verifies it with the sums in `meta`, and builds the state machine. A
/// damaged state is rejected as a whole.
struct StateReading {
  let environment: Environment
  let transaction: Transaction
  var progress: OpeningProgress?

  /// The number of records after which the progress is updated.
  private static let progressStep: UInt64 = 1 << 14

  static func load(_ environment: Environment, _ progress: OpeningProgress? = nil) throws(StorageError) -> LoadedState {
    // The environment must outlive the transaction, even if nothing else refers to it.
    defer { withExtendedLifetime(environment) {} }
    return try FaultGuard.inside(environment.faultMessage) { () throws(StorageError) in
      let transaction: Transaction
      do throws(LMDBFailure) {
        transaction = try environment.begin(writing: false)
      } catch {
        throw environment.storageError(error)
      }
      defer { transaction.abort() }
      let reading = StateReading(environment: environment, transaction: transaction, progress: progress)
      let sizes = try reading.attempt { () throws(LMDBFailure) in
        try environment.checkFreeList(seenBy: transaction)
        return try environment.sizes(seenBy: transaction)
      }
      guard let record = try reading.readMeta() else {
        try reading.checkEmpty()
        var machine = StateMachine()
        machine.recordChanges()
        return LoadedState(machine: machine, record: nil, sizes: sizes)
      }
      let totals = record.totals
      let count = totals.blocks.count &+ totals.leases.count &+ totals.keys.count &+ totals.long.count
      progress?.expectKeys(Int64(clamping: totals.keys.count))
      progress?.begin(.readingState, total: Int64(clamping: count))
      let blocks = try reading.readBlocks(totals)
      let archive = try reading.attempt { () throws(LMDBFailure) in try Archive(of: environment, blocks) }
      let (machine, runs) = try reading.buildMachine(record, archive)
      return LoadedState(machine: machine, record: record, blocks: blocks, runs: runs, sizes: sizes)
    }
  }

  // MARK: Head

  private func readMeta() throws(StorageError) -> MetaRecord? {
    try Self.readMeta(transaction, of: environment)
  }

  /// nil when there is none.
  static func readMeta(_ transaction: Transaction, of environment: Environment) throws(StorageError) -> MetaRecord? {
    guard let bytes = try meta(StateFormat.metaKey, transaction, of: environment) else { return nil }
    let auth = try meta(StateFormat.authKey, transaction, of: environment)
    var record: MetaRecord
    do throws(DecodingFailure) {
      record = try MetaRecord(decoding: bytes)
      try record.addAuth(auth)
    } catch {
      if case .unknownVersion(let version) = error {
        throw .otherVersion(path: environment.path, found: "\(version)", supported: "\(StateFormat.version)")
      }
      throw .corruptState(file: environment.path, reason: "its header: \(error)")
    }
    guard record.transaction == transaction.id else {
      throw .corruptState(
        file: environment.path,
        reason: "transaction \(transaction.id) refers to the header that transaction \(record.transaction) wrote")
    }
    return record
  }

  private static func meta(
    _ key: [UInt8], _ transaction: Transaction, of environment: Environment
  ) throws(StorageError) -> [UInt8]? {
    do throws(LMDBFailure) {
      return try key.withRawBytes { (key) throws(LMDBFailure) in
        try transaction.get(.meta, key).map { [UInt8]($0) }
      }
    } catch {
      throw environment.storageError(error)
    }
  }

  /// An environment without a head must be empty.
  func checkEmpty() throws(StorageError) {
    for database in Database.allCases where try entryCount(of: database) != 0 {
      throw damage("it has \(database.name) but no header")
    }
  }

  private func entryCount(of database: Database) throws(StorageError) -> UInt64 {
    do { return UInt64(try transaction.statistics(of: database).ms_entries) } catch {
      throw environment.storageError(error)
    }
  }

  // MARK: Content

  private func buildMachine(_ record: MetaRecord, _ archive: Archive) throws(StorageError) -> (StateMachine, RunMap) {
    var loader = StateLoader(head: record.head)
    guard let half = loader.leases.take() else { preconditionFailure("a loader without leases") }
    let leases = beginLeases(half, record)
    let reading = Result { () throws(StorageError) -> RunMap in
      let runs = try readKeys(record.totals.keys, into: &loader, leases)
      try readLong(record.totals.long, into: &loader)
      leases.attach(loader.completeKeys())
      leases.complete()
      loader.buildKeyIndex()
      return runs
    }
    // Also after a failure, because the other thread uses the environment.
    loader.leases = try leases.finish()
    let runs = try reading.get()
    let versions = record.totals.versions.count
    guard try entryCount(of: .versions) == versions, record.totals.keys.count &+ record.totals.long.count == versions
    else { throw damage("the number of key versions differs from the number of references to them") }
    do { return (try loader.finish(archive: archive, archivedBytes: record.totals.archivedBytes), runs) } catch {
      throw damage("\(error)")
    }
  }

  /// The blocks must account for all versions.
  private func readBlocks(_ totals: StoredTotals) throws(StorageError) -> BlockMap {
    var blocks = BlockMap()
    var versions = StoredTotals.Tally()
    try compare(.blocks, totals.blocks) { (entry, tally) throws(ReadingFailure) in
      guard let number = word(entry.key), let block = BlockRecord(entry.record) else { throw .malformed }
      tally.add(block.hash(number: number))
      blocks.append(BlockMap.Block(number: number, record: block))
      versions.count &+= block.tally.count
      versions.sum &+= block.tally.sum
    }
    guard versions == totals.versions else { throw damage("the blocks do not match the checksum of the key versions") }
    return blocks
  }

  /// Reads the leases on a thread of their own, in another transaction on the same commit: nothing writes yet.
  private func beginLeases(_ leases: LeaseHalf, _ record: MetaRecord) -> LeaseLoading {
    let (environment, progress, path) = (environment, progress, environment.path)
    let read: @Sendable (inout LeaseHalf) throws(StorageError) -> Void = { leases throws(StorageError) in
      try FaultGuard.inside(environment.faultMessage) { () throws(StorageError) in
        let transaction: Transaction
        do throws(LMDBFailure) { transaction = try environment.begin(writing: false) } catch {
          throw environment.storageError(error)
        }
        defer { transaction.abort() }
        try StateReading(environment: environment, transaction: transaction, progress: progress)
          .readLeases(record.totals.leases, into: &leases)
      }
    }
    return LeaseLoading(leases, read: read) { .corruptState(file: path, reason: "the keys: \($0)") }
  }

  private func readLeases(_ expected: StoredTotals.Tally, into leases: inout LeaseHalf) throws(StorageError) {
    try compare(.leases, expected) { (entry, tally) throws(ReadingFailure) in
      guard let key = word(entry.key), let record = LeaseRecord(entry.record) else { throw .malformed }
      let id = LeaseRecord.id(key)
      tally.add(record.hash(id: id))
      do throws(DecodingFailure) {
        try leases.add(
          id: id, ttlMilliseconds: record.ttlMilliseconds, deadlineMilliseconds: record.deadlineMilliseconds)
      } catch {
        throw .refused(error)
      }
    }
  }

  private func readKeys(
    _ expected: StoredTotals.Tally, into loader: inout StateLoader, _ leases: LeaseLoading
  ) throws(StorageError) -> RunMap {
    try compare(.keys, expected) { (entry, tally) throws(ReadingFailure) in
      guard let record = ReferenceRecord(entry.record) else { throw .malformed }
      tally.add(record.hash(key: entry.key))
      do throws(DecodingFailure) {
        try loader.addVersion(key: entry.key, record.reference, lease: record.lease)
      } catch {
        throw .refused(error)
      }
      if let keys = loader.takeAttachments() { leases.attach(keys) }
    }
  }

  /// Long keys come in the order of their versions.
  private func readLong(_ expected: StoredTotals.Tally, into loader: inout StateLoader) throws(StorageError) {
    loader.endOrder()
    try compare(.long, expected) { (entry, tally) throws(ReadingFailure) in
      guard let record = ReferenceRecord(entry.record), word(entry.key) == record.ordinal else { throw .malformed }
      tally.add(record.longHash)
      let stored: UnsafeRawBufferPointer?
      do throws(LMDBFailure) { stored = try transaction.get(.versions, record.ordinal) } catch { throw .engine(error) }
      guard let stored, VersionRecord.isIntact(stored, at: record.ordinal), let head = VersionRecord.head(of: stored)
      else { throw .malformed }
      do throws(DecodingFailure) {
        try loader.addVersion(key: head.key, record.reference, lease: record.lease)
      } catch {
        throw .refused(error)
      }
    }
  }

  /// The reason why a record cannot be read.
  private enum ReadingFailure: Error {
    case malformed
    case refused(DecodingFailure)
    case engine(LMDBFailure)
  }

  /// Visits every record of a database and compares the count and sum from `body` with those of the commits. The count
  /// also ends the loop if damaged pages form a cycle.
  /// - Returns: the runs in which the records are.
  @discardableResult
  private func compare(
    _ database: Database, _ expected: StoredTotals.Tally,
    _ body: (Cursor.Entry, inout StoredTotals.Tally) throws(ReadingFailure) -> Void
  ) throws(StorageError) -> RunMap {
    var reader = try attempt { () throws(LMDBFailure) in try DatabaseReader(database, in: transaction) }
    defer { reader.close() }
    var tally = StoredTotals.Tally()
    while tally.count <= expected.count, let entry = try attempt({ () throws(LMDBFailure) in try reader.next() }) {
      do throws(ReadingFailure) { try body(entry, &tally) } catch { throw reason(error, in: database) }
      if tally.count % Self.progressStep == 0 { progress?.add(Int64(Self.progressStep)) }
    }
    guard tally == expected else { throw damage("the \(database.name) do not match their checksum") }
    return reader.runs
  }

  private func reason(_ failure: ReadingFailure, in database: Database) -> StorageError {
    switch failure {
    case .malformed: damage("a record among the \(database.name) cannot be decoded")
    case .refused(let problem): damage("the \(database.name): \(problem)")
    case .engine(let problem): environment.storageError(problem)
    }
  }

  @inline(__always)
  private func attempt<R>(_ body: () throws(LMDBFailure) -> R) throws(StorageError) -> R {
    do { return try body() } catch { throw environment.storageError(error) }
  }

  private func damage(_ reason: String) -> StorageError {
    .corruptState(file: environment.path, reason: reason)
  }
}
