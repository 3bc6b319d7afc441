import DequeModule
import Synchronization

/// Passes batches from the event loop, which must not block, to one consumer, which may be slow.
final class WatchBuffer: Sendable {
  struct Step: Sendable {
    var batch: EtcdClient.WatchBatch
    /// The buffer was full and is nearly empty again, so more batches may follow. Set only once for each time it was
    /// full.
    var isDrained: Bool
  }

  typealias Next = Result<Step?, EtcdError>

  private struct State {
    var batches: Deque<(batch: EtcdClient.WatchBatch, bytes: Int)> = []
    var bytes = 0
    var isFull = false
    var end: Result<Void, EtcdError>?
    var consumer: CheckedContinuation<Next, Never>?
  }

  private let maxBytes: Int
  private let state = Mutex(State())

  var isFinished: Bool { state.withLock { $0.end != nil } }

  init(maxBytes: Int) { self.maxBytes = max(1, maxBytes) }

  /// Called on the event loop. Returns false if the buffer is full with this batch, which it still accepts. No batch
  /// may follow until the consumer has drained the buffer.
  func push(_ batch: EtcdClient.WatchBatch, bytes: Int) -> Bool {
    let (consumer, mayGoOn) = state.withLock { state -> (CheckedContinuation<Next, Never>?, Bool) in
      guard state.end == nil else { return (nil, true) }
      if let consumer = state.consumer {
        state.consumer = nil
        return (consumer, true)
      }
      state.batches.append((batch, bytes))
      state.bytes += bytes
      if state.bytes >= maxBytes { state.isFull = true }
      return (nil, !state.isFull)
    }
    consumer?.resume(returning: .success(Step(batch: batch, isDrained: false)))
    return mayGoOn
  }

  /// Ends the sequence after the buffered batches. Only the first call counts.
  func finish(_ end: Result<Void, EtcdError>) {
    let consumer = state.withLock { state -> CheckedContinuation<Next, Never>? in
      guard state.end == nil else { return nil }
      state.end = end
      defer { state.consumer = nil }
      return state.consumer
    }
    consumer?.resume(returning: end.map { nil })
  }

  func next() async -> Next {
    await withCheckedContinuation { continuation in
      let next = state.withLock { state -> Next? in
        if let (batch, bytes) = state.batches.popFirst() {
          state.bytes -= bytes
          let isDrained = state.isFull && state.bytes <= maxBytes / 4
          if isDrained { state.isFull = false }
          return .success(Step(batch: batch, isDrained: isDrained))
        }
        if let end = state.end { return end.map { nil } }
        precondition(state.consumer == nil, "a watch has one consumer")
        state.consumer = continuation
        return nil
      }
      if let next { continuation.resume(returning: next) }
    }
  }
}
