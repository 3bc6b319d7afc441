import Primitives

package typealias NextDeadline = (bound: LeaseClock, ttlMilliseconds: Int64)

/// Leases by deadline: one turn of 65,536 buckets of 100 ms (1.8 hours). Each bucket is a linked list of records.
///
/// Invariants between calls:
/// - A lease is in the bucket of its deadline or in an earlier one that the cursor has not passed. A renewal only
///   writes the new deadline; the lease moves when the cursor reaches its bucket.
/// - A deadline more than one turn away is put into a bucket of the turn's second half, chosen by the lease's ID. So
///   leases that were granted together for a week are not reached together: there is no level to cascade from, and no
///   tick that has to move millions.
/// - Leases that were due when the cursor passed their bucket are in the overdue list until they are removed or
///   renewed.
///
/// The layout depends on when `advance` was called and is not part of the replicated state.
struct DeadlineWheel: Sendable {
  static let bucketMilliseconds: Int64 = 100
  static let bucketCount = 65_536
  static let overdueList = UInt32(bucketCount)
  private static let mask = Int64(bucketCount - 1)
  private static let half = Int64(bucketCount / 2)

  private var heads = ChunkedArray<UInt32>(repeating: Slot.none, count: bucketCount + 1)
  /// One bit per bucket: whether its list holds a lease.
  private var occupied = [UInt64](repeating: 0, count: bucketCount / 64)
  /// The first bucket, counted from clock zero, that may still hold leases.
  private(set) var cursor: Int64 = 0

  static func bucket(ofMilliseconds milliseconds: Int64) -> Int64 { max(0, milliseconds) / bucketMilliseconds }

  // MARK: Placing

  mutating func insert(_ slot: Int, records: inout ChunkedArray<LeaseEntry>) {
    let record = records[slot]
    link(slot, into: Self.list(for: record, from: cursor), &records)
  }

  mutating func remove(_ slot: Int, records: inout ChunkedArray<LeaseEntry>) { unlink(slot, &records) }

  /// Call this after a deadline was moved back in time, or when the cursor had already reached the old deadline. Other
  /// new deadlines need no move.
  mutating func reinsert(_ slot: Int, records: inout ChunkedArray<LeaseEntry>) {
    unlink(slot, &records)
    insert(slot, records: &records)
  }

  /// Whether the cursor has reached this deadline's bucket. A lease with this deadline may be in the overdue list.
  func hasReached(deadlineMilliseconds: Int64) -> Bool {
    Self.bucket(ofMilliseconds: deadlineMilliseconds) <= cursor
  }

  /// Moves the cursor of an empty wheel, which has no leases to visit.
  mutating func jump(to clock: LeaseClock) {
    cursor = max(cursor, Self.bucket(ofMilliseconds: clock.milliseconds))
  }

  private static func list(for record: LeaseEntry, from start: Int64) -> UInt32 {
    let bucket = Self.bucket(ofMilliseconds: record.deadlineMilliseconds)
    if bucket < start { return overdueList }
    // One less than a turn, so that the bucket being emptied by `advance` is never filled again.
    if bucket - start < mask { return UInt32(bucket & mask) }
    let spread = Int64(mixed(record.id) % UInt64(half - 1))
    return UInt32((start + half + spread) & mask)
  }

  // MARK: Turning

  /// Moves the cursor to the clock's bucket. Due leases go to the overdue list, the others to the bucket of their
  /// deadline. Visits a bounded number of leases (more after a longer pause); the next call continues.
  mutating func advance(to clock: LeaseClock, records: inout ChunkedArray<LeaseEntry>) {
    let target = Self.bucket(ofMilliseconds: clock.milliseconds)
    guard target > cursor else { return }
    var budget = min(4_096 + 1_024 * Int(min(target - cursor, 60)), 65_536)
    while cursor < target {
      guard let bucket = firstOccupied(in: cursor..<min(target, cursor + Int64(Self.bucketCount))) else {
        cursor = target
        return
      }
      cursor = bucket
      while true {
        let head = heads[Int(bucket & Self.mask)]
        if head == Slot.none { break }
        if budget == 0 { return }
        budget -= 1
        unlink(Int(head), &records)
        link(Int(head), into: Self.list(for: records[Int(head)], from: bucket + 1), &records)
      }
      cursor = bucket + 1
    }
  }

