import NIOCore

/// How long a connection may be silent once its peer has been heard on another one. Usually its path was broken, and a
/// new connection works at once. If the new one is soon given up as well, the peer is only slow, and the limit doubles.
/// Otherwise two busy members would replace each other's connections again and again: each new one makes the member that
/// accepts it doubt its own.
package struct StallPatience: Sendable {
  /// A connection that is given up within this time after the last one was replaced in vain.
  package static let memory = TimeAmount.seconds(30)
  /// Keeps the limit at a few seconds, for a path that really breaks several times in a row.
  package static let maxFactor = 4

  private var factor = 1
  private var lastGivenUp: NIODeadline?

  package init() {}

  package func limit(_ usual: TimeAmount, at now: NIODeadline) -> TimeAmount {
    isRecent(at: now) ? usual * factor : usual
  }

  /// Call it when a connection has been given up because of the limit.
  package mutating func gaveUp(at now: NIODeadline) {
    factor = isRecent(at: now) ? min(2 * factor, Self.maxFactor) : 1
    lastGivenUp = now
  }

  private func isRecent(at now: NIODeadline) -> Bool { lastGivenUp.map { now - $0 < Self.memory } ?? false }
}
