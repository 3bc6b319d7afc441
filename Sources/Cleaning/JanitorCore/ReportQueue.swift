import DeliveryCore
import DequeModule
import Primitives
import SpaceRule

/// What a janitor has not told the store yet. Its news gather until they are sealed into requests, which no later news
/// changes, so that an answer may take any number of rounds.
package struct ReportQueue: Sendable {
  /// Larger requests do not fit into the processor's cache.
  private static let keysPerRequest = 1_024
  /// What does not fit is reported by the next scan.
  private static let maxDeletedKeys = 100_000

  package var news: [JanitorNews] = []
  /// The folder is a bare mount point. The missing disk may have a copy of any file that is deleted there, and the end of
  /// its entry would also end all results and narinfo files that name it. The scan after the wait finds what is gone.
  package var dropsDeletions = false {
    didSet { if oldValue, !dropsDeletions { dropDeletions() } }
  }
  private var deletedForSpace: [Bytes: SpaceLimit] = [:]
  private var sealed: Deque<JanitorRequest> = []
  private var compactedCount = 0

  package init() {}

  package var isEmpty: Bool { news.isEmpty && deletedForSpace.isEmpty && sealed.isEmpty }
  package var nextRequest: JanitorRequest? { sealed.first }

  package mutating func noteAnswer() { sealed.removeFirst() }

  /// The same request would be refused again, and hold back all others. So its halves take its place, until a single entry is
  /// to blame. Returns the key of that entry, whose report is dropped.
  package mutating func noteRefusal() -> Bytes? {
    switch sealed.removeFirst() {
    case .report(let news): requeueHalves(of: news) { .report($0) }?.key
    case .deletedForSpace(let keys, let place, let limit):
      requeueHalves(of: keys) { .deletedForSpace($0, place: place, limit: limit) }
    default: nil
    }
  }

  /// Queues the items again as two smaller requests, and returns nil. A single item cannot be split, so it is returned.
  private mutating func requeueHalves<Item>(of items: [Item], as request: ([Item]) -> JanitorRequest) -> Item? {
    guard items.count > 1 else { return items.first }
    let middle = items.count / 2
    sealed.prepend(request(Array(items[middle...])))
    sealed.prepend(request(Array(items[..<middle])))
    return nil
  }

  package mutating func noteDeletionForSpace(of key: Bytes, under limit: SpaceLimit) {
    if deletedForSpace.count < Self.maxDeletedKeys { deletedForSpace[key] = limit }
  }

  package mutating func noteArrival(of key: Bytes) { if !deletedForSpace.isEmpty { deletedForSpace[key] = nil } }

  /// The deletions come first, so that the cluster never counts more than the limit. `place` is that of `JanitorCensus`.
  /// While a request lacks its answer, the news are only compacted, so that the queue stays small however long that takes.
  package mutating func seal(in place: @autoclosure () -> String) {
    guard sealed.isEmpty else { return compact() }
    dropNewsOfDeleted()
    if dropsDeletions { dropDeletions() }
    let deleted = exchange(&deletedForSpace, with: [:])
    for limit in SpaceLimit.allCases where !deleted.isEmpty {
      for part in deleted.compactMap({ $0.value == limit ? $0.key : nil }).sorted().parts(of: Self.keysPerRequest) {
        sealed.append(.deletedForSpace(Array(part), place: place(), limit: limit))
      }
    }
    for part in exchange(&news, with: []).parts(of: Self.keysPerRequest) { sealed.append(.report(Array(part))) }
    compactedCount = 0
  }

  /// For an outage, which may be long. One report of each kind for an entry is enough.
  package mutating func compact() {
    guard news.count > 2 * compactedCount + Self.keysPerRequest else { return }
    var seen: Set<JanitorNews> = []
    news = news.reversed().filter { seen.insert(JanitorNews($0.key, $0.kind)).inserted }.reversed()
    dropNewsOfDeleted()
    compactedCount = news.count
  }

  private mutating func dropDeletions() {
    deletedForSpace = [:]
    news.removeAll { $0.kind == .removed }
  }

  private mutating func dropNewsOfDeleted() {
    if !deletedForSpace.isEmpty { news.removeAll { [deletedForSpace] in deletedForSpace[$0.key] != nil } }
  }
}
