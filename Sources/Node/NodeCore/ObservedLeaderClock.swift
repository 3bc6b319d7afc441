import Primitives
import Raft

/// The lease clock that the leader has reported since its last stamp in the log. The next leader continues from there,
/// so that leases do not live longer by the time since that stamp.
///
/// Only the clock of the leader with the last stamp may be used. Each leader continues from the clock that it knows,
/// without the time in which there was no leader. Another leader's clock may therefore be ahead of the one by which
/// leases have been granted since, and would end them early.
package struct ObservedLeaderClock: Sendable {
  private var term: Term = 0
  private var clock = LeaseClock.zero

  package init() {}

  package mutating func note(_ told: LeaseClock, term: Term) {
    clock = term == self.term ? max(clock, told) : told
    self.term = term
  }

  /// The clock with which a new leader starts.
  package func start(behind applied: MemberCore.AppliedMark) -> LeaseClock {
    term >= applied.stampTerm ? max(applied.clock, clock) : applied.clock
  }
}
