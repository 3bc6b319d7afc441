import HostSupport
import Primitives
import Synchronization

/// Runs `leasehold janitor --s3`, except for parsing flags and handling signals.
package struct BucketProgram: Sendable {
  package var cache: String
  package var eventSocketPath: String
  /// The subscriber's name. The default is `janitor-CACHE-s3`, so that a janitor for files has a name of its own.
  package var name: String
  package var layout: JanitorLayout
  /// The same as in `Janitor.Options`.
  package var emptiedAtMilliseconds: Int64?
  /// Nil: the bucket is not compared with the entries.
  package var adoptEveryMilliseconds: Int64?
  /// Nil: something else reports the uses.
  package var logs: BucketLogs?
  package var isDryRun = false
  package var isVerbose = false
  /// A dry run ends when nothing has arrived for this long.
  package var dryRunQuietMilliseconds: Int64 = 2_000

  /// Unanswered events. Many of them are neighbours in the bucket, which one listing shows.
  private static let inflight = 10_000

  package init(cache: String, eventSocketPath: String, name: String? = nil, layout: JanitorLayout) {
    self.cache = cache
    self.eventSocketPath = eventSocketPath
    self.name = name ?? "janitor-\(cache)-s3"
    self.layout = layout
    self.layout.isForObjects = true
  }

  /// Runs until `isStopped` returns true, on the calling thread. The parameters are those of `JanitorProgram.run`.
  package func run(
    _ client: BucketClient, isStopped: () -> Bool, report: @escaping (String) -> Void,
    connected: @escaping () -> Void = {}
  ) throws(JanitorError) -> Janitor.Totals {
    var options = BucketJanitor.Options(cache: cache, layout: layout)
    options.emptiedAtMilliseconds = emptiedAtMilliseconds
    options.isDryRun = isDryRun
    options.isVerbose = isVerbose
    var connectionOptions = JanitorConnection.Options(
      socketPath: eventSocketPath, name: isDryRun ? "\(name)-dry-run" : name,
      dryRunQuietMilliseconds: dryRunQuietMilliseconds)
    connectionOptions.inflight = Self.inflight
    let messages = Messages()
    let (comparison, follower) = (startComparison(client, messages), startFollower(client, messages))
    defer {
      comparison?.cancel()
      follower?.task.cancel()
    }
    var connection = JanitorConnection(
      connectionOptions,
      janitor: BucketJanitor(options, client: client, clearance: follower?.clearance, report: report),
      report: report, connected: connected)
    return try connection.run {
      for line in messages.take() { report(line) }
      return isStopped()
    }
  }

  /// Lines from other tasks for the calling thread.
  private final class Messages: Sendable {
    private let lines = Mutex<[String]>([])

    func add(_ line: String) { lines.withLock { $0.append(line) } }
    func take() -> [String] {
      lines.withLock { lines in
        defer { lines = [] }
        return lines
      }
    }
  }

  private func startFollower(_ client: BucketClient, _ messages: Messages) -> (
    task: Task<Void, Never>, clearance: LogClearance
  )? {
    guard let logs, !isDryRun else { return nil }
    let ledger: @Sendable () -> FolderLedger = { FolderLedger(socketPath: eventSocketPath, cache: cache) }
    let clearance = LogClearance(layout: layout, place: client.place, ledger: ledger)
    let task = Task {
      var follower = LogFollower(client, logs, ledger: ledger(), clearance: clearance) { messages.add($0) }
      await follower.run()
    }
    return (task, clearance)
  }

  private func startComparison(_ client: BucketClient, _ messages: Messages) -> Task<Void, Never>? {
    guard let adoptEveryMilliseconds, !isDryRun else { return nil }
    return Task {
      var comparison = BucketComparison(
        client, layout: layout, ledger: FolderLedger(socketPath: eventSocketPath, cache: cache)
      ) { messages.add($0) }
      await comparison.run(everyMilliseconds: adoptEveryMilliseconds)
    }
  }
}