  // MARK: Looking

  /// Calls `body` for leases that may be due at `clock`, overdue ones first, until it returns false.
  func visitCandidates(
    at clock: LeaseClock, records: ChunkedArray<LeaseEntry>, _ body: (LeaseEntry) -> Bool
  ) {
    guard visit(list: Self.overdueList, records, body) else { return }
    let end = min(Self.bucket(ofMilliseconds: clock.milliseconds) + 1, cursor + Int64(Self.bucketCount))
    var next = cursor
    while next < end, let bucket = firstOccupied(in: next..<end) {
      guard visit(list: UInt32(bucket & Self.mask), records, body) else { return }
      next = bucket + 1
    }
  }

  /// A lower bound of all deadlines, and the TTL of the earliest lease. Both are exact if that is among the first `patience`
  /// leases.
  /// - Parameter first: earlier deadlines do not count; nil if all do.
  func earliest(from first: Int64? = nil, patience: Int, records: ChunkedArray<LeaseEntry>) -> NextDeadline? {
    var best: Int64?
    var (looks, ttl) = (0, Int64(0))
    let look: (LeaseEntry) -> Bool = { record in
      if record.deadlineMilliseconds >= first ?? .min, best.map({ record.deadlineMilliseconds < $0 }) != false {
        (best, ttl) = (record.deadlineMilliseconds, record.ttlMilliseconds)
      }
      looks += 1
      return looks < patience
    }
    func found(_ bound: Int64) -> NextDeadline { (LeaseClock(milliseconds: bound), ttl) }
    // The cursor has passed the overdue leases, so they count only if all do.
    if first == nil, !visit(list: Self.overdueList, records, look) { return found(0) }
    let end = cursor + Int64(Self.bucketCount)
    var next = cursor
    while let bucket = firstOccupied(in: next..<end) {
      let start = max(bucket * Self.bucketMilliseconds, first ?? .min)
      if let best, best < start { return found(best) }
      guard visit(list: UInt32(bucket & Self.mask), records, look) else { return found(min(best ?? start, start)) }
      next = bucket + 1
    }
    return best.map(found)
  }

  /// False when `body` ended the visit.
  private func visit(
    list: UInt32, _ records: ChunkedArray<LeaseEntry>, _ body: (LeaseEntry) -> Bool
  ) -> Bool {
    var slot = heads[Int(list)]
    while slot != Slot.none {
      let record = records[Int(slot)]
      guard body(record) else { return false }
      slot = record.next
    }
    return true
  }

  private func firstOccupied(in buckets: Range<Int64>) -> Int64? {
    var bucket = buckets.lowerBound
    while bucket < buckets.upperBound {
      let position = Int(bucket & Self.mask)
      let word = occupied[position >> 6] >> UInt64(position & 63)
      if word != 0 {
        let found = bucket + Int64(word.trailingZeroBitCount)
        return found < buckets.upperBound ? found : nil
      }
      bucket += Int64(64 - (position & 63))
    }
    return nil
  }

  // MARK: Lists

  private mutating func link(_ slot: Int, into list: UInt32, _ records: inout ChunkedArray<LeaseEntry>) {
    let head = heads[Int(list)]
    records[slot].next = head
    records[slot].previous = Slot.listFlag | list
    if head != Slot.none {
      records[Int(head)].previous = UInt32(slot)
    } else if list != Self.overdueList {
      occupied[Int(list) >> 6] |= 1 << UInt64(list & 63)
    }
    heads[Int(list)] = UInt32(slot)
  }

  private mutating func unlink(_ slot: Int, _ records: inout ChunkedArray<LeaseEntry>) {
    let next = records[slot].next
    let previous = records[slot].previous
    if next != Slot.none { records[Int(next)].previous = previous }
    guard previous & Slot.listFlag != 0 else {
      records[Int(previous)].next = next
      return
    }
    let list = previous & ~Slot.listFlag
    heads[Int(list)] = next
    if next == Slot.none, list != Self.overdueList {
      occupied[Int(list) >> 6] &= ~(1 << UInt64(list & 63))
    }
  }
}

// MARK: - Loading

extension DeadlineWheel {
  private static let listCount = bucketCount + 1

