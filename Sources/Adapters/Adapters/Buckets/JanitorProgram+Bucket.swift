import HostSupport
import Janitors
import Primitives
import Synchronization

extension JanitorProgram {
  /// Cleans a bucket. Without `logs`, something else reports the uses.
  package func run(_ client: BucketClient, logs: BucketLogs?, _ control: Control) throws(JanitorError) {
    var layout = try JanitorLayout(folder.layout)
    layout.isForObjects = true
    let index: @Sendable () -> IndexClient = { IndexClient(socketPath: eventSocketPath, cache: cache) }
    let messages = Messages()
    var (tasks, clearance): ([Task<Void, Never>], LogClearance?) = ([], nil)
    defer { for task in tasks { task.cancel() } }
    if let interval = folder.adoptEveryMilliseconds, !isDryRun {
      tasks.append(
        Task { [layout] in
          var comparison = BucketComparison(client, layout: layout, index: index(), report: messages.add)
          await comparison.run(everyMilliseconds: interval)
        })
    }
    if let logs, !isDryRun, case let own = LogClearance(layout: layout, place: client.place, index: index) {
      clearance = own
      tasks.append(
        Task {
          var follower = LogFollower(client, logs, index: index(), clearance: own, report: messages.add)
          await follower.run()
        })
    }
    var relaying = control
    relaying.isStopped = {
      for line in messages.take() { control.report(line) }
      return control.isStopped()
    }
    try run(BucketJanitor(self, layout, client: client, clearance: clearance, report: control.report), relaying)
  }

  /// Lines from other tasks for the calling thread.
  private final class Messages: Sendable {
    private let lines = Mutex<[String]>([])

    func add(_ line: String) { lines.withLock { $0.append(line) } }
    func take() -> [String] { lines.withLock { exchange(&$0, with: []) } }
  }
}
