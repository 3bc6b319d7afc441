import Primitives

/// Leases and their deadlines on the lease clock. A value without a clock of its own: every call passes the time. A
/// copy is a snapshot that costs memory only for the parts that change later.
///
/// About 45 bytes a lease: a record of 32 in a flat array, an index from ID to record (`LeaseIDIndex`), and a wheel of
/// deadlines that links the records (`DeadlineWheel`). The cost of a change does not depend on the number of leases;
/// only `ids` and the snapshot walk over all.
///
/// A *kept* lease stays when it is due, until its owner ends it (`keep`). It is not among `due` but among `dueKept`.
///
/// The lease clock counts milliseconds of leadership. It never runs back and stops while there is no leader, so no
/// client's clock reaches a deadline early.
package struct LeaseTable: Sendable {
  var records = ChunkedArray<LeaseEntry>()
  var index = LeaseIDIndex()
  var wheel = DeadlineWheel()
  /// The kept leases: many of them may be due for long, and must not be in the way of the others.
  var keptWheel = DeadlineWheel()
  private var firstFreeSlot = Slot.none

  package internal(set) var count = 0
  /// Included in `count`.
  package internal(set) var keptCount = 0

  package init() {}

  /// Adds a lease from a snapshot. Returns false when the ID is 0 or already exists.
  package mutating func restore(
    _ id: LeaseID, ttlMilliseconds: Int64, deadline: LeaseClock, at clock: LeaseClock
  ) -> Bool {
    guard id != 0, !contains(id) else { return false }
    if count == keptCount { wheel.jump(to: clock) }
    // The restored leases that are kept follow all at once, before the next `advance`.
    if keptCount == 0 { keptWheel.jump(to: clock) }
    insert(id, ttlMilliseconds: ttlMilliseconds, deadline: deadline)
    return true
  }

  package func contains(_ id: LeaseID) -> Bool { slot(of: id) != nil }

  /// The lease's index for per-lease data outside of this table. It is less than the largest number of leases that ever
  /// existed at once, stays the same while the lease lives, and is reused afterwards. Nil when the ID is unknown.
  package func slot(of id: LeaseID) -> Int? { id == 0 ? nil : index.slot(of: id, in: records) }

  /// Whether the slot, which `slot(of:)` has returned for this lease, is still its own.
  package func holds(_ id: LeaseID, at slot: Int) -> Bool { records[slot].id == id }

  /// The lease in this slot; 0 when it is free.
  package func id(at slot: Int) -> LeaseID { records[slot].id }

  /// Returns false when the ID already exists. The ID must not be 0 and the TTL must be positive. A deadline beyond the
  /// clock's range is set to its maximum.
  package mutating func grant(_ id: LeaseID, ttlMilliseconds: Int64, at clock: LeaseClock) -> Bool {
    precondition(ttlMilliseconds > 0, "a lease needs a positive TTL")
    if contains(id) { return false }
    if count == keptCount { wheel.jump(to: clock) }
    insert(id, ttlMilliseconds: ttlMilliseconds, deadline: clock.advanced(byMilliseconds: ttlMilliseconds))
    return true
  }

  /// Sets the deadline to `clock` plus the TTL; it never moves back. Returns the granted TTL in milliseconds, nil when
  /// the lease is unknown.
  package mutating func renew(_ id: LeaseID, at clock: LeaseClock) -> Int64? {
    guard let slot = slot(of: id) else { return nil }
    _ = renew(at: slot, at: clock)
    return records[slot].ttlMilliseconds
  }

  /// Like `renew`, for a slot that `slot(of:)` has just returned. Returns whether the deadline moved.
  package mutating func renew(at slot: Int, at clock: LeaseClock) -> Bool {
    let record = records[slot]
    let deadline = clock.advanced(byMilliseconds: record.ttlMilliseconds).milliseconds
    guard deadline > record.deadlineMilliseconds else { return false }
    records[slot].deadlineMilliseconds = deadline
    if record.isKept {
      if keptWheel.hasReached(deadlineMilliseconds: record.deadlineMilliseconds) {
        keptWheel.reinsert(slot, records: &records)
      }
    } else if wheel.hasReached(deadlineMilliseconds: record.deadlineMilliseconds) {
      wheel.reinsert(slot, records: &records)
    }
    return true
  }

  /// Returns false when the lease is unknown.
  package mutating func remove(_ id: LeaseID) -> Bool {
    guard let slot = slot(of: id) else { return false }
    remove(at: slot)
    return true
  }

  /// Like `remove`, for a slot that `slot(of:)` has just returned.
  package mutating func remove(at slot: Int) {
    precondition(records[slot].id != 0, "no lease in slot \(slot)")
    if records[slot].isKept {
      keptWheel.remove(slot, records: &records)
      keptCount -= 1
    } else {
      wheel.remove(slot, records: &records)
    }
    index.remove(records[slot].id, slot: slot)
    records[slot] = LeaseEntry(
      id: 0, deadlineMilliseconds: 0, ttlMilliseconds: 0, next: firstFreeSlot, previous: Slot.none)
    firstFreeSlot = UInt32(slot)
    count -= 1
  }

  package func deadline(of id: LeaseID) -> LeaseClock? {
    slot(of: id).map(deadline(at:))
  }

  /// Like `deadline(of:)`, for a slot that `slot(of:)` has just returned.
  package func deadline(at slot: Int) -> LeaseClock {
    LeaseClock(milliseconds: records[slot].deadlineMilliseconds)
  }

  package func grantedTTLMilliseconds(of id: LeaseID) -> Int64? {
    slot(of: id).map(grantedTTLMilliseconds(at:))
  }

  /// Like `grantedTTLMilliseconds(of:)`, for a slot that `slot(of:)` has just returned.
  package func grantedTTLMilliseconds(at slot: Int) -> Int64 { records[slot].ttlMilliseconds }

  /// Visits every lease, in no particular order.
  package func forEach(_ body: (_ id: LeaseID, _ ttlMilliseconds: Int64, _ deadline: LeaseClock) -> Void) {
    for slot in liveSlots {
      let record = records[slot]
      body(record.id, record.ttlMilliseconds, LeaseClock(milliseconds: record.deadlineMilliseconds))
    }
  }

  /// All leases, the earliest deadline first, in the order in which etcd lists them.
  package var ids: [LeaseID] {
    liveSlots
      .map { Candidate(records[$0]) }
      .sorted()
      .map(\.id)
  }

  /// Up to `limit` leases whose deadline is at or before `clock`, sorted by deadline. Does not remove them. When more
  /// are due, the selection is unspecified.
  package func due(at clock: LeaseClock, limit: Int) -> [LeaseID] {
    guard limit > 0 else { return [] }
    var found: [Candidate] = []
    wheel.visitCandidates(at: clock, records: records) { record in
      if record.deadlineMilliseconds <= clock.milliseconds { found.append(Candidate(record)) }
      return found.count < limit
    }
    found.sort()
    return found.map(\.id)
  }

  /// A lower bound of the earliest deadline, at which the caller should check again. Nil when there is no lease that
  /// ends by itself. Exact in small tables. In large ones it may lie in the past although nothing is due, until
  /// `advance` has caught up: do not check more often than every 100 ms because of it.
  package var nextDeadline: LeaseClock? {
    wheel.earliest(patience: 256, records: records)?.bound
  }

  /// Turns the wheel: leases that were renewed or are due much later move to later buckets, so that `due` need not
  /// visit them again. This has no other visible effect. Call it a few times a second at most.
  /// - Parameter keptClock: the clock by which kept leases are due; nil if it is the same.
  package mutating func advance(to clock: LeaseClock, kept keptClock: LeaseClock? = nil) {
    if count == keptCount { wheel.jump(to: clock) } else { wheel.advance(to: clock, records: &records) }
    let keptClock = keptClock ?? clock
    if keptCount == 0 { keptWheel.jump(to: keptClock) } else { keptWheel.advance(to: keptClock, records: &records) }
  }

  private mutating func insert(_ id: LeaseID, ttlMilliseconds: Int64, deadline: LeaseClock) {
    precondition(id != 0, "lease ID 0 means no lease")
    let record = LeaseEntry(
      id: id, deadlineMilliseconds: deadline.milliseconds, ttlMilliseconds: ttlMilliseconds, next: Slot.none,
      previous: Slot.none)
    let slot: Int
    if firstFreeSlot == Slot.none {
      slot = records.count
      precondition(slot < Slot.limit, "more than 2,147,483,647 leases")
      records.append(record)
    } else {
      slot = Int(firstFreeSlot)
      firstFreeSlot = records[slot].next
      records[slot] = record
    }
    index.insert(id, slot: slot)
    wheel.insert(slot, records: &records)
    count += 1
  }

  private var liveSlots: some Sequence<Int> { (0..<records.count).lazy.filter { records[$0].id != 0 } }

  struct Candidate: Comparable {
    var deadlineMilliseconds: Int64
    var id: LeaseID

    init(_ record: LeaseEntry) {
      deadlineMilliseconds = record.deadlineMilliseconds
      id = record.id
    }

    static func < (left: Candidate, right: Candidate) -> Bool {
      left.deadlineMilliseconds != right.deadlineMilliseconds
        ? left.deadlineMilliseconds < right.deadlineMilliseconds : left.id < right.id
    }
  }

  /// Describes an internal inconsistency; nil when there is none. Walks over all leases: for tests.
  package var violation: String? {
    for slot in liveSlots where self.slot(of: records[slot].id) != slot {
      return "lease \(records[slot].id): not found by its ID"
    }
    return wheel.violation(count: count - keptCount, records: records)
      ?? keptWheel.violation(count: keptCount, records: records)
  }
}
