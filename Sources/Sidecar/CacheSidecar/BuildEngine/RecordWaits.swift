import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// One call that waits for the cancel of a pipeline, the outcome of a confirmation, or another holder of a lock.
package struct RecordWait: Sendable {
  fileprivate enum News {
    case written(KeyRecord)
    /// The watch has started again, and has not seen what came before.
    case mayHaveMissed
    case noLeader
  }

  fileprivate let channel = AsyncStream<News>.makeStream()

  package init() {}

  /// Lets the call return, also if it has not begun yet.
  package func end() { channel.continuation.finish() }

  /// Also returns when the task is cancelled, which ends the wait.
  func untilEnd() async { for await _ in channel.stream {} }
}

/// The calls that wait for records below one prefix. They share one watch, and cost nothing until it reports.
package final class RecordWaits: Sendable {
  private let prefix: Bytes
  private let hub: EventHub
  /// By ID and connection.
  private let waits = Mutex<[String: [UInt64: RecordWait]]>([:])

  init(below prefix: Bytes, hub: EventHub) {
    self.prefix = prefix
    self.hub = hub
  }

  /// Returns the state as soon as it is final, or as it is when `wait` ends. `update` gets each record that the watch
  /// reports, which may be older than the state.
  func state<State>(
    of id: String, waiting wait: RecordWait, read: () async throws(SidecarStoreError) -> State,
    update: (inout State, KeyRecord) throws(SidecarStoreError) -> Void, isFinal: (State) -> Bool
  ) async throws(SidecarStoreError) -> State {
    let connection = hub.newConnection()
    waits.withLock { $0[id, default: [:]][connection] = wait }
    hub.leaderWatch.onLoss(connection) { wait.channel.continuation.yield(.noLeader) }
    defer { forget(connection, of: id) }
    var state = try await read()
    var news = wait.channel.stream.makeAsyncIterator()
    while !isFinal(state) {
      switch await news.next() {
      case .written(let record): try update(&state, record)
      case .mayHaveMissed: state = try await read()
      case .noLeader: throw .unavailable(LeaderWatch.reason)
      case nil: return try await read()
      }
    }
    return state
  }

  func count(of id: String) -> Int { waits.withLock { $0[id]?.count ?? 0 } }

  private func forget(_ connection: UInt64, of id: String) {
    hub.leaderWatch.forget(connection)
    waits.withLock { waits in
      waits[id]?[connection] = nil
      if waits[id]?.isEmpty == true { waits[id] = nil }
    }
  }

  /// Tells the waiting calls of new records, until something fails. Runs on every sidecar.
  func answer() async throws {
    let revision = try await hub.context.store.revision()
    for wait in waits.withLock({ $0.values.flatMap(\.values) }) { wait.channel.continuation.yield(.mayHaveMissed) }
    try await follow(after: revision) { id, record in
      for wait in waits.withLock({ $0[id] ?? [:] }).values { wait.channel.continuation.yield(.written(record)) }
    }
  }

  /// Passes each record that is written to `body`, with its ID.
  func follow(after revision: Int64, _ body: (String, KeyRecord) async throws -> Void) async throws {
    for try await batch in hub.context.store.watch(prefix: prefix, from: revision + 1, telling: .changes) {
      for event in batch.events where event.kind == .put {
        if let id = event.record.name(behind: prefix) { try await body(id, event.record) }
      }
    }
    throw SidecarStoreError.unavailable("the watch on \(prefix) has ended")
  }
}
