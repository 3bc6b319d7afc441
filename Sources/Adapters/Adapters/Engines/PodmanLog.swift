import AdapterCore
import EngineAPI
import HostSupport
import JanitorCore
import Janitors
import Primitives

/// podman's stream polls its log of events, and brings an event up to half a second late. So a removal reads the log itself.
struct PodmanLog {
  /// This leaves room for a busy machine.
  private static let maxDelaySeconds: Int64 = 5
  private static let answerSeconds: Int64 = 2
  private static let retryMilliseconds: Int64 = 60_000

  /// Why the last reading has failed.
  private(set) var failure: EngineFailure?
  private var afterFailure = Pause()

  /// The next removal may be days away, and `failure` must not last until then.
  mutating func retryAfterFailure(with client: EngineClient) {
    if failure != nil { _ = latestEvents(of: client) }
  }

  /// Empty for a while after a failure, so that a slow log does not delay each removal.
  mutating func latestEvents(of client: EngineClient) -> [EngineEvent] {
    guard client.isPodman, afterFailure.isOver else { return [] }
    let target = "/events?stream=false&since=\(wallMilliseconds() / 1_000 - Self.maxDelaySeconds)"
    do throws(EngineFailure) {
      let lines = try client.waiting(atMostSeconds: Self.answerSeconds).body("GET", target)
      let events = try EngineEvents.events(in: lines[...])
      failure = nil
      return events
    } catch {
      if error != .stopped { failure = error }
      afterFailure = Pause(milliseconds: Self.retryMilliseconds)
      return []
    }
  }
}
