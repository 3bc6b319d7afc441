/// Follows the events that an engine sends again at the beginning of a connection, and finds out whether some are lost.
package struct EventReplay: Sendable {
  /// Docker keeps this many events, in memory.
  package static let rememberedEvents = 256
  /// No line marks the end of the old events, so a pause does.
  package static let quietMilliseconds: Int64 = 1_000

  private let connectedAt: Int64
  private let heardUntil: Int64?
  private var lastArrivalAt: Int64
  private var oldestAt: Int64?
  private var count = 0
  private var hasReachedPresent = false

  /// `heardUntil`: the wall time up to which the uses are known; nil at the first start.
  package init(heardUntil: Int64?, at now: Int64) {
    self.heardUntil = heardUntil
    connectedAt = now
    lastArrivalAt = now
  }

  package mutating func take(_ events: [EngineEvent], at now: Int64) {
    let old = events.filter { $0.atMilliseconds <= connectedAt }
    count += old.count
    oldestAt = oldestAt ?? old.first?.atMilliseconds
    if !old.isEmpty { lastArrivalAt = now }
    if old.count < events.count { hasReachedPresent = true }
  }

  package func isOver(at now: Int64) -> Bool { hasReachedPresent || abs(now - lastArrivalAt) >= Self.quietMilliseconds }

  /// The time up to which events may be missing; nil if the engine's memory has reached back far enough.
  package var lostUntil: Int64? {
    // Events that came while the connection was opened have pushed out old ones.
    guard let heardUntil, let oldestAt, oldestAt > heardUntil, count > Self.rememberedEvents / 2 else { return nil }
    return oldestAt
  }
}
