import Synchronization

/// A value that several tasks change, and on which they wait for each other.
final class SharedState<Value: Sendable>: Sendable {
  /// Returns whether it has got what it waits for.
  private typealias Waiter = @Sendable (inout Value) -> Bool

  private struct State {
    var value: Value
    var lastID = 0
    var waiters: [Int: Waiter] = [:]

    mutating func serveWaiters() {
      while let id = waiters.first(where: { $0.value(&value) })?.key { waiters[id] = nil }
    }
  }

  private let state: Mutex<State>

  init(_ value: Value) { state = Mutex(State(value: value)) }

  @discardableResult
  func change<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
    state.withLock { state in
      defer { state.serveWaiters() }
      return body(&state.value)
    }
  }

  /// For frequent changes. `body` returns whether a waiting task may care.
  func changeQuietly(_ body: (inout Value) -> Bool) {
    state.withLock { state in
      if body(&state.value) { state.serveWaiters() }
    }
  }

  /// Calls `take` now and after each change, until it returns something. Returns nil if the task is cancelled first.
  func next<Result: Sendable>(_ take: @escaping @Sendable (inout Value) -> Result?) async -> Result? {
    guard !Task.isCancelled else { return nil }
    if let result = change(take) { return result }
    let (signals, signal) = AsyncStream.makeStream(of: Void.self)
    // The result does not travel through the stream, which would drop it at a cancellation.
    let taken = Mutex<Result?>(nil)
    let waiter: Waiter = { value in
      guard let result = take(&value) else { return false }
      taken.withLock { $0 = result }
      signal.finish()
      return true
    }
    let id = state.withLock { state in
      state.lastID += 1
      state.waiters[state.lastID] = waiter
      state.serveWaiters()
      return state.lastID
    }
    for await _ in signals {}
    state.withLock { $0.waiters[id] = nil }
    return taken.withLock { $0 }
  }

  /// Returns false if the task is cancelled first.
  @discardableResult
  func wait(until condition: @escaping @Sendable (inout Value) -> Bool) async -> Bool {
    await next { condition(&$0) ? true : nil } ?? false
  }

  /// Returns false if the time is over, or the task is cancelled first.
  @discardableResult
  func wait(atMost time: Duration, until condition: @escaping @Sendable (inout Value) -> Bool) async -> Bool {
    if change(condition) { return true }
    return await cancelling(after: time) { await self.wait(until: condition) }
  }
}
