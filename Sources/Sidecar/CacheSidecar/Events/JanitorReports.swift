import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Takes the reports of the janitors that are connected to this sidecar, and answers their questions.
package final class JanitorReports: Sendable {
  /// A search for live entries reads at most so many records. Millions of evicted ones may be in between.
  private static let maxSampledRecords = 65_536

  package let disks = Mutex(DiskBook())
  private let context: SidecarContext
  /// The last live entries that a search has found, by cache.
  private let lastLiving = Mutex<[String: [Bytes]]>([:])
  /// By cache and place: two machines may have a root at the same path.
  private let censuses = Mutex<[String: [String: (census: JanitorCensus, atMilliseconds: Int64)]]>([:])
  private let duties: RootDuties
  /// By cache.
  private let deletions = Mutex<[String: RecentDeletions]>([:])

  init(context: SidecarContext, duties: RootDuties) {
    self.context = context
    self.duties = duties
  }

  func roots(of cache: SidecarCache) -> CacheRoots { duties.roots(of: cache) }

  func noteDeletions(of keys: [Bytes], in place: String, for cause: EvictionCause?, cache: String) {
    let now = context.clock.wallMilliseconds()
    deletions.withLock { $0[cache, default: RecentDeletions()].note(keys, in: place, for: cause, at: now) }
  }

  /// Only the sidecar to which the janitor has reported knows that, and only for a while.
  package func lastDeletion(of key: Bytes, in cache: String) -> RecentDeletions.Deletion? {
    deletions.withLock { $0[cache]?.last(of: key) }
  }

  package func take(_ census: JanitorCensus, of cache: String) {
    let now = context.clock.monotonicMilliseconds()
    censuses.withLock { all in
      all[cache] = all[cache]?.filter { now - $0.value.atMilliseconds < DiskBook.freshMilliseconds }
      // A folder gets another place when a disk is mounted there.
      if !census.process.isEmpty {
        all[cache] = all[cache]?.filter {
          $0.value.census.process != census.process || $0.value.census.root != census.root
        }
      }
      all[cache, default: [:]][census.place.isEmpty ? census.root : census.place] = (census, now)
    }
  }

  /// What the running janitors have found in the cache's folders.
  package func folders(of cache: String) -> [JanitorCensus] {
    let now = context.clock.monotonicMilliseconds()
    let known = censuses.withLock { $0[cache] ?? [:] }.values
    return known.filter { now - $0.atMilliseconds < DiskBook.freshMilliseconds }.map(\.census).sorted {
      $0.root < $1.root
    }
  }

  /// Takes a janitor's report on its directory and disk. The janitor has answered all evictions up to `workedThrough`,
  /// or with nil as many as at its last report.
  /// Returns the bytes that the cache's policy keeps free on the janitor's disk; nil if it has no floor.
  @discardableResult
  package func take(
    _ report: JanitorReport, from subscriber: String, workedThrough: UInt64?, postponed: EntryAmount = EntryAmount(),
    callback: CallbackReport? = nil
  ) -> Int64? {
    // A dry run frees nothing, so its disk would take the whole cache.
    guard let policy = context.caches[report.cache]?.policy, !SubscriberRole(subscriber).isTrial else { return nil }
    let now = context.clock.monotonicMilliseconds()
    var settled = report
    if report.isOfServer {
      settled.disk?.id = "of \(subscriber)"
      if report.root.isEmpty { settled.root = "the disk of \(subscriber)" }
    } else {
      settled.duty = duties.settle(report, from: subscriber)
    }
    var facts = DiskBook.CacheFacts()
    facts.postponed = postponed
    facts.server = callback?.server(ofSubscriber: subscriber)
    facts.listedBytes = callback?.listedBytes
    facts.isShort = report.disk?.isShort(under: policy) == true
    disks.withLock { [settled, facts] in
      $0.take(settled, from: subscriber, workedThrough: workedThrough, cache: facts, at: now)
    }
    if facts.isShort { context.clock.gate?.wake() }
    if facts.isShort, report.isOfServer { context.limitsAreDue.ring() }
    return report.disk.flatMap { policy.freeSpace?.bytes(ofDisk: $0.totalBytes) }
  }

  /// Why a server's report has no effect; nil if it has one.
  func warning(about report: JanitorReport, in scope: SubscriberScope) -> String? {
    guard report.isOfServer else { return nil }
    guard context.caches[report.cache] != nil else {
      let names = context.caches.keys.sorted().joined(separator: ", ")
      return "the disk report is ignored: no cache is called \"\(report.cache.prefix(100))\"; configured: \(names)"
    }
    if scope.includes(report.cache) { return nil }
    return "the disk report is ignored: this subscriber gets no evictions of \(report.cache); use the name that does"
  }

  func isJanitor(_ subscriber: String, of cache: String) -> Bool {
    let measurements = disks.withLock { $0.measurements(of: cache) }
    return measurements.contains { $0.subscriber == subscriber && !$0.measurement.report.isOfServer }
  }

  func forgetReport(from subscriber: String) { disks.withLock { $0.forget(subscriber) } }

  /// Returns at most `count` live entries of this cache after `key`, continuing at the beginning if there are too few.
  /// Moves `key` to where the next search goes on.
  func livingKeys(of cache: String, after key: inout Bytes, _ count: Int) async throws(SidecarStoreError) -> [Bytes] {
    let all = KeyRange.prefix(context.layout.records(of: cache))
    var keys: [Bytes] = []
    var (limit, read, hasWrapped) = (Int64(2 * count), 0, key.isEmpty)
    while keys.count < count, read < Self.maxSampledRecords {
      let range = key.isEmpty ? all : all.after(context.layout.record(EntryName(cache: cache, key: key)))
      guard let range else { break }
      let page = try await context.store.range(RangeQuery(range, limit: limit))
      for stored in page.records where keys.count < count {
        guard let entry = context.layout.entry(of: stored.key) else { continue }
        key = entry.key
        if (try? EntryRecord(decoding: stored.value))?.state == .live, !keys.contains(key) { keys.append(key) }
      }
      (limit, read) = (min(4 * limit, context.store.limits.maxWalkPage), read + page.records.count)
      guard !page.more, keys.count < count else { continue }
      key = Bytes()
      if hasWrapped { break }
      hasWrapped = true
    }
    guard keys.isEmpty else {
      lastLiving.withLock { [keys] in $0[cache] = keys }
      return keys
    }
    // The search may need minutes to come round to them again, and the janitor's evictions would wait as long.
    return try await living(among: Array((lastLiving.withLock { $0[cache] } ?? []).prefix(count)), of: cache)
  }

  private func living(among keys: [Bytes], of cache: String) async throws(SidecarStoreError) -> [Bytes] {
    if keys.isEmpty { return [] }
    let records = try await context.store.get(keys.map { context.layout.record(EntryName(cache: cache, key: $0)) })
    return zip(keys, records).filter { $0.1.flatMap { try? EntryRecord(decoding: $0.value) }?.state == .live }.map(\.0)
  }
}
