import EtcdClient
import Synchronization

/// Runs `services` until `body` returns.
func withRunning<Result: Sendable>(
  _ services: [@Sendable () async throws -> Void], _ body: () async throws -> Result
) async throws -> Result {
  let tasks = services.map { service in Task { try await service() } }
  defer { for task in tasks { task.cancel() } }
  let result = try await body()
  for task in tasks { task.cancel() }
  for task in tasks { _ = await task.result }
  return result
}

/// A resource protected by fencing tokens: it rejects tokens below the highest one that it has seen, and counts
/// concurrent users.
final class FencedResource: Sendable {
  struct State {
    var highest: Int64 = 0
    var users = 0
    var mostUsers = 0
    var tokens: [Int64] = []
    var refused = 0
  }

  private let content = Mutex(State())
  var state: State { content.withLock { $0 } }

  func enter(_ token: Int64) {
    content.withLock { state in
      guard token >= state.highest else {
        state.refused += 1
        return
      }
      state.highest = token
      state.tokens.append(token)
      state.users += 1
      state.mostUsers = max(state.mostUsers, state.users)
    }
  }
  func leave() { content.withLock { $0.users -= 1 } }
}
