import Primitives

/// Leases that do not end by themselves.
extension LeaseTable {
  /// Keeps the lease in this slot when it is due. It may be kept already.
  package mutating func keep(at slot: Int) {
    guard !records[slot].isKept else { return }
    wheel.remove(slot, records: &records)
    records[slot].isKept = true
    keptWheel.insert(slot, records: &records)
    keptCount += 1
  }

  /// Lets the lease end by itself again, if it was kept.
  package mutating func stopKeeping(at slot: Int) {
    guard records[slot].isKept else { return }
    keptWheel.remove(slot, records: &records)
    records[slot].isKept = false
    wheel.insert(slot, records: &records)
    keptCount -= 1
  }

  /// Whether the deadline of a kept lease lies before `clock`. Also true if that cannot be said after a few leases.
  package func mayHaveDueKept(before clock: LeaseClock) -> Bool {
    guard keptCount > 0 else { return false }
    var (looks, isDue) = (0, false)
    keptWheel.visitCandidates(at: clock, records: records) { record in
      looks += 1
      isDue = record.deadlineMilliseconds < clock.milliseconds || looks > Self.looksForDue
      return !isDue
    }
    return isDue
  }
  private static let looksForDue = 64

  /// Up to `limit` kept leases whose deadline is before `clock`, sorted by deadline. When more are due, the selection is
  /// unspecified.
  /// - Parameter besides: leases that are left out. They do not count towards the limit.
  package func dueKept(
    before clock: LeaseClock, limit: Int, besides: Set<LeaseID> = []
  ) -> [(id: LeaseID, deadline: LeaseClock)] {
    guard limit > 0, keptCount > 0 else { return [] }
    var found: [Candidate] = []
    keptWheel.visitCandidates(at: clock, records: records) { record in
      if record.deadlineMilliseconds < clock.milliseconds, !besides.contains(record.id) {
        found.append(Candidate(record))
      }
      return found.count < limit
    }
    found.sort()
    return found.map { ($0.id, LeaseClock(milliseconds: $0.deadlineMilliseconds)) }
  }

  /// A lower bound of the earliest deadline of a kept lease that is not due yet at `clock`; nil when there is none.
  package func nextKeptDeadline(from clock: LeaseClock) -> LeaseClock? {
    guard keptCount > 0 else { return nil }
    return keptWheel.earliest(from: clock.milliseconds, patience: 256, records: records)?.bound
  }

  /// Like `nextDeadline` and `nextKeptDeadline`, for a member that is about to sleep. It may take a few milliseconds.
  package func farDeadlines(from clock: LeaseClock) -> (ending: NextDeadline?, kept: NextDeadline?) {
    (
      wheel.earliest(patience: Self.looksBeforeSleep, records: records),
      keptWheel.earliest(from: clock.milliseconds, patience: Self.looksBeforeSleep, records: records)
    )
  }

  /// Fewer than one call of `advance` moves after a pause.
  private static let looksBeforeSleep = 49_152
}
