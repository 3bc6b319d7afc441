import Synchronization

/// Stops the polling tasks of a sidecar while nothing happens. That is possible only on a node with one member, where this process
/// sees every change.
package final class IdleGate: Sendable {
  private struct State {
    var waiters: [(number: UInt64, continuation: CheckedContinuation<Bool, Never>)] = []
    var activeAt = Int64.min / 2
  }

  /// The tasks go on for this long after an event, because one may have work for another.
  private static let awakeMilliseconds: Int64 = 3_000

  package let isAlone: @Sendable () -> Bool
  private let state = Mutex(State())
  private let hasEvent = Atomic(true)
  private let lastNumber = Atomic<UInt64>(0)

  package init(isAlone: @escaping @Sendable () -> Bool) { self.isAlone = isAlone }

  /// Reports an event. Under load it costs one read of a flag.
  package func wake() {
    guard !hasEvent.load(ordering: .relaxed) else { return }
    hasEvent.store(true, ordering: .sequentiallyConsistent)
    runOnce()
  }

  /// Lets each waiting task run one round.
  package func runOnce() {
    for waiter in state.withLock({ exchange(&$0.waiters, with: []) }) { waiter.continuation.resume(returning: true) }
  }

  /// Returns false at once unless the sidecar is idle.
  func wait(at now: Int64) async throws -> Bool {
    guard isAlone() else { return false }
    let number = lastNumber.add(1, ordering: .relaxed).newValue
    let hasWaited = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let waits = state.withLock { state in
          if hasEvent.exchange(false, ordering: .sequentiallyConsistent) { state.activeAt = now }
          guard now - state.activeAt >= Self.awakeMilliseconds, !Task.isCancelled else { return false }
          state.waiters.append((number, continuation))
          return true
        }
        if !waits { continuation.resume(returning: false) }
      }
    } onCancel: {
      let own = state.withLock { state in
        state.waiters.firstIndex { $0.number == number }.map { state.waiters.remove(at: $0) }
      }
      own?.continuation.resume(returning: true)
    }
    try Task.checkCancellation()
    return hasWaited
  }
}
