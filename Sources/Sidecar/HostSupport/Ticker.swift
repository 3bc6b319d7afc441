import Synchronization

/// One timer for all tasks that poll once a second. Waking a thread costs more than most polls do, so they wake together.
final class Ticker: Sendable {
  private struct State {
    var waiters: [UInt64: CheckedContinuation<Void, Never>] = [:]
    var isRunning = false
  }

  private let state = Mutex(State())
  private let lastNumber = Atomic<UInt64>(0)
  private let interval: Duration

  init(intervalMilliseconds: Int64) { interval = .milliseconds(intervalMilliseconds) }

  /// Returns at the next tick. Throws when the task is cancelled.
  func wait() async throws {
    let number = lastNumber.add(1, ordering: .relaxed).newValue
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let mustStart = state.withLock { state in
          state.waiters[number] = continuation
          defer { state.isRunning = true }
          return !state.isRunning
        }
        if mustStart { Task.detached { await self.run() } }
        // The handler may have run before there was a waiter.
        if Task.isCancelled { release(number) }
      }
    } onCancel: {
      release(number)
    }
    try Task.checkCancellation()
  }

  private func release(_ number: UInt64) { state.withLock { $0.waiters.removeValue(forKey: number) }?.resume() }

  /// Ends when no task waits.
  private func run() async {
    while (try? await Task.sleep(for: interval)) != nil {
      let waiters = state.withLock { state in
        defer { state = State(isRunning: !state.waiters.isEmpty) }
        return state.waiters
      }
      if waiters.isEmpty { return }
      for waiter in waiters.values { waiter.resume() }
    }
  }
}
