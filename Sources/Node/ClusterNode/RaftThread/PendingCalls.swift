/// Stores objects that wait for an answer and returns numbers (tickets) for them, which the pure core uses instead.
/// Numbers are reused, so redeem each ticket exactly once.
struct PendingCalls<Holder> {
  private var holders: [Holder?] = []
  private var free: [Int] = []

  mutating func keep(_ holder: Holder) -> UInt64 {
    if let slot = free.popLast() {
      holders[slot] = holder
      return UInt64(slot)
    }
    holders.append(holder)
    return UInt64(holders.count - 1)
  }

  mutating func redeem(_ ticket: UInt64) -> Holder {
    let slot = Int(ticket)
    guard let holder = holders[slot].take() else { preconditionFailure("ticket \(ticket) redeemed twice") }
    free.append(slot)
    return holder
  }

  /// Returns all objects that are still stored.
  mutating func redeemAll() -> [Holder] {
    defer {
      holders = []
      free = []
    }
    return holders.compactMap { $0 }
  }
}
