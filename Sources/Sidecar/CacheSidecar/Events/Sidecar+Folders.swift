import DeliveryCore
import Keyspace
import Primitives
import SidecarCore

/// Answers the janitors that compare their folders with the entries.
extension Sidecar {
  package func emptyAnswer(about cache: SidecarCache) -> JanitorAnswer {
    let account = hearing.account(of: cache)
    return JanitorAnswer(cache.policy, isReported: account.heardMilliseconds != nil || account.toldMilliseconds != nil)
  }

  package func answer(
    _ request: JanitorRequest, about cache: SidecarCache
  ) async throws(SidecarStoreError) -> JanitorAnswer {
    try await answer(request, about: cache, by: .all)
  }

  package func answer(
    _ request: JanitorRequest, about cache: SidecarCache, by right: EvictionRight
  ) async throws(SidecarStoreError) -> JanitorAnswer {
    var answer = emptyAnswer(about: cache)
    switch request {
    case .entries(let after): try await addPage(after: after, of: cache, to: &answer)
    case .living(let keys):
      let records = try await context.store.get(keys.map { context.layout.record(cache.entry($0)) })
      for (key, stored) in zip(keys, records) {
        guard let stored, let record = try? EntryRecord(decoding: stored.value), record.state == .live else { continue }
        answer.entries.append(JanitorAnswer.Entry(key, isLive: true, sizeBytes: record.sizeBytes))
      }
    case .entriesWithKeys(let keys):
      let records = try await context.store.get(keys.map { context.layout.record(cache.entry($0)) })
      try await add(records.compactMap(\.self), of: cache, to: &answer)
    case .report(let news):
      let evicted = news.filter { $0.request == .evict }.map(\.key)
      let spared = try await pins.spared(among: evicted, in: cache, from: right)
      try await take(news.filter { $0.request != .evict || !spared.contains($0.key) }, of: cache)
    case .deletedForSpace(let keys, let place, let limit):
      let cause = EvictionCause(limit, of: cache.policy)
      janitors.noteDeletions(of: keys, in: place, for: cause, cache: cache.name)
      if right != .nothing { try await evict(deletedForSpace: keys, from: cache, for: cause) }
    case .standings(let keys, let withReferrers):
      answer.standings = await standings(of: keys, in: cache, withReferrers: withReferrers)
    case .storedReferences(let keys): answer.references = try await actions.storedReferences(of: keys, in: cache)
    case .unreadActions(let keys):
      let unread = try await actions.unread(among: keys, in: cache)
      answer.entries = unread.map { JanitorAnswer.Entry($0, isLive: true, sizeBytes: 0) }
    case .references(let news):
      // A janitor may not have heard yet that the cache is divided.
      guard cache.policy.share == nil else { break }
      let spared = try await pins.spared(
        among: news.compactMap(\.uselessKey), in: cache, from: right == .all ? .unpinned : right)
      try await actions.take(news, sparing: spared, in: cache)
    case .census(let census): janitors.take(census, of: cache.name)
    case .log(let round):
      metrics.countLines(round.lines, cache: cache.name, hook: .tail)
      hearing.noteReader(round.lines, round.fault, cache, source: round.source)
    }
    return answer
  }

  private func addPage(
    after key: Bytes, of cache: SidecarCache, to answer: inout JanitorAnswer
  ) async throws(SidecarStoreError) {
    let all = KeyRange.prefix(context.layout.records(of: cache.name))
    guard let range = key.isEmpty ? all : all.after(context.layout.record(cache.entry(key))) else { return }
    let page = try await context.store.range(RangeQuery(range, limit: Int64(JanitorRequest.maxKeys)))
    try await add(page.records, of: cache, to: &answer)
    if page.more, let last = page.records.last.flatMap({ context.layout.entry(of: $0.key) }) { answer.next = last.key }
  }

  private func add(_ records: [KeyRecord], of cache: SidecarCache, to answer: inout JanitorAnswer)
    async throws(SidecarStoreError)
  {
    let (aging, rules) = (try await context.aging(of: cache), cache.rules)
    var evicting: [JanitorAnswer.Entry] = []
    try await context.visit(records, of: cache, aging, at: context.clock.monotonicMilliseconds()) { key, record in
      evicting.append(JanitorAnswer.Entry(key, isLive: false, sizeBytes: record.sizeBytes, isDue: true))
    } _: { entry in
      let used = entry.record.lastUse.map { $0.at.wallMilliseconds + $0.windowMilliseconds } ?? 0
      let isOld = entry.idleMilliseconds >= aging.ttlMilliseconds(of: entry.record, entry.key)
      var told = JanitorAnswer.Entry(
        entry.key, isLive: true, sizeBytes: entry.record.sizeBytes,
        usedUntilMilliseconds: max(used, entry.record.registeredAtMilliseconds),
        isDue: isOld && !rules.isPinned(entry.key))
      if let use = entry.record.lastUse, used > 0 {
        let lead = told.usedUntilMilliseconds - use.windowMilliseconds - aging.wallMilliseconds(of: use)
        told.idleAtAdoptionSeconds = UInt32(clamping: lead / 1_000)
      }
      answer.entries.append(told)
    }
    answer.entries += evicting
  }

  /// See `JanitorHost.forEachKey`.
  package func forEachKey(of cache: SidecarCache, _ body: (UnsafeBufferPointer<UInt8>, Int64) -> Bool) -> Int64? {
    let prefix = context.layout.records(of: cache.name)
    let prefixBytes = prefix.count
    return (context.store as? any KeyIndexStore)?.forEachKey(in: .prefix(prefix)) { key, modRevision in
      key.array.withUnsafeBufferPointer { body(UnsafeBufferPointer(rebasing: $0[prefixBytes...]), modRevision) }
    }
  }
}
