import FoundationEssentials
import LeaseholdClientCore
import Logging
import Primitives

/// Follows the cancels and the outcomes in the event stream, and wakes the calls that wait for them.
///
/// An event is only a reason to ask. So a repeated event does no harm, and waking all calls makes up for a lost one.
struct PipelineListener {
  /// The sidecar forgets the listener of a killed engine after this time.
  private static let expireSeconds = 60
  /// All calls ask this often, because the name may have expired while the process stood still.
  private static let checkSeconds = 60
  /// All calls ask this often while the listener fails.
  private static let fallbackSeconds = 5
  private static let eventsPerPoll = 256

  let calls: SidecarCalls
  let problems: ProblemLog
  let waits: SharedWaits
  let name = "pipelines-\(UUID().uuidString)"

  func run() async {
    var pauses = SidecarCalls.retryPauses
    var isSubscribed = false
    var lastCheck = ContinuousClock.now
    while waits.keepsListener() {
      let wasSubscribed = isSubscribed
      do {
        try await poll(waitSeconds: isSubscribed ? SidecarCalls.waitSeconds : 0)
        isSubscribed = true
        pauses.reset()
      } catch {
        isSubscribed = false
        // The waiting calls report an outage when they ask.
        problems.logger.debug("the listener \(name) has failed: \(error)")
        await pause(for: .milliseconds(pauses.nextMilliseconds()))
      }
      let hasJustSubscribed = isSubscribed && !wasSubscribed
      let nextCheck = lastCheck + .seconds(isSubscribed ? Self.checkSeconds : Self.fallbackSeconds)
      if hasJustSubscribed || nextCheck <= .now {
        waits.wakeAll()
        lastCheck = .now
      }
    }
    do {
      try await calls.send("DELETE", "/v1/subscribers/\(name)")
    } catch {
      problems.logger.debug("the listener \(name) stays until it expires: \(error)")
    }
  }

  private func poll(waitSeconds: Int64) async throws(LeaseholdError) {
    let options = [
      "name=\(name)", "kinds=pipeline-cancel,confirm-resolved,confirm-timeout", "from=now",
      "expire=\(Self.expireSeconds)s", "limit=\(Self.eventsPerPoll)", "wait=\(waitSeconds)s",
    ]
    let events = try await calls.send("GET", "/v1/events?" + options.joined(separator: "&")).list("events")
    for event in events {
      if let id = event.text("id") { waits.wake(id) }
      if event.text("t") == "gap" { waits.wakeAll() }
    }
    guard let last = events.compactMap({ $0.integer("seq") }).max() else { return }
    try await calls.send("POST", "/v1/ack?name=\(name)", body: Array("ack to \(last)".utf8))
  }
}
