import Primitives

/// Remembers what running executions are about. A client whose call has broken off gets the result by `WaitExecution`,
/// which names neither the action nor the instance.
package struct KnownExecutions: Sendable {
  /// In each of two generations.
  private static let maxCount = 50_000

  private var recent: [Bytes: RemoteCacheNews.Action] = [:]
  private var former: [Bytes: RemoteCacheNews.Action] = [:]
  /// The best guess for an execution that has begun elsewhere or long ago.
  private var latestInstance = Bytes()

  package init() {}

  /// Adds the action to the news of an execution that is done.
  package mutating func complete(_ news: inout RemoteCacheNews) {
    guard let execution = news.execution else { return }
    if let request = execution.request { latestInstance = request.instance }
    guard let result = execution.result else {
      if let request = execution.request { remember(request, as: execution.name) }
      return
    }
    var action =
      execution.request ?? recent[execution.name] ?? former[execution.name]
      ?? RemoteCacheNews.Action(instance: latestInstance, digest: nil, function: execution.function, result: [])
    action.result = result
    // The cache may have an earlier result of this action, whose references must stay.
    if !execution.isCached { action.digest = nil }
    news.action = action
  }

  private mutating func remember(_ request: RemoteCacheNews.Action, as name: Bytes) {
    guard name.count + request.instance.count <= Limits.maxCacheKeyBytes else { return }
    if recent.count >= Self.maxCount { (former, recent) = (recent, [:]) }
    recent[name] = request
  }
}
