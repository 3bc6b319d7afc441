import Keyspace
import LogStorage
import Primitives
import StateMachine

/// Loads the leases of a state, and attaches the keys to them, on a thread of its own. Meanwhile the caller reads the
/// keys.
final class LeaseLoading: Sendable {
  private struct State {
    var batches: [[KeyspaceLoader.Attachment]] = []
    var isComplete = false
    var outcome: Result<LeaseHalf, StorageError>?
  }

  /// Each batch has some thousand keys.
  private static let maxWaitingBatches = 1_024

  private let state = Monitor(State())
  private let thread: DedicatedThread

  /// - Parameters:
  ///   - read: adds all leases.
  ///   - refusal: the error for keys that do not fit the leases.
  init(
    _ leases: LeaseHalf, read: @escaping @Sendable (inout LeaseHalf) throws(StorageError) -> Void,
    refusal: @escaping @Sendable (DecodingFailure) -> StorageError
  ) {
    let state = state
    thread = DedicatedThread(name: "load-leases") {
      let outcome = Self.load(leases, state, read, refusal)
      state.change { state in
        state.outcome = outcome
        return true
      }
    }
  }

  private static func load(
    _ leases: LeaseHalf, _ state: Monitor<State>, _ read: (inout LeaseHalf) throws(StorageError) -> Void,
    _ refusal: (DecodingFailure) -> StorageError
  ) -> Result<LeaseHalf, StorageError> {
    var leases = leases
    do throws(StorageError) {
      try read(&leases)
      leases.completeLeases()
    } catch {
      return .failure(error)
    }
    do throws(DecodingFailure) {
      while var batches = state.wait(for: take) {
        // The other thread may wait for room.
        state.change { _ in true }
        while var batch = batches.popLast() { try leases.attach(&batch) }
      }
      try leases.complete()
    } catch {
      return .failure(refusal(error))
    }
    return .success(leases)
  }

  /// Returns nil within the optional when all batches have been taken.
  private static func take(_ state: inout State) -> [[KeyspaceLoader.Attachment]]?? {
    if state.batches.isEmpty { return state.isComplete ? .some(nil) : nil }
    defer { state.batches = [] }
    return .some(state.batches)
  }

  /// Waits while the other thread is far behind.
  func attach(_ keys: [KeyspaceLoader.Attachment]) {
    state.wait { $0.batches.count < Self.maxWaitingBatches || $0.outcome != nil ? () : nil }
    state.change { state in
      state.batches.append(keys)
      return true
    }
  }

  /// Notes that no more keys come.
  func complete() {
    state.change { state in
      state.isComplete = true
      return true
    }
  }

  /// Waits until everything has been attached. Call it exactly once.
  func finish() throws(StorageError) -> LeaseHalf {
    complete()
    thread.join()
    guard let outcome = state.withLock({ $0.outcome.take() }) else {
      preconditionFailure("a thread ended without a result")
    }
    return try outcome.get()
  }
}
