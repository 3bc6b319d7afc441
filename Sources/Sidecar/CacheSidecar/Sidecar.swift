import DeliveryCore
import HostSupport
import Logging
import Primitives
import SidecarCore

/// A sidecar on one store: entries, hits, evictions, the journal and its subscribers.
///
///     let sidecar = try await Sidecar.open(setup, on: store, logger: logger)
///     async let serving: Void = sidecar.hub.run()  // delivers events
///     await sidecar.run()                          // evicts
package final class Sidecar: Sendable {
  package struct Setup: Sendable {
    package var policies: [CachePolicy]
    /// The places where the caches can be read, for `refs=bazel` and `nix`.
    package var contents: [String: CacheContent] = [:]
    /// A put by any client below this prefix cancels a pipeline.
    package var cancelPrefix: Bytes = "/pipelines/cancel/"
    /// The name in the election of the evictor; nil for a random one. A sidecar that restarts under the same identity
    /// should have a permanent name that no other sidecar uses: it then remains the evictor.
    package var candidate: String?
    /// The name in the event stream's `hello`, and in the cursors of `scope=node`.
    package var nodeName = "sidecar"
    package var hearer: Hearer = "sidecar"
    /// The folder for what the sidecar learns of its caches. Without one, a restart forgets that.
    package var dataFolder: String?
    package var streamTiming = StreamOutlet.Timing()
    package var clock = SidecarClock.system
    package var downtime: Downtime?
    /// Whether a time without reports may be a fault of the reporting. `watch` sees the uses itself.
    package var warnsWhenQuiet = true
    /// The store's revision when it was last restored, or made a new cluster by force.
    package var restoredRevision: Int64?

    package init(policies: [CachePolicy]) { self.policies = policies }
  }

  private static let rescanMilliseconds: Int64 = 3_600_000

  package let journal: JournalWriter
  package let hub: EventHub
  package let committer: AcknowledgementCommitter
  /// Reads what Bazel's actions and Nix's narinfo files refer to.
  package let actions: ActionReader
  /// Tracks whether the hits of each cache are received.
  package let hearing: HearingKeeper
  package let quiet: QuietKeeper
  package let confirmations: Confirmations
  package let confirmationWaits: RecordWaits
  package let cancels: PipelineCancels
  package let pipelines: Pipelines
  package let locks: Locks
  package let context: SidecarContext
  package let batcher: RequestBatcher
  package let roster: SubscriberRoster
  package let janitors: JanitorReports
  package let rules: RulesKeeper
  package let ttlChanges: TTLChanges
  package let surveys: AgeSurveys
  package let insight: InsightKeeper
  private let format: FormatKeeper
  private let services: ServiceChanges
  private let clockOrigin: ClockOrigin
  private let limits: LimitKeeper
  private let decider: EvictionDecider
  private let evictor: Evictor
  private let hitWriter: HitWriter
  private let election: EvictorElection
  private let logger: Logger

  package var caches: CacheTable { context.caches }
  package var pins: PinCheck { hub.pins }
  package var metrics: SidecarMetrics { context.metrics }

  private init(_ setup: Setup, store: any SidecarStore, logger: Logger) {
    self.logger = logger
    context = SidecarContext(store: store, clock: setup.clock, policies: setup.policies)
    journal = JournalWriter(context: context, logger: logger)
    roster = SubscriberRoster(context: context, journal: journal, node: setup.nodeName)
    rules = RulesKeeper(context: context, roster: roster, logger: logger)
    hearing = HearingKeeper(context: context, hearer: setup.hearer, downtime: setup.downtime, logger: logger)
    format = FormatKeeper(context: context)
    surveys = AgeSurveys(context: context)
    decider = EvictionDecider(context: context, journal: journal, rules: rules, hearing: hearing, logger: logger)
    ttlChanges = TTLChanges(context: context, journal: journal, hearing: hearing, logger: logger)
    quiet = QuietKeeper(
      context: context, hearing: hearing, decider: decider, warns: setup.warnsWhenQuiet, logger: logger)
    batcher = RequestBatcher(context: context, journal: journal, decider: decider)
    cancels = PipelineCancels(context: context, journal: journal, prefix: setup.cancelPrefix, logger: logger)
    clockOrigin = ClockOrigin(context: context)
    confirmations = Confirmations(context: context, journal: journal, cancels: cancels, origin: clockOrigin)
    services = ServiceChanges(context: context, journal: journal, logger: logger)
    committer = AcknowledgementCommitter(
      context: context, journal: journal, roster: roster, batcher: batcher, decider: decider)
    let duties = RootDuties(context: context, roster: roster, hearing: hearing, owner: committer.owner)
    janitors = JanitorReports(context: context, duties: duties)
    actions = ActionReader(
      context: context, batcher: batcher, roster: roster, janitors: janitors, contents: setup.contents, logger: logger)
    hub = EventHub(committer: committer, janitors: janitors, timing: setup.streamTiming, logger: logger)
    limits = LimitKeeper(hub: hub, committer: committer, hearing: hearing, janitors: janitors, logger: logger)
    confirmationWaits = RecordWaits(below: context.layout.allConfirmations, hub: hub)
    pipelines = Pipelines(cancels: cancels, confirmations: confirmations, hub: hub, logger: logger)
    locks = Locks(store: store, cancelPrefix: setup.cancelPrefix)
    insight = InsightKeeper(
      context: context, journal: journal, hearing: hearing, roster: roster, folder: setup.dataFolder, logger: logger)
    let unclaimed = UnclaimedEvictions(context: context, committer: committer, logger: logger)
    evictor = Evictor(
      context: context, journal: journal, decider: decider, unclaimed: unclaimed, insight: insight, logger: logger)
    hitWriter = HitWriter(context, logger: logger)
    let candidate = setup.candidate ?? String(setup.clock.random(), radix: 16)
    election = EvictorElection(context: context, name: candidate, logger: logger)
  }

  /// Returns a sidecar that takes requests. Throws if the store has data that it does not understand.
  /// - Parameter wait: is called with the reason while the store does not answer. The next attempt follows its return.
  package static func open(
    _ setup: Setup, on store: any SidecarStore, logger: Logger,
    wait: (String) async throws -> Void = { throw SidecarStoreError.unavailable($0) }
  ) async throws -> Sidecar {
    let sidecar = Sidecar(setup, store: store, logger: logger)
    try await whenAvailable(wait) { () async throws(SidecarStoreError) in try await sidecar.load(setup) }
    return sidecar
  }

  /// Repeats `work` while the store does not answer. See `open` for `wait`.
  package static func whenAvailable(
    _ wait: (String) async throws -> Void, _ work: () async throws(SidecarStoreError) -> Void
  ) async throws {
    while true {
      do { return try await work() } catch {
        guard case .unavailable(let why) = error else { throw error }
        try await wait(why)
      }
    }
  }

  private func load(_ setup: Setup) async throws(SidecarStoreError) {
    try await format.open()
    try await context.store.prepare()
    try await clockOrigin.open()
    try await refuseReferences(in: caches.values.map(\.startPolicy))
    try await journal.open()
    for cache in caches.values { await insight.remember(cache) }
    try await rules.load()
    try await hearing.open()
    try await evictor.open()
    try await roster.readAll()
    try await format.begin()
    try await journal.openEpoch(restoredRevision: setup.restoredRevision) { () async throws(SidecarStoreError) in
      let evictions = RestoredEvictions(context: context, journal: journal, logger: logger)
      for cache in caches.values { try await evictions.takeBack(in: cache) }
    }
    try await takeBackEvictions()
  }

  /// Follows the caches' rules, and evicts due entries while this sidecar is the evictor, until the task is cancelled.
  /// The hooks must be listening by then: a log may have the reports of the time in which the sidecar did not run.
  package func run() async {
    await withDiscardingTaskGroup { [context, logger] group in
      group.addTask { await self.rules.run() }
      group.addTask {
        await context.clock.retrying("background maintenance of the store has failed", logger, context.store.maintain)
      }
      group.addTask {
        await context.clock.retrying(
          "the stored data cannot be upgraded to the newer format yet", logger, self.format.raise)
      }
      group.addTask { await self.hearing.run() }
      group.addTask { await self.quiet.run() }
      group.addTask { await self.insight.run() }
      group.addTask { await self.actions.run() }
      group.addTask { await RenewalSweeper(context).run() }
      group.addTask { await self.hitWriter.run() }
      group.addTask { await self.keepHouse() }
      let interval = context.store.limits.rescanMilliseconds
      for waits in [pipelines.waits, confirmationWaits] {
        group.addTask { await self.keepDoing("waiting calls", every: interval) { try await waits.answer() } }
      }
      await election.run { await self.serve(isEvictor: $0) }
    }
  }

  /// Stores the order of use and the state of the hooks, after the last hit before a stop.
  package func finish() async {
    async let hits: Void = hitWriter.finish()
    await hearing.finish()
    await hits
  }

  private func keepHouse() async {
    while let gate = context.clock.gate, let pause = caches.values.map(\.policy.housekeepingMilliseconds).min() {
      do { try await context.clock.sleep(pause) } catch { return }
      gate.runOnce()
    }
  }

  /// Runs the background work. Only the elected evictor decides evictions for age, and reports what other clients have
  /// written to the store. Every sidecar handles requests, and keeps the limits on space of its own janitors.
  private func serve(isEvictor: Bool) async {
    await withDiscardingTaskGroup { group in
      group.addTask { await self.evictor.serve(isEvictor: isEvictor) }
      group.addTask { await self.limits.run(isEvictor: isEvictor) }
      guard isEvictor else { return }
      let interval = context.store.limits.rescanMilliseconds
      let timeouts = ConfirmationTimeouts(context: context, confirmations: confirmations, logger: logger)
      group.addTask { await self.keepDoing("confirmations", every: interval) { try await timeouts.follow() } }
      group.addTask { await self.keepDoing("rejections") { try await self.pipelines.rejectConfirmations() } }
      group.addTask { await self.keepDoing("cancelled pipelines") { try await self.cancels.follow() } }
      group.addTask { await self.keepDoing("services", every: interval) { try await self.services.follow() } }
    }
  }

  /// Runs `body` until cancelled. Starts it again when it fails, and at each interval, because it begins with a scan.
  private func keepDoing(
    _ what: String, every milliseconds: Int64 = Sidecar.rescanMilliseconds,
    _ body: @escaping @Sendable () async throws -> Void
  ) async {
    var logger = logger
    logger[metadataKey: "what"] = "\(what)"
    await context.clock.retrying("a background task failed; starting it again", logger) { [context] in
      while !Task.isCancelled {
        try await withThrowingTaskGroup(of: Void.self) { group in
          group.addTask { try await body() }
          group.addTask { try await context.clock.pause(milliseconds) }
          defer { group.cancelAll() }
          try await group.next()
        }
      }
    }
  }

  // MARK: Single steps of `run`, for a caller that moves the clock

  /// See `DueEntries.Handler`.
  package func evict(_ due: DueEntries) async throws(SidecarStoreError) -> [StoredEntry] {
    try await decider.evict(due)
  }

  /// Counts the entries, and evicts those without a lease. `run` does so at its start and hourly.
  package func recount() async throws(SidecarStoreError) { try await evictor.scan() }

  /// Keeps the size limits. `run` does so every second.
  package func tend() async throws(SidecarStoreError) { try await limits.tend() }

  /// Reads the policies and pins again. `run` does so whenever a sidecar has changed them.
  package func loadRules() async throws(SidecarStoreError) { try await rules.load() }

  // MARK: Requests

  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind
  ) async -> [EntryResult] {
    await perform(requests, in: cache, hook: hook, besideJanitor: nil)
  }

  /// - Parameter janitor: the subscriber that keeps the folder which the requests are about, if it is another process's.
  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind,
    besideJanitor janitor: String?
  ) async -> [EntryResult] {
    guard hook.isObserver, requests.contains(where: { $0.request == .evict }) else {
      return await carryOut(requests, in: cache, hook: hook)
    }
    // The entries may be those of a janitor that has only just subscribed at another sidecar.
    do { try await hub.learnNewSubscribers() } catch { return requests.map { _ in .failure(error) } }
    // A blob that is gone in one place must not take the other copies along. Its entry stays until it expires.
    let ignoresRemovals = hasSeveralPlaces(cache, with: janitor)
    let counts = ignoresRemovals ? requests.map { $0.request != .evict } : Removals.lasting(among: requests)
    var results = await carryOut(zip(requests, counts).filter(\.1).map(\.0), in: cache, hook: hook)[...]
    return counts.map { $0 ? results.removeFirst() : .success(.known) }
  }

  private func carryOut(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind
  ) async -> [EntryResult] {
    let results = await batcher.perform(requests, in: cache, by: hook)
    metrics.count(results, cache: cache.name, hook: hook) { place in
      let request = requests[place].request
      // A scan only concludes that an entry may have been used in the past.
      let isConclusion = hook == .comparison && request.latenessMilliseconds != nil
      return request.reportsUse && !isConclusion
    }
    return results
  }

  /// Evicts an entry for a caller of the API, whom the chronicle names.
  package func evict(_ key: Bytes, from cache: SidecarCache, for caller: String?) async -> EntryResult {
    let result = await batcher.evict(key, from: cache, for: .caller(caller))
    metrics.count([result], cache: cache.name, hook: .http) { _ in EntryRequest.evict.reportsUse }
    return result
  }

  /// Evicts these entries, so that the subscribers hear of them. If another root may have a copy, the entries stay.
  func evict(deletedForSpace keys: [Bytes], from cache: SidecarCache, for limit: EvictionCause?)
    async throws(SidecarStoreError)
  {
    guard !janitors.roots(of: cache).mayHaveCopies else { return }
    for page in keys.parts(of: EvictionRounds.pageEntries) {
      let basis = EvictionDecision.Basis(rules: cache.rules, aging: try await context.aging(of: cache))
      let entries = try await context.store.readable(page.map(cache.entry), datedBy: basis.aging)
      _ = try await decider.shrink(entries, basis, cache, for: limit)
    }
  }

  func knowsNeeds(of cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    try await decider.actions.knowsNeeds(of: cache)
  }

  /// Whether the cache's blobs are kept in more than one place. Janitors that are away are known only by their names.
  package func hasSeveralPlaces(_ cache: SidecarCache, with janitor: String?) -> Bool {
    let reports = janitors.disks.withLock { $0.measurements(of: cache.name) }.map(\.measurement.report)
    let roots = reports.filter { !$0.isOfServer }.map(\.root)
    var owners = hub.directory.waiters(for: .max, cache: cache.name).filter { !SubscriberRole($0).isDryRun }
    if let janitor { owners.insert(janitor) }
    // Among several machines, any subscriber may be a cache server that has blobs of its own.
    let isOnSeveralMachines = janitor != nil || hearing.hasAttachedSidecars(of: cache.name)
    let places = owners.count { isOnSeveralMachines || SubscriberRole($0).isJanitor }
    return cache.policy.scope == .node || Set(roots).count > 1 || places > 1
  }

  /// Returns true when the hit was coalesced; `completion` is then not called. Otherwise `completion` gets the outcome,
  /// on any thread.
  package func hit(_ cache: SidecarCache, _ key: Bytes, completion: () -> EntryCompletion) -> Bool {
    batcher.hit(cache, key, completion: completion)
  }

  package func count(_ results: [EntryResult], cache: SidecarCache, hook: HookKind) {
    metrics.count(results, cache: cache.name, hook: hook)
  }
}