  /// Places all leases of a table, the kept ones in the second wheel. Every record must hold a lease, and both wheels must
  /// be empty.
  ///
  /// The neighbours in a list are far apart in memory, and a lease that is linked alone has to wait for its neighbour's
  /// record. So a walk over all records links each lease to the one before it in its list, and a walk back links it to the
  /// one after it.
  static func place(
    _ records: inout ChunkedArray<LeaseEntry>, in wheel: inout DeadlineWheel, kept keptWheel: inout DeadlineWheel
  ) {
    // The latest lease of each list: first the lists of `wheel`, then those of `keptWheel`.
    var heads = [UInt32](repeating: Slot.none, count: 2 * listCount)
    heads.withUnsafeMutableBufferPointer { heads in
      for chunk in records.chunks.indices {
        linkForward(&records, chunk, heads, from: wheel.cursor, kept: keptWheel.cursor)
      }
    }
    var followers = [UInt32](repeating: Slot.none, count: 2 * listCount)
    followers.withUnsafeMutableBufferPointer { followers in
      for chunk in records.chunks.indices.reversed() { linkBack(&records, chunk, followers) }
    }
    wheel.take(heads: heads[..<listCount])
    keptWheel.take(heads: heads[listCount...])
  }

  /// Links the leases of a chunk to those before them, and notes each one's list as if it were the first there.
  private static func linkForward(
    _ records: inout ChunkedArray<LeaseEntry>, _ chunk: Int, _ heads: UnsafeMutableBufferPointer<UInt32>,
    from cursor: Int64, kept keptCursor: Int64
  ) {
    let start = chunk * ChunkedArray<LeaseEntry>.chunkCapacity
    records.chunks[chunk].withUnsafeMutableBufferPointer { records in
      for position in records.indices {
        let record = records[position]
        let list = Self.list(for: record, from: record.isKept ? keptCursor : cursor)
        let place = Int(list) + (record.isKept ? listCount : 0)
        records[position].next = heads[place]
        records[position].previous = Slot.listFlag | list
        heads[place] = UInt32(start + position)
      }
    }
  }

  /// Links the leases of a chunk to those after them, except for the first of each list.
  private static func linkBack(
    _ records: inout ChunkedArray<LeaseEntry>, _ chunk: Int, _ followers: UnsafeMutableBufferPointer<UInt32>
  ) {
    let start = chunk * ChunkedArray<LeaseEntry>.chunkCapacity
    records.chunks[chunk].withUnsafeMutableBufferPointer { records in
      for position in records.indices.reversed() {
        let list = Int(records[position].previous & ~Slot.listFlag)
        let place = list + (records[position].isKept ? listCount : 0)
        if followers[place] != Slot.none { records[position].previous = followers[place] }
        followers[place] = UInt32(start + position)
      }
    }
  }

  private mutating func take(heads newHeads: ArraySlice<UInt32>) {
    for (list, head) in newHeads.enumerated() where head != Slot.none {
      heads[list] = head
      if list != Int(Self.overdueList) { occupied[list >> 6] |= 1 << UInt64(list & 63) }
    }
  }
}

extension DeadlineWheel {
  /// Describes the first invariant that is violated; nil when all hold. Walks over all leases: for tests.
  func violation(count: Int, records: ChunkedArray<LeaseEntry>) -> String? {
    var seen = 0
    for list in 0...UInt32(Self.bucketCount) {
      let isOccupied = list != Self.overdueList && occupied[Int(list) >> 6] >> UInt64(list & 63) & 1 == 1
      if list != Self.overdueList, isOccupied != (heads[Int(list)] != Slot.none) { return "bucket \(list): wrong bit" }
      let offset = (Int64(list) - cursor) & Self.mask
      var previous = Slot.listFlag | list
      var slot = heads[Int(list)]
      while slot != Slot.none {
        let record = records[Int(slot)]
        let bucket = Self.bucket(ofMilliseconds: record.deadlineMilliseconds)
        if record.previous != previous { return "lease \(record.id): wrong link back" }
        if list == Self.overdueList ? bucket > cursor : bucket < cursor + offset {
          return "lease \(record.id): bucket \(bucket) stands in list \(list) at cursor \(cursor)"
        }
        seen += 1
        previous = slot
        slot = record.next
      }
    }
    return seen == count ? nil : "\(seen) leases in the wheel, \(count) in the table"
  }
}
