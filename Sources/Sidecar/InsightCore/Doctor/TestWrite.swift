/// Follows a member's log after an empty entry was proposed, and decides whether that member can write. Any progress
/// counts, so a member that is busy or far behind passes.
package struct TestWrite: Sendable {
  package enum Outcome: String, Hashable, Sendable {
    /// It has applied further entries. So its own disk and those of a majority have stored them.
    case applied
    /// Its disk has stored further entries, which it has not applied.
    case stored
    /// It has received entries, and its disk has stored none of them.
    case hangs
    /// Nothing shows that it stores entries, or that its disk is the reason.
    case unconfirmed
  }

  /// How far a member's log is, in indexes of entries.
  package struct Position: Hashable, Sendable {
    let last: UInt64
    let durable: UInt64
    package let applied: UInt64

    package init(last: UInt64, durable: UInt64, applied: UInt64) {
      self.last = last
      self.durable = durable
      self.applied = applied
    }

    package var hasWaitingEntries: Bool { last > durable }
  }

  package static let patienceMilliseconds: Int64 = 4_000
  /// Shorter than the patience, because the entry may have to wait for an election.
  static let hangMilliseconds: Int64 = 3_000

  private let first: Position
  package private(set) var latest: Position
  private var waitingSinceMilliseconds: Int64?
  private var waitedMilliseconds: Int64 = 0

  package init(from position: Position, at now: Int64) {
    first = position
    latest = position
    note(position, at: now)
  }

  package var hasPassed: Bool { latest.applied > first.applied }

  package mutating func note(_ position: Position, at now: Int64) {
    latest = position
    waitingSinceMilliseconds = position.hasWaitingEntries ? waitingSinceMilliseconds ?? now : nil
    waitedMilliseconds = now - (waitingSinceMilliseconds ?? now)
  }

  /// Nil if there was nothing to store, because the cluster takes no proposals.
  package func outcome(takesProposals: Bool) -> Outcome? {
    if hasPassed { return .applied }
    if latest.durable > first.durable { return .stored }
    if waitedMilliseconds >= Self.hangMilliseconds { return .hangs }
    return takesProposals ? .unconfirmed : nil
  }
}
