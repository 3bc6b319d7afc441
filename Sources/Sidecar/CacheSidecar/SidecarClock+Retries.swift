import HostSupport
import Logging
import Primitives

extension SidecarClock {
  private static let backoff = Backoff(firstMilliseconds: 100, longestMilliseconds: 10_000)
  /// While the store does not answer: about the length of an election. Evictions must resume soon after it.
  private static let longestWhileAwayMilliseconds: Int64 = 1_000

  /// How long one step of a long request waits for a store that does not answer.
  private static let stepPatienceMilliseconds: Int64 = 120_000

  /// Repeats one step of a long request while the store does not answer, so that a time-out or an election does not undo
  /// minutes of work. The step must be safe to repeat.
  func repeating<Value>(
    _ step: () async throws(SidecarStoreError) -> Value
  ) async throws(SidecarStoreError) -> Value {
    var (backoff, firstFailure): (Backoff, Int64?) = (Self.backoff, nil)
    while true {
      do { return try await step() } catch let failure {
        let since = firstFailure ?? monotonicMilliseconds()
        guard case .unavailable = failure, monotonicMilliseconds() - since < Self.stepPatienceMilliseconds else {
          throw failure
        }
        firstFailure = since
        do { try await pause(min(backoff.nextMilliseconds(), Self.longestWhileAwayMilliseconds)) } catch {
          throw failure
        }
      }
    }
  }

  /// Runs work on the store until it returns or the task is cancelled. A failure is logged once with `message`, and the
  /// work starts again after a pause. The pauses begin anew when the work has gone on for a while.
  func retrying(_ message: Logger.Message, _ logger: Logger, _ work: () async throws -> Void) async {
    var backoff = Self.backoff
    let failures = FailureLog(logger)
    while !Task.isCancelled {
      let begun = monotonicMilliseconds()
      do { return try await work() } catch {
        if Task.isCancelled { return }
        failures.note(message, metadata: ["error": "\(error)"])
        if monotonicMilliseconds() - begun > backoff.longestMilliseconds { backoff.reset() }
        var time = backoff.nextMilliseconds()
        if case .unavailable? = error as? SidecarStoreError { time = min(time, Self.longestWhileAwayMilliseconds) }
        do { try await pause(time) } catch { return }
      }
    }
  }
}
