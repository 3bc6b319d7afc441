import Primitives

/// Delays proposals to put several into one entry. Each entry costs a round of messages and a write on every member,
/// whatever its size. So while entries are under way, new proposals wait for the next one: until it is as large as the
/// one before, an entry is committed, or a short time has passed.
package struct ProposalBatching: Sendable {
  /// Entries that may be under way at once, so that one can be written while the next is being sent.
  package static let openEntries: UInt64 = 2
  package static let maxNanoseconds: Int64 = 2_000_000
  /// The same with at least `manyCallers`, waiting or under way. So many callers wait for each other anyway. On a busy
  /// machine, a commit then takes several milliseconds, and more entries would make it slower still.
  package static let maxCrowdedNanoseconds: Int64 = 10_000_000
  package static let manyCallers = 32
  /// Waiting proposals of this size are appended at once.
  package static let maxBytes = 256 * 1024

  /// Time at which the waiting proposals are appended at the latest; nil if none is waiting.
  package private(set) var end: MonotonicTime?
  /// Time since which proposals have been waiting.
  private var start: MonotonicTime?

  package init() {}

  /// Returns whether the waiting proposals should wait longer.
  /// - Parameters:
  ///   - openEntries: the number of appended entries that are not committed.
  ///   - openCallers: the number of callers that wait for them.
  package mutating func goesOn(
    _ waiting: [Proposal], openEntries: UInt64, openCallers: Int, at now: MonotonicTime
  ) -> Bool {
    let start = start ?? now
    let callers = waiting.reduce(0) { $0 + $1.callerCount }
    let isCrowded = callers + openCallers >= Self.manyCallers
    let limit = isCrowded ? Self.maxCrowdedNanoseconds : Self.maxNanoseconds
    let end = MonotonicTime(nanoseconds: start.nanoseconds + limit)
    let isFull = openEntries >= Self.openEntries || openEntries > 0 && callers < openCallers
    let isHeld =
      !waiting.isEmpty && isFull && now < end
      && waiting.reduce(0) { $0 + $1.bytes } < Self.maxBytes
    self.start = isHeld ? start : nil
    self.end = isHeld ? end : nil
    return isHeld
  }
}
