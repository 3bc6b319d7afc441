import CLMDB

/// Reads all records of a database in their order. For `keys` it merges all runs (see `RunMap`) and leaves out their
/// prefixes: keys rise, and so do the references of each key. Close it before its transaction ends.
///
/// Damaged pages may hide records or form a cycle. The caller compares their count and sum with those of the commits.
struct DatabaseReader {
  /// A cursor on one run.
  private struct Lane {
    let cursor: Cursor
    var run: RunMap.Run
    /// The first ordinal of the next run.
    var endOrdinal = UInt64.max
    /// The record that the cursor is on.
    var entry: Cursor.Entry = (.init(start: nil, count: 0), .init(start: nil, count: 0))
  }

  private static let damage = LMDBFailure(code: MDB_CORRUPTED, operation: "read the runs of keys")

  /// In the order of their runs.
  private var lanes: [Lane] = []
  /// The places of the lanes that have a record left: a binary heap, with the lowest key first.
  private var heap: [Int] = []

  init(_ database: Database, in transaction: Transaction) throws(LMDBFailure) {
    do throws(LMDBFailure) {
      lanes.append(Lane(cursor: try transaction.openCursor(database), run: .init(firstOrdinal: 0)))
      if database == .keys, let runs = try transaction.findRuns() { try openLanes(on: runs, in: transaction) }
      for place in lanes.indices where try move(place, place == 0 ? MDB_FIRST : MDB_GET_CURRENT) { heap.append(place) }
    } catch {
      close()
      throw error
    }
    for position in heap.indices.reversed() { sink(from: position) }
  }

  func close() { for lane in lanes { lane.cursor.close() } }

  /// The runs of `keys`, after the last record was read.
  var runs: RunMap { RunMap(runs: lanes.map(\.run)) }

  /// Nil at the end. The record lies in the map, and is valid until the transaction ends.
  @inline(__always)
  mutating func next() throws(LMDBFailure) -> Cursor.Entry? {
    guard let place = heap.first else { return nil }
    let entry = lanes[place].entry
    if try !move(place, MDB_NEXT) {
      heap.swapAt(0, heap.count - 1)
      heap.removeLast()
    }
    if heap.count > 1 { sink(from: 0) }
    return entry
  }

  // MARK: Lanes

  /// Adds a lane for each run in `database`, with its cursor on the first record.
  private mutating func openLanes(on database: MDB_dbi, in transaction: Transaction) throws(LMDBFailure) {
    while true {
      let lowest = lanes[lanes.count - 1].run.firstOrdinal + 1
      lanes.append(Lane(cursor: try transaction.openCursor(database), run: .init(firstOrdinal: lowest)))
      guard let (key, _) = try lanes[lanes.count - 1].cursor.seek(lowest.bigEndian, MDB_SET_RANGE) else {
        return lanes.removeLast().cursor.close()
      }
      let first = try Self.prefix(of: key)
      guard first >= lowest, first <= ReferenceRecord.maxOrdinal else { throw Self.damage }
      lanes[lanes.count - 1].run.firstOrdinal = first
      lanes[lanes.count - 2].endOrdinal = first
    }
  }

  private static func prefix(of key: UnsafeRawBufferPointer) throws(LMDBFailure) -> UInt64 {
    guard key.count > RunMap.prefixBytes else { throw damage }
    return UInt64(bigEndian: key.loadUnaligned(as: UInt64.self))
  }

  /// Returns false at the end of the lane's run.
  @inline(__always)
  private mutating func move(_ place: Int, _ operation: MDB_cursor_op) throws(LMDBFailure) -> Bool {
    guard var entry = try lanes[place].cursor.move(operation) else { return false }
    if place > 0 {
      guard try Self.prefix(of: entry.key) == lanes[place].run.firstOrdinal else { return false }
      entry.key = UnsafeRawBufferPointer(rebasing: entry.key[RunMap.prefixBytes...])
    }
    if lanes.count > 1 { try checkRun(of: entry, at: place) }
    lanes[place].entry = entry
    lanes[place].run.count += 1
    return true
  }

  /// No sum covers the prefix. A reference in another run than its own could never be removed.
  private func checkRun(of entry: Cursor.Entry, at place: Int) throws(LMDBFailure) {
    guard RunMap.hasRoomForPrefix(entry.key.count) else { return }
    guard let ordinal = ReferenceRecord(entry.record)?.ordinal,
      ordinal >= lanes[place].run.firstOrdinal, ordinal < lanes[place].endOrdinal
    else { throw Self.damage }
  }

  // MARK: Heap

  private mutating func sink(from start: Int) {
    var position = start
    while 2 * position + 1 < heap.count {
      var child = 2 * position + 1
      if child + 1 < heap.count, comesFirst(heap[child + 1], heap[child]) { child += 1 }
      guard comesFirst(heap[child], heap[position]) else { return }
      heap.swapAt(position, child)
      position = child
    }
  }

  /// The earlier run has the earlier versions of a key.
  private func comesFirst(_ left: Int, _ right: Int) -> Bool {
    let order = compare(lanes[left].entry.key, lanes[right].entry.key)
    return order == 0 ? left < right : order < 0
  }
}
