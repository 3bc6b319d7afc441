import Primitives

/// Says when the next call to a server may begin, if there is a place for it.
struct CallPace: Sendable {
  /// A confirmation may cost more than a quick call. So while a server answers within this time, its free places gather, and
  /// share one confirmation.
  private static let quickCall: Duration = .milliseconds(10)
  /// The time that an event of a CI engine has before the next one joins it. A quick server so gets one after the other.
  private static let headStart: Duration = .milliseconds(50)

  private var wasLastCallQuick: Bool = true
  private var refusalPauses: Backoff = Backoff(firstMilliseconds: 20, longestMilliseconds: 500)
  /// The end of the pause after a refused connection.
  private(set) var pausedUntil: MonotonicTime?

  /// Nil if nothing has to be waited for.
  func turn(in queue: CallQueue, confirms: Bool) -> MonotonicTime? {
    guard let lastBegin = queue.places.lazy.map(\.begunAt).max() else { return pausedUntil }
    // Open calls show that the server works on several at a time, and waiting ones that this is a burst.
    let haste: Int = queue.places.count * min(queue.waitingCount, CallWindow.most)
    let gathering: Duration = wasLastCallQuick ? Self.quickCall : .zero
    let turn: MonotonicTime = lastBegin + (confirms ? gathering : Self.headStart / haste)
    return max(turn, pausedUntil ?? turn)
  }

  mutating func note(_ outcome: CallOutcome, took time: Duration, at now: MonotonicTime) {
    wasLastCallQuick = time < Self.quickCall
    switch outcome {
    case .refused: pausedUntil = now + .milliseconds(refusalPauses.nextMilliseconds())
    case .answered, .broken: endPause()
    case .unanswered: break
    }
  }

  /// The server has room for another connection.
  mutating func endPause() {
    pausedUntil = nil
    refusalPauses.reset()
  }
}
