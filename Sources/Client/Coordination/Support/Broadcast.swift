import Synchronization

/// Holds the latest version of a value for any number of readers. Each reader waits for versions that are new to it.
/// Slow readers skip outdated versions and use no memory.
final class Broadcast<Value: Sendable>: Sendable {
  struct Version: Sendable {
    var value: Value
    /// Increases with each version.
    var number: Int
  }

  private struct State {
    var current: Version
    var isFinished = false
    var waiters: [Int: CheckedContinuation<Version?, Never>] = [:]
    var lastWaiter = 0
  }

  private let state: Mutex<State>

  init(_ value: Value) { state = Mutex(State(current: Version(value: value, number: 0))) }

  var value: Value { state.withLock { $0.current.value } }
  var version: Version { state.withLock { $0.current } }

  func publish(_ value: Value) {
    let (version, waiters) = state.withLock { state -> (Version, [CheckedContinuation<Version?, Never>]) in
      state.current = Version(value: value, number: state.current.number + 1)
      defer { state.waiters = [:] }
      return (state.current, Array(state.waiters.values))
    }
    for waiter in waiters { waiter.resume(returning: version) }
  }

  /// Ends the broadcast. No further versions follow.
  func finish() {
    let waiters = state.withLock { state -> [CheckedContinuation<Version?, Never>] in
      state.isFinished = true
      defer { state.waiters = [:] }
      return Array(state.waiters.values)
    }
    for waiter in waiters { waiter.resume(returning: nil) }
  }

  /// The first version after `number`, immediately if there is one. Nil if the broadcast has ended or the task is
  /// cancelled.
  func next(after number: Int) async -> Version? {
    let waiter = state.withLock { state in
      state.lastWaiter += 1
      return state.lastWaiter
    }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let known = state.withLock { state -> Version?? in
          if Task.isCancelled { return .some(nil) }
          if state.current.number > number { return .some(state.current) }
          if state.isFinished { return .some(nil) }
          state.waiters[waiter] = continuation
          return nil
        }
        if let known { continuation.resume(returning: known) }
      }
    } onCancel: {
      state.withLock { $0.waiters.removeValue(forKey: waiter) }?.resume(returning: nil)
    }
  }

  /// Returns when the value satisfies `isWanted`. Nil if the broadcast has ended or the task is cancelled.
  func first(where isWanted: (Value) -> Bool) async -> Value? {
    var seen = version
    while !isWanted(seen.value) {
      guard let next = await next(after: seen.number) else { return nil }
      seen = next
    }
    return seen.value
  }
}
