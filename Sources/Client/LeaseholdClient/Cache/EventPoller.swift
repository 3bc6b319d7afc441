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
    if !isSubscribed { _ = try await context.calls.policy() }
    let events = try await context.calls.poll(waitSeconds: isSubscribed ? SidecarCalls.waitSeconds : 0)
    if !isSubscribed { context.problems.noteAnswer() }
    var rest = events[...]
    while !rest.isEmpty {
      let part = rest.prefix(CacheCalls.entriesAtOnce)
      let completed = await sideBySide(part) { await withRefs($0) }.compactMap(\.self)
      guard completed.count == part.count else { break }
      context.state.change { $0.receive(completed) }
      rest.removeFirst(part.count)
    }
    // Orders whose refs are unknown are carried out one at a time.
    context.state.change { $0.receive(Array(rest)) }
  }

  /// Nil if the sidecar has not told the refs.
  private func withRefs(_ event: CacheEvent) async -> CacheEvent? {
    guard case .delete(var order) = event else { return event }
    do {
      order.refs = try await context.calls.refs(of: order.key)
      return .delete(order)
    } catch {
      context.problems.note(error)
      return nil
    }
  }

  private func noteTakenName(_ error: LeaseholdError) {
    context.problems.note(
      "another server has the subscriber's name \(context.calls.subscriber), so unused blobs stay "
        + "unless both use one store. Give each store its own name",
      reason: error.description)
  }
}
