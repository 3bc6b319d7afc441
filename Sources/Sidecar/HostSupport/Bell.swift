import Synchronization

/// Wakes one task that waits for work. A ring that comes while nobody waits counts for the next wait.
package final class Bell: Sendable {
  private struct State {
    var isRung = false
    var waiter: CheckedContinuation<Void, Never>?
  }

  private let state = Mutex(State())

  package init() {}

  package func ring() {
    let waiter = state.withLock { state in
      defer { state.waiter = nil }
      if state.waiter == nil { state.isRung = true }
      return state.waiter
    }
    waiter?.resume()
  }

  /// Returns after a ring, after `time` (see `pauseBetweenPolls`), or when the task is cancelled. Only one task may wait at a time.
  package func wait(atMostMilliseconds time: Int64, on clock: SidecarClock) async {
    let timer = Task {
      do { try await clock.pauseBetweenPolls(time) } catch { return }
      ring()
    }
    defer { timer.cancel() }
    await wait()
  }

  /// Returns after a ring, or when the task is cancelled.
  package func wait() async {
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let isRung = state.withLock { state in
          if !state.isRung { state.waiter = continuation }
          defer { state.isRung = false }
          return state.isRung
        }
        if isRung { continuation.resume() }
      }
    } onCancel: {
      ring()
    }
  }
}
