import HostSupport
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Keeps the `RestoreMark` of one cache, and compares the entries with the first complete list after a restore.
package struct FirstList: Sendable {
  /// What a sidecar remembers of the mark. Only a restore makes a new one, and then all sidecars start anew.
  enum Memory: Hashable, Sendable {
    case none
    /// The payload is `RestoreMark.firstList` at the last look.
    case marked(RestoreMark.Listing?)
    /// The mark has gone, and the size limit has yet to learn that.
    case compared
  }

  private static let pageEntries: Int = 500

  private let context: SidecarContext
  private let cache: SidecarCache

  package init(of cache: SidecarCache, _ context: SidecarContext) {
    self.context = context
    self.cache = cache
  }

  private var key: Bytes { context.layout.restoreMark(of: cache.name) }

  /// Reads which caches have a mark.
  static func open(_ context: SidecarContext) async throws(SidecarStoreError) {
    let keys: Set<Bytes> = Set(try await context.store.all(.prefix(context.layout.allRestoreMarks)).records.map(\.key))
    for cache in context.caches.values where keys.contains(context.layout.restoreMark(of: cache.name)) {
      cache.firstList.withLock { $0 = .marked(nil) }
    }
  }

  /// Nil if the cache has no mark. That costs no read, except to notice its end.
  func mark() async throws(SidecarStoreError) -> RestoreMark? { try await read()?.mark }

  private func read() async throws(SidecarStoreError) -> (mark: RestoreMark, markRevision: Int64, revision: Int64)? {
    guard case .marked = cache.firstList.withLock({ $0 }) else { return nil }
    let found: RangeResult = try await context.store.range(RangeQuery(.single(key)))
    // A mark that cannot be read must not stop the limit.
    guard let stored = found.records.first, let mark = try? RestoreMark(decoding: stored.value) else {
      remember(.compared)
      return nil
    }
    return (mark, stored.modRevision, found.revision)
  }

  private func remember(_ news: Memory) {
    cache.firstList.withLock { memory in
      if case .marked = memory { memory = news }
    }
  }

  /// Call this before the blobs of a list are adopted.
  package func take(_ news: RestoreMark.News) async throws(SidecarStoreError) {
    // Each lost race is another sidecar's progress.
    while let found = try await read() {
      let now: Int64 = try await context.store.leaseTime()
      let after: RestoreMark = found.mark.taking(news, revision: found.revision, at: now)
      if after != found.mark {
        let write = Transition(
          comparisons: [.isAt(key, revision: found.markRevision)], operations: [.put(PutRequest(key, after.encoded()))])
        guard try await context.store.commit([write])[0].revision != nil else { continue }
      }
      return remember(.marked(after.firstList(at: now)))
    }
  }

  /// All blobs of an announced list have been adopted.
  package func finish() async throws(SidecarStoreError) {
    guard case .listing(let list)? = try await mark(), list.isAnnounced else { return }
    var pages = StorePages(.prefix(context.layout.records(of: cache.name)), of: context.store, limit: Self.pageEntries)
    while let page = try await pages.next() {
      try await take(.blobs)
      let unlisted: [KeyRecord] = page.filter { $0.modRevision <= list.revision }
      try await stopCounting(unlisted.compactMap { context.layout.entry(of: $0.key) }, missingFrom: list)
    }
    _ = try await context.store.commit([Transition(operations: [.delete(DeleteRequest(.single(key)))])])
    remember(.compared)
    context.limitsAreDue.ring()
  }

  private func stopCounting(_ names: [EntryName], missingFrom list: RestoreMark.Listing) async throws(SidecarStoreError)
  {
    if names.isEmpty { return }
    let entries: [StoredEntry] = try await context.store.readable(names)
    var dated: [StoredEntry] = entries
    try await context.store.date(&dated, by: try await context.aging(of: cache))
    let planner: EntryPlanner = try await context.planner(of: cache)
    let changes: [EntryChange] = zip(entries, dated).compactMap { planner.planMissing($0, dated: $1, from: list) }
    if changes.isEmpty { return }
    // An entry that has changed meanwhile was listed or used.
    for (change, outcome) in zip(changes, try await context.store.commit(changes)) {
      guard let revision = outcome.revision else { continue }
      context.caches.note(change, revision: revision)
      cache.drop(change.entry.key, revision: revision, at: context.clock.monotonicMilliseconds())
    }
    cache.insight.update { book, _ in book.noteMovedDeadlines() }
  }
}
