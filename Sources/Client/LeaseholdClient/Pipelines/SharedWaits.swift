import Synchronization

/// Lets any number of calls wait for cancels and outcomes over a few connections.
///
/// The first calls wait at the sidecar, where `leasehold pipeline cancel` can count them. All others share one listener, and ask
/// when it has news for them.
final class SharedWaits: Sendable {
  private typealias Bell = AsyncStream<Void>.Continuation

  private enum Place {
    case atSidecar
    case atListener(ticket: Int, news: AsyncStream<Void>)
  }

  private struct State {
    var waitsAtSidecar = 0
    var lastTicket = 0
    /// By the ID of a pipeline or a confirmation, and by ticket.
    var bells: [String: [Int: Bell]] = [:]
    var hasListener = false
  }

  /// The other connections stay free for the listener, and for calls that do not wait.
  private static let maxWaitsAtSidecar = SidecarCalls.maxConnections / 2

  private let calls: SidecarCalls
  private let problems: ProblemLog
  private let state = Mutex(State())

  init(_ calls: SidecarCalls, problems: ProblemLog) {
    self.calls = calls
    self.problems = problems
  }

  /// Calls `ask` until it returns something. It must append `query` to the path that it asks for.
  func wait<Value>(
    for id: String, ask: (_ query: String) async throws(LeaseholdError) -> Value?
  ) async throws(LeaseholdError) -> Value {
    let place = enter(id)
    defer { leave(place, id) }
    switch place {
    case .atSidecar:
      while !Task.isCancelled {
        if let value = try await ask("?wait=\(SidecarCalls.waitSeconds)s") { return value }
      }
    case .atListener(_, let news):
      for await _ in news {
        if let value = try await ask("") { return value }
      }
    }
    throw .taskCancelled
  }

  func wake(_ id: String) {
    for bell in state.withLock({ $0.bells[id] ?? [:] }).values { bell.yield() }
  }

  func wakeAll() {
    for bell in state.withLock({ $0.bells.values.flatMap(\.values) }) { bell.yield() }
  }

  /// The listener must end when this returns false.
  func keepsListener() -> Bool {
    state.withLock { state in
      state.hasListener = !state.bells.isEmpty
      return state.hasListener
    }
  }

  private func enter(_ id: String) -> Place {
    state.withLock { state in
      if state.waitsAtSidecar < Self.maxWaitsAtSidecar {
        state.waitsAtSidecar += 1
        return .atSidecar
      }
      let (news, bell) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
      // The listener may have had the news already.
      bell.yield()
      state.lastTicket += 1
      state.bells[id, default: [:]][state.lastTicket] = bell
      if !state.hasListener {
        state.hasListener = true
        let listener = PipelineListener(calls: calls, problems: problems, waits: self)
        Task.detached { await listener.run() }
      }
      return .atListener(ticket: state.lastTicket, news: news)
    }
  }

  private func leave(_ place: Place, _ id: String) {
    state.withLock { state in
      switch place {
      case .atSidecar: state.waitsAtSidecar -= 1
      case .atListener(let ticket, _):
        state.bells[id]?[ticket] = nil
        if state.bells[id]?.isEmpty == true { state.bells[id] = nil }
      }
    }
  }
}
