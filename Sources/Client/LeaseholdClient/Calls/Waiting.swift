/// Returns false if the task is cancelled.
@discardableResult
func pause(for time: Duration) async -> Bool { (try? await Task.sleep(for: time)) != nil }

/// Cancels the task of `operation` when the time is over, and still waits for its result.
func cancelling<Value: Sendable>(
  after time: Duration, _ operation: @escaping @Sendable () async throws -> Value
) async rethrows -> Value {
  try await withThrowingTaskGroup(of: Value?.self) { group in
    group.addTask { .some(try await operation()) }
    group.addTask {
      // The runtime keeps the memory of a cancelled sleep until its end, so the steps are short.
      let end = ContinuousClock.now + time
      while .now < end, await pause(for: min(end - .now, .seconds(1))) {}
      return .none
    }
    for try await result in group {
      group.cancelAll()
      if case .some(let value) = result { return value }
    }
    preconditionFailure("the operation has neither returned nor thrown")
  }
}
