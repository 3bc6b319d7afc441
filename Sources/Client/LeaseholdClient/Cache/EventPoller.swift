import LeaseholdClientCore
import Primitives

/// Keeps the subscription, and passes its events on.
struct EventPoller {
  /// A move to another member can end this server's own poll once. A second conflict within this time has another cause.
  private static let conflictSeconds = 30

  let context: CacheContext

  func run() async {
    var pauses = SidecarCalls.retryPauses
    var lastConflict: ContinuousClock.Instant?
    while !Task.isCancelled {
      do throws(LeaseholdError) {
        try await poll()
        pauses.reset()
      } catch {
        if error.kind == .conflict {
          if let lastConflict, .now < lastConflict + .seconds(Self.conflictSeconds) { noteTakenName(error) }
          lastConflict = .now
        } else {
          context.state.change { $0.loseSubscription() }
          context.problems.note(error)
        }
        await pause(for: .milliseconds(pauses.nextMilliseconds()))
      }
    }
  }

  private func poll() async throws(LeaseholdError) {
    let isSubscribed = context.state.change { $0.isSubscribed }
    // The sidecar would accept a mistyped cache, and bind the subscriber's name to it.
    if !isSubscribed { try await context.calls.checkCache() }
    let events = try await context.calls.poll(waitSeconds: isSubscribed ? SidecarCalls.waitSeconds : 0)
    if !isSubscribed { context.problems.noteAnswer() }
    context.state.change { $0.receive(events) }
  }

  private func noteTakenName(_ error: LeaseholdError) {
    context.problems.note(
      "another server has the subscriber's name \(context.calls.subscriber), so unused blobs stay. Give each its own name",
      reason: error.description)
  }
}
