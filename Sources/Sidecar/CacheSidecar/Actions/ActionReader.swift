import DeliveryCore
import InsightCore
import Keyspace
import Logging
import Primitives
import References
import SidecarCore
import Synchronization

/// Reads from the caches what actions refer to (`RefsRule.readsFiles`), outside of the path of hits. The store has the
/// list of the actions that are still to be read (`StoreLayout.unreadAction`), so nothing is forgotten in a crash, and
/// any sidecar that can read the cache continues.
package final class ActionReader: Sendable {
  /// What `leasehold doctor` tells of one cache.
  package struct Backlog: Hashable, Sendable {
    /// Actions that were unread at the last look.
    package var unread = 0
    package var problem: String?
  }

  private struct Progress {
    var content: CacheContent?
    var backlog = Backlog()
    /// An action has been read at this place.
    var hasActions = false
    /// A blob of an action has been found at this place.
    var hasBlobs = false
    /// The key that tells that all actions are read or listed has been removed, because the policy does not need it.
    var isForgotten = false
  }

  /// How a round over the unread actions has ended.
  package enum Round: Hashable, Sendable {
    case done
    /// Something has changed meanwhile.
    case again
    case failed
  }

  private static let pageActions = 64
  private static let maxConcurrentReads = 4
  /// Without a bell, for actions that other sidecars have left.
  private static let intervalMilliseconds: Int64 = 10_000
  private static let backoff = Backoff(firstMilliseconds: 1_000, longestMilliseconds: 60_000)

  /// The downloads of this reader, which the caches' logs report.
  package let ownReads: OwnReads
  let context: SidecarContext
  private let batcher: RequestBatcher
  private let roster: SubscriberRoster
  private let janitors: JanitorReports
  private let logger: Logger
  private let states: Mutex<[String: Progress]>

  init(
    context: SidecarContext, batcher: RequestBatcher, roster: SubscriberRoster, janitors: JanitorReports,
    contents: [String: CacheContent], logger: Logger
  ) {
    self.janitors = janitors
    self.roster = roster
    ownReads = OwnReads(clock: context.clock)
    states = Mutex(contents.mapValues { Progress(content: $0) })
    self.context = context
    self.batcher = batcher
    self.logger = logger
  }

  // MARK: Settings and state

  /// Sets the places where the caches can be read. Those of other caches stay.
  package func use(_ contents: [String: CacheContent]) {
    states.withLock { states in
      for (cache, content) in contents where states[cache]?.content != content {
        states[cache] = Progress(content: content)
      }
    }
    for cache in contents.keys { context.caches[cache]?.unreadActions.ring() }
  }

  package func canRead(_ cache: String) -> Bool { hasContent(cache) || isLeftToAttachedRoot(cache) }

  private func hasContent(_ cache: String) -> Bool { states.withLock { $0[cache]?.content != nil } }

  /// Whether the cache's files are on another machine, whose janitor reads them.
  private func isLeftToAttachedRoot(_ cache: String) -> Bool {
    guard !hasContent(cache) else { return false }
    return roster.directory.waiters(for: .max, cache: cache).contains {
      SubscriberRole($0).machine(withRootOf: cache) != nil
    }
  }

  package func backlog(of cache: String) -> Backlog { states.withLock { $0[cache]?.backlog ?? Backlog() } }

  /// Nil unless this reader has a part in the cache.
  package func checkup(of cache: SidecarCache) -> Checkup.Actions? {
    guard cache.policy.refs.readsFiles, !isLeftToAttachedRoot(cache.name) else { return nil }
    let state = states.withLock { $0[cache.name] ?? Progress() }
    return Checkup.Actions(
      rule: cache.policy.refs, place: state.content?.description, unread: Int64(state.backlog.unread),
      problem: state.backlog.problem)
  }

  // MARK: Rounds

  /// Runs until cancelled. Caches may be added meanwhile.
  func run() async {
    await withDiscardingTaskGroup { group in
      var followed: Set<String> = []
      while !Task.isCancelled {
        for (name, cache) in context.caches where followed.insert(name).inserted {
          group.addTask { await self.follow(cache) }
        }
        do { try await context.clock.pauseBetweenPolls(Self.intervalMilliseconds) } catch { return }
      }
    }
  }

  private func follow(_ cache: SidecarCache) async {
    var backoff = Self.backoff
    while !Task.isCancelled {
      switch await round(cache) {
      case .done:
        backoff.reset()
        await cache.unreadActions.wait(atMostMilliseconds: Self.intervalMilliseconds, on: context.clock)
      case .again: await Task.yield()
      case .failed:
        do { try await context.clock.pause(backoff.nextMilliseconds()) } catch { return }
      }
    }
  }

  /// Reads all unread actions of a cache once.
  package func round(_ cache: SidecarCache) async -> Round {
    do throws(SidecarStoreError) {
      guard cache.policy.refs.readsFiles else {
        try await forget(cache)
        return .done
      }
      return try await read(cache)
    } catch {
      note("the store does not answer: \(error)", cache)
      return .failed
    }
  }

  private func read(_ cache: SidecarCache) async throws(SidecarStoreError) -> Round {
    states.withLock { $0[cache.name, default: Progress()].isForgotten = false }
    let prefix = context.layout.unreadActions(of: cache.name)
    var pages = StorePages(.prefix(prefix), of: context.store, limit: Self.pageActions)
    var (isListed, unread, round) = (false, 0, Round.done)
    while let records = try await pages.next() {
      if let first = records.first, first.key == prefix { isListed = first.value == cache.policy.refs.listedMark }
      let actions = records.filter { $0.key != prefix }
      let left = try await read(actions, of: cache)
      unread += left.failed
      if left.isRepeated, round == .done { round = .again }
      if left.failed > 0 { round = .failed }
      // The place is probably unusable for the others too.
      if left.failed == actions.count, left.failed > 0 { break }
    }
    if !isListed {
      try await list(cache)
      if round == .done { round = .again }
    }
    states.withLock { $0[cache.name, default: Progress()].backlog.unread = unread }
    if round != .failed { note(nil, cache) }
    return round
  }

  /// Under another policy, actions are registered without being listed.
  private func forget(_ cache: SidecarCache) async throws(SidecarStoreError) {
    if states.withLock({ $0[cache.name]?.isForgotten ?? false }) { return }
    try await unlist(cache)
    states.withLock { $0[cache.name, default: Progress()].isForgotten = true }
  }

  // MARK: One page

  private struct Left {
    var failed = 0
    var isRepeated = false
  }

  /// An action that has been read.
  private struct Found {
    var stored: StoredEntry
    var unreadRevision: Int64
    /// Stores its references.
    var change: EntryChange
    var blobs: [Bytes]
  }

  private func read(_ unread: [KeyRecord], of cache: SidecarCache) async throws(SidecarStoreError) -> Left {
    var left = Left()
    if unread.isEmpty { return left }
    let count = context.layout.unreadActions(of: cache.name).count
    let names = unread.map { cache.entry(Bytes($0.key.array[count...])) }
    let entries = try await context.store.readEntries(names, haveEnded: false)
    let planner = try await context.planner(of: cache)
    var changes: [EntryChange] = []
    var live: [(stored: StoredEntry, record: EntryRecord, unreadRevision: Int64)] = []
    for (key, entry) in zip(unread, entries) {
      switch entry {
      // What an entry refers to that a later version has written does not age.
      case .failure: left.failed += 1
      case .success(let stored):
        if let record = stored.record, record.state == .live {
          live.append((stored, record, key.modRevision))
        } else {
          changes.append(planner.planRead(stored, unreadRevision: key.modRevision))
        }
      }
    }
    if isLeftToAttachedRoot(cache.name) { live = [] }
    let readings = await readings(of: live.map(\.stored.entry.key), cache)
    var found: [Found] = []
    var used: [Bytes: [Bytes]] = [:]
    for ((stored, record, revision), reading) in zip(live, readings) {
      let key = stored.entry.key
      switch reading {
      case .found(let refs, let parts, let blobs):
        guard await register(parts, in: cache) else {
          left.failed += 1
          continue
        }
        let change = planner.planReferences(refs, stored, record, unreadRevision: revision)
        found.append(Found(stored: stored, unreadRevision: revision, change: change, blobs: blobs))
        // An adopted action has not been used.
        if stored.marker?.idleMilliseconds == 0 { used[key] = refs }
      case .notAnAction:
        let change = planner.planReferences([key], stored, record, unreadRevision: revision)
        found.append(Found(stored: stored, unreadRevision: revision, change: change, blobs: []))
      case .useless(let reason):
        try await evict(key, in: cache, reason)
        left.isRepeated = true
      case .failed(let reason):
        note(reason, cache)
        left.failed += 1
      }
      context.metrics.countAction(cache.name, reading.label)
    }
    let known = try await store(found, of: cache)
    let hasConflict = try await commit(changes + known, used, of: cache)
    left.isRepeated = left.isRepeated || hasConflict || known.count < found.count
    return left
  }

  /// Stores what these actions refer to, and then looks for their blobs once more: see `EntryPlanner.planReferences`.
  /// Returns the changes that end the reading. An action without one was written again or has been evicted.
  private func store(_ found: [Found], of cache: SidecarCache) async throws(SidecarStoreError) -> [EntryChange] {
    if found.isEmpty { return [] }
    let outcomes = try await context.store.commit(found.map(\.change))
    let absent = await absentBlobs(of: found.map(\.blobs), cache.name)
    var changes: [EntryChange] = []
    for (place, found) in found.enumerated() {
      guard let revision = outcomes[place].revision else { continue }
      if let blob = absent[place] {
        try await evict(found.stored.entry.key, in: cache, ActionReading.reason(absent: blob))
        continue
      }
      var stored = found.stored
      if !found.change.operations.isEmpty {
        stored.record = found.change.after
        stored.recordRevision = revision
      }
      changes.append(try await context.planner(of: cache).planRead(stored, unreadRevision: found.unreadRevision))
    }
    return changes
  }

  /// Returns whether an action was written again meanwhile.
  func commit(
    _ changes: [EntryChange], _ used: [Bytes: [Bytes]], of cache: SidecarCache
  ) async throws(SidecarStoreError) -> Bool {
    if changes.isEmpty { return false }
    let outcomes = try await context.store.commit(changes)
    let now = context.clock.monotonicMilliseconds()
    for (change, outcome) in zip(changes, outcomes) {
      guard let revision = outcome.revision else { continue }
      // The next hit looks the entry up, and renews what it refers to.
      cache.forget(change.entry.key, revision: revision, at: now)
      if let refs = used[change.entry.key] { batcher.renewRefs(refs, of: change.entry.key, in: cache) }
    }
    return outcomes.contains { $0.revision == nil }
  }

  /// Registers the trees and carriers of an action. Returns whether the store has taken all of them.
  func register(_ parts: [ActionPart], in cache: SidecarCache) async -> Bool {
    if parts.isEmpty { return true }
    let requests = parts.map { part in
      (key: part.key, request: EntryRequest.register(EntryRegistration(sizeBytes: part.sizeBytes, refs: part.refs)))
    }
    let results = await batcher.perform(requests, in: cache, by: .batch)
    return results.allSatisfy { if case .success = $0 { true } else { false } }
  }

  /// Clients run the action again when its result is gone.
  func evict(_ key: Bytes, in cache: SidecarCache, _ reason: String) async throws(SidecarStoreError) {
    let subject = ReferenceRole(key) == .action(.nix) ? "a narinfo" : "an action's result"
    logger.warning(
      "\(subject) is evicted, so that clients upload it again with all that it names",
      metadata: ["cache": "\(cache.name)", "key": "\(key)", "reason": "\(reason)"])
    cache.earlyEnds.withLock { $0.note(key, because: reason) }
    // No hit takes back a cascade, and clients may ask for this action all the time.
    try await batcher.decider.cascade([cache.entry(key)])
  }

  // MARK: Contents

  private func readings(of keys: [Bytes], _ cache: SidecarCache) async -> [ActionReading] {
    guard let content = states.withLock({ $0[cache.name]?.content }) else {
      return keys.map { _ in .failed("this sidecar does not know where to read the file: give --sidecar-content") }
    }
    return await Self.concurrently(keys) { await self.reading(of: $0, cache.name, content) }
  }

  private static func concurrently<Item: Sendable, Value: Sendable>(
    _ items: [Item], _ body: @escaping @Sendable (Item) async -> Value
  ) async -> [Value] {
    await withTaskGroup(of: (Int, Value).self) { group in
      var values: [Int: Value] = [:]
      for (place, item) in items.enumerated() {
        if place >= maxConcurrentReads, let (done, value) = await group.next() { values[done] = value }
        group.addTask { (place, await body(item)) }
      }
      for await (place, value) in group { values[place] = value }
      return items.indices.compactMap { values[$0] }
    }
  }

  private func reading(of key: Bytes, _ cache: String, _ content: CacheContent) async -> ActionReading {
    let hasActions = states.withLock { $0[cache]?.hasActions ?? false }
    let source = ContentSource(content: content, cache: cache, ownReads: ownReads)
    let reading = await source.reading(of: key, fits: hasActions, awaitsTrees: leavesAbsenceToJanitor(cache))
    guard case .found(_, _, let blobs) = reading else { return reading }
    states.withLock { $0[cache]?.hasActions = true }
    return await absentBlob(of: blobs, source).map { .useless(ActionReading.reason(absent: $0)) } ?? reading
  }

  /// A janitor that adopts files also registers those of a copy that is under way, and decides by `MissingFiles`. Without
  /// one, a client's request or an import has registered the action.
  private func leavesAbsenceToJanitor(_ cache: String) -> Bool {
    guard case .folder? = states.withLock({ $0[cache]?.content?.place }) else { return false }
    return context.caches[cache]?.janitor != nil || janitors.folders(of: cache).contains(where: \.adopts)
  }

  /// The first absent blob of each action; nil if all are there, or if the place cannot tell.
  private func absentBlobs(of actions: [[Bytes]], _ cache: String) async -> [Bytes?] {
    guard let content = states.withLock({ $0[cache]?.content }) else { return actions.map { _ in nil } }
    let source = ContentSource(content: content, cache: cache, ownReads: ownReads)
    return await Self.concurrently(actions) { await self.absentBlob(of: $0, source) }
  }

  private func absentBlob(of blobs: [Bytes], _ source: ContentSource) async -> Bytes? {
    guard !leavesAbsenceToJanitor(source.cache) else { return nil }
    let absent = await source.absent(of: blobs)
    let hasBlobs = states.withLock { states in
      if absent.count < blobs.count { states[source.cache]?.hasBlobs = true }
      return states[source.cache]?.hasBlobs ?? false
    }
    // The blobs may be in another place than the actions. Then none is ever found.
    return hasBlobs ? absent.first : nil
  }

  /// Logs a problem when it begins and when it ends.
  private func note(_ problem: String?, _ source: SidecarCache) {
    let (cache, files) = (source.name, source.policy.refs.actionsText)
    let (former, place) = states.withLock { states in
      defer { states[cache, default: Progress()].backlog.problem = problem }
      return (states[cache]?.backlog.problem, states[cache]?.content)
    }
    guard former != problem else { return }
    if let problem {
      logger.warning(
        "the \(files) cannot be read; until they can be read, no blob of the cache expires",
        metadata: ["cache": "\(cache)", "place": "\(place?.description ?? "unknown")", "reason": "\(problem)"])
    } else {
      logger.info("the \(files) can be read again", metadata: ["cache": "\(cache)"])
    }
  }
}

extension ActionReading {
  /// The label `outcome` of `leasehold_actions_read_total`.
  fileprivate var label: String {
    switch self {
    case .found: "read"
    case .notAnAction: "not-an-action"
    case .useless: "evicted"
    case .failed: "failed"
    }
  }
}
