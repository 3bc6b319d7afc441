import NIOCore
import StateMachine
import Synchronization

package typealias ReadOutcome = Result<Void, ProposalError>

/// Readers that share one read-index request: all that arrived before it was sent.
package struct ReadGroup: Sendable {
  private var loops: [(loop: any EventLoop, readers: [@Sendable (ReadOutcome) -> Void])] = []

  package var isEmpty: Bool { loops.isEmpty }
  package var count: Int { loops.reduce(0) { $0 + $1.readers.count } }

  fileprivate mutating func add(_ reader: @escaping @Sendable (ReadOutcome) -> Void, on loop: any EventLoop) {
    if let known = loops.firstIndex(where: { $0.loop === loop }) {
      loops[known].readers.append(reader)
    } else {
      loops.append((loop, [reader]))
    }
  }

  /// Answers all readers with one hop per event loop.
  package func answer(_ outcome: ReadOutcome) {
    for (loop, readers) in loops {
      loop.execute {
        for reader in readers { reader(outcome) }
      }
    }
  }
}

/// Collects readers until the raft thread takes them, which it does in each turn. The first reader wakes the thread
/// only if the thread awaits readers. While a read-index request is under way, new readers could not be served anyway,
/// and its answer starts the next turn.
package final class ReadBarriers: Sendable {
  private struct State: Sendable {
    var readers = ReadGroup()
    var isAwaited = true
    var isStopped = false

    mutating func takeReaders() -> ReadGroup {
      defer { readers = ReadGroup() }
      return readers
    }
  }

  private let state = Mutex(State())

  package init() {}

  /// - Returns: whether the caller has to wake the raft thread.
  package func add(_ reader: @escaping @Sendable (ReadOutcome) -> Void, on loop: any EventLoop) -> Bool {
    let wakes: Bool? = state.withLock { state in
      if state.isStopped { return nil }
      state.readers.add(reader, on: loop)
      defer { state.isAwaited = false }
      return state.isAwaited
    }
    guard let wakes else {
      loop.execute { reader(.failure(.stopped)) }
      return false
    }
    return wakes
  }

  /// Takes all readers. Later ones wait for the next turn.
  package func takeAll() -> ReadGroup {
    state.withLock { state in
      state.isAwaited = false
      return state.takeReaders()
    }
  }

  /// Lets the next reader wake the raft thread.
  /// - Returns: whether readers are waiting already. The caller then has to wake the thread itself.
  package func awaitReaders() -> Bool {
    state.withLock { state in
      state.isAwaited = state.readers.isEmpty
      return !state.readers.isEmpty
    }
  }

  /// Returns the waiting readers and refuses later ones at once.
  package func stop() -> ReadGroup {
    state.withLock { state in
      state.isStopped = true
      return state.takeReaders()
    }
  }
}
