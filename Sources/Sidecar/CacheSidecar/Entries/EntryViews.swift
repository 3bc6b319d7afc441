import Keyspace
import Primitives
import SidecarCore
import TextFormats

/// An entry as the API shows it.
package struct EntryView: Sendable {
  package var key: Bytes
  package var record: EntryRecord
  /// Nil while EVICTING, and for an entry whose lease has just run out.
  package var leaseTime: LeaseTime?
  /// The time since its last known use; nil for an eviction that was stored without one.
  package var idleMilliseconds: Int64?
  /// The time until it is due, if it is live and its cache is heard from now on.
  package var remainingMilliseconds: Int64 = 0
  /// How much of its life is due to missing reports.
  package var keptMilliseconds: Int64 = 0
  /// The part of the idle time that counts: without gaps, their allowance and downtime.
  var ageMilliseconds: Int64 = 0
  /// The TTL from the registration or the policy.
  var ttlMilliseconds: Int64 = 0
  package var isPinned = false
  /// The entry's own lease has ended, but a live entry refers to it.
  package var isHeld = false

  package func encode(into writer: inout JSONWriter, wallMilliseconds: Int64) {
    writer.key(key)
    switch record.state {
    case .live:
      writer.member("state", "live")
      writer.member("gen", record.generation)
      writer.member("deadline", TimestampText.text(milliseconds: wallMilliseconds + remainingMilliseconds))
      writer.member("remaining", secondsOfMilliseconds: remainingMilliseconds)
      writer.member("age", secondsOfMilliseconds: ageMilliseconds)
      if isPinned { writer.member("pinned", true) }
      if isHeld { writer.member("held", true) }
    case .evicting(let sequence, let reason):
      writer.member("state", "evicting")
      writer.member("gen", record.generation)
      writer.member("seq", sequence)
      writer.member("why", reason.label)
      writer.member("acknowledged", record.acknowledged)
    }
    if let idleMilliseconds { writer.member("idle", secondsOfMilliseconds: idleMilliseconds) }
    writer.member("size", record.sizeBytes)
    writer.member("registered", TimestampText.text(milliseconds: record.registeredAtMilliseconds))
    writer.member("ttl", DurationText.text(milliseconds: ttlMilliseconds))
    writer.member("refs", texts: record.refs.map { $0.text ?? "base64:" + Base64.text(of: $0) })
    writer.member("labels", texts: record.labels)
  }
}

/// Selects the entries of a list.
package struct EntryListQuery: Sendable {
  package enum State: String, Sendable { case live, evicting }

  package var state: State?
  package var prefix = Bytes()
  /// Labels that an entry must have: a name, and its value unless that is nil.
  package var labels: [(name: String, value: String?)] = []
  /// The page begins after this key.
  package var after: Bytes?
  package var limit = 100

  package init() {}
}

package struct EntryPage: Sendable {
  package var entries: [EntryView]
  /// The last key of this page, after which the next page begins; nil at the end. A page can be short or even empty and
  /// still have a next one.
  package var next: Bytes?
}

/// Reads entries without changing them.
extension Sidecar {
  /// The number of records read for one page. It bounds the time of a request whose filter matches little.
  private static let maxRecordsPerPage = 10_000

  package func entry(_ key: Bytes, in cache: SidecarCache) async throws(SidecarStoreError) -> EntryView? {
    let stored = try await context.store.entries([cache.entry(key)])
    return try await views(of: stored, in: cache).first
  }

  package func list(
    _ query: EntryListQuery, in cache: SidecarCache
  ) async throws(SidecarStoreError) -> EntryPage {
    let base = context.layout.records(of: cache.name)
    guard let end = (base + query.prefix).prefixEnd else { throw .refused("a prefix without end") }
    var start = base + query.prefix
    if let after = query.after { start = max(start, (base + after).successor) }
    var found: [EntryName] = []
    var looked = 0
    while start < end, looked < Self.maxRecordsPerPage {
      let page = try await context.store.range(
        RangeQuery(.halfOpen(start: start, end: end), limit: Int64(Limits.maxListPage)))
      for record in page.records {
        if found.count == query.limit {
          return EntryPage(entries: try await read(found, in: cache), next: found.last?.key)
        }
        looked += 1
        start = record.key.successor
        if let name = context.layout.entry(of: record.key), matches(record, query) { found.append(name) }
      }
      guard page.more, let last = page.records.last else {
        return EntryPage(entries: try await read(found, in: cache), next: nil)
      }
      if looked >= Self.maxRecordsPerPage {
        return EntryPage(
          entries: try await read(found, in: cache), next: context.layout.entry(of: last.key)?.key)
      }
    }
    return EntryPage(entries: try await read(found, in: cache), next: nil)
  }

  private func matches(_ record: KeyRecord, _ query: EntryListQuery) -> Bool {
    guard let entry = try? EntryRecord(decoding: record.value) else {
      context.foreignValues.note(record)
      return false
    }
    if let state = query.state, (entry.state == .live) != (state == .live) { return false }
    return query.labels.allSatisfy { label in
      entry.labels[label.name].map { label.value == nil || label.value == $0 } ?? false
    }
  }

  private func read(_ names: [EntryName], in cache: SidecarCache) async throws(SidecarStoreError) -> [EntryView] {
    try await views(of: try await context.store.readable(names), in: cache)
  }

  private func views(
    of entries: [StoredEntry], in cache: SidecarCache
  ) async throws(SidecarStoreError) -> [EntryView] {
    let rules = cache.rules
    let times = try await context.store.timeLeft(entries.map(MarkerLease.init))
    let (aging, now) = (try await context.aging(of: cache), context.clock.monotonicMilliseconds())
    var views: [EntryView] = []
    for (var entry, time) in zip(entries, times) {
      let (key, hasUse) = (entry.entry.key, entry.record?.lastUse != nil)
      if let time { entry.leaseDeadlineMilliseconds = time.deadlineMilliseconds }
      aging.date(&entry)
      guard let record = entry.record else { continue }
      var view = EntryView(key: key, record: record, leaseTime: time)
      view.ttlMilliseconds = rules.policy.terms(for: key, record).ttlMilliseconds
      (view.isPinned, view.isHeld) = (rules.isPinned(key), entry.marker?.isHold ?? false)
      if record.state == .live {
        view.idleMilliseconds = cache.idleMilliseconds(of: record, key, aging, at: now)
        view.remainingMilliseconds = aging.remainingMilliseconds(
          of: record, key, lease: time?.remainingMilliseconds ?? 0)
        view.keptMilliseconds = aging.longerLife(of: record, key)?.keptMilliseconds ?? 0
        let used = record.lastUse?.at.storeMilliseconds ?? aging.now.storeMilliseconds
        view.ageMilliseconds = max(0, aging.now.storeMilliseconds - used - view.keptMilliseconds)
      } else if hasUse {
        view.idleMilliseconds = aging.idleMilliseconds(of: record)
      }
      views.append(view)
    }
    return views
  }

  package func totals(of cache: SidecarCache) -> (totals: CacheTotals, isExact: Bool) {
    context.caches.totals.withLock { ($0.totals[cache.name]?.withoutNegatives ?? CacheTotals(), $0.isExact) }
  }
}
