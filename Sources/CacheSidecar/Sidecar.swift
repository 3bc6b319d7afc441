import Logging
import Primitives
import SidecarCore
import StateMachine
import Wire

/// The entry half of a sidecar over one store: entries, hits, evictions, the journal.
///
///     let sidecar = try Sidecar(store: store, policies: policies, logger: logger)
///     try await sidecar.open()        // reads the journal's head
///     sidecar.addRoutes(to: &router)  // the HTTP API
///     await sidecar.run()             // evicts, until cancelled
package final class Sidecar: Sendable {
  /// A put by any client below this prefix cancels a pipeline.
  package static let defaultCancelPrefix: Bytes = "/pipelines/cancel/"
  private static let rescanInterval = Duration.seconds(3_600)
  /// The interval for small sets of keys on a store whose watch may miss deletions.
  private static let shortRescanInterval = Duration.seconds(60)

  package let caches: CacheTable
  package let journal: JournalWriter
  package let metrics: SidecarMetrics
  let context: SidecarContext
  let pipeline: EntryPipeline
  /// Reads what Bazel's actions refer to.
  package let actions: ActionReader
  let rules: RulesKeeper
  let ttlChanges: TTLChanges
  let surveys: AgeSurveys
  private let format: FormatKeeper
  /// Tracks whether the hits of each cache are received.
  package let hearing: HearingKeeper
  package let quiet: QuietKeeper
  package let confirmations: Confirmations
  package let cancels: PipelineCancels
  /// The sidecars that have other shares of the caches' keys.
  package let links = ShareLinks()
  private let services: ServiceChanges
  private let sizes: SizeKeeper
  private let freeSpace: FreeSpaceKeeper
  private let logger: Logger
  private let evictor: Evictor
  private let election: EvictorElection
  private let eventOutcomes: Outcomes
  private let unclaimed: UnclaimedEvictions
  let insight: InsightKeeper
  /// Answers that several pages share.
  let answers = SharedAnswers<HTTPResponse>()
  let leases = SharedAnswers<LeasesByTime?>()

  package init(
    store: any SidecarStore, policies: [CachePolicy], layout: StoreLayout = StoreLayout(),
    cancelPrefix: Bytes = Sidecar.defaultCancelPrefix, clock: SidecarClock = .system,
    candidate: String = Sidecar.anonymousCandidate(), hearer: Hearer = "sidecar", logger: Logger
  ) {
    self.logger = logger
    metrics = SidecarMetrics()
    caches = CacheTable(
      Dictionary(
        policies.map { ($0.name, SidecarCache(policy: $0, clock: clock)) },
        uniquingKeysWith: { first, _ in preconditionFailure("two policies for the cache \(first.name)") }))
    context = SidecarContext(store: store, layout: layout, clock: clock, metrics: metrics, caches: caches)
    journal = JournalWriter(context: context, logger: logger)
    rules = RulesKeeper(context: context, caches: caches, logger: logger)
    hearing = HearingKeeper(context: context, caches: caches, hearer: hearer, logger: logger)
    format = FormatKeeper(context: context, hearing: hearing)
    surveys = AgeSurveys(context: context)
    let evictionPipeline = EvictionPipeline(
      context: context, journal: journal, caches: caches, rules: rules, hearing: hearing, logger: logger)
    ttlChanges = TTLChanges(
      context: context, journal: journal, hearing: hearing, evictionPipeline: evictionPipeline, logger: logger)
    quiet = QuietKeeper(
      context: context, caches: caches, hearing: hearing, evictionPipeline: evictionPipeline, logger: logger)
    pipeline = EntryPipeline(context: context, journal: journal, evictionPipeline: evictionPipeline)
    actions = ActionReader(context: context, pipeline: pipeline, logger: logger)
    confirmations = Confirmations(context: context, journal: journal, logger: logger)
    cancels = PipelineCancels(context: context, journal: journal, prefix: cancelPrefix, logger: logger)
    services = ServiceChanges(context: context, journal: journal, logger: logger)
    sizes = SizeKeeper(
      context: context, caches: caches, evictionPipeline: evictionPipeline, hearing: hearing, logger: logger)
    freeSpace = FreeSpaceKeeper(
      context: context, journal: journal, caches: caches, evictionPipeline: evictionPipeline, logger: logger)
    eventOutcomes = Outcomes(
      context: context, journal: journal, pipeline: pipeline, evictionPipeline: evictionPipeline, caches: caches)
    unclaimed = UnclaimedEvictions(context: context, outcomes: eventOutcomes, caches: caches, logger: logger)
    insight = InsightKeeper(context: context, journal: journal, hearing: hearing, logger: logger)
    evictor = Evictor(
      context: context, journal: journal, evictionPipeline: evictionPipeline, unclaimed: unclaimed, insight: insight,
      caches: caches, logger: logger)
    election = EvictorElection(context: context, name: candidate, hearer: hearer.name, logger: logger)
  }

  /// Reads what an earlier run has learned of the caches, and keeps it in this folder from now on. Must be called before
  /// `open`; without it, a restart forgets.
  package func remember(in folder: String) async { await insight.remember(in: folder) }

  /// Must be called before anything else. `init` takes `candidate`, this sidecar's name in the election of the evictor.
  package func open() async throws(SidecarStoreError) {
    try await format.open()
    try await context.store.prepare(context.layout)
    try await refuseReferences(in: caches.values.map(\.startPolicy))
    try await journal.open()
    insight.begin()
    try await rules.load()
    try await hearing.open()
    try await format.beginIfNew()
    try await evictor.open()
  }

  /// A random name for a process that keeps no state. A sidecar that restarts under the same identity should have a
  /// permanent name that no other sidecar uses: it then remains the evictor.
  package static func anonymousCandidate() -> String { String(UInt64.random(in: 0...UInt64.max), radix: 16) }

  /// Follows the caches' rules, and evicts due entries while this sidecar is the evictor, until the task is cancelled.
  /// The hooks must be listening by then: a log may have the reports of the time in which the sidecar did not run.
  package func run() async {
    async let following: Void = rules.run()
    async let maintaining: Void = context.store.maintain()
    async let raising: Void = format.run()
    async let listening: Void = hearing.run()
    async let watching: Void = quiet.run()
    async let learning: Void = insight.run()
    async let reading: Void = actions.run()
    await election.run { await self.serve(isHolder: $0) }
    _ = await (following, maintaining, raising, listening, watching, learning, reading)
  }

  /// Runs the background work. Only the elected evictor decides evictions for age and size, and reports what other
  /// clients have written to the store. Every sidecar handles requests and keeps the free space of its disks.
  private func serve(isHolder: Bool) async {
    await withTaskGroup { group in
      group.addTask { await self.evictor.serve(isHolder: isHolder) }
      group.addTask { await self.keepDoing("free space") { try await self.freeSpace.run() } }
      if isHolder {
        let interval = context.store.overdue == nil ? Self.rescanInterval : Self.shortRescanInterval
        group.addTask {
          await self.keepDoing("confirmations", every: interval) { try await self.confirmations.follow() }
        }
        group.addTask { await self.keepDoing("cancelled pipelines") { try await self.cancels.follow() } }
        group.addTask { await self.keepDoing("services", every: interval) { try await self.services.follow() } }
        group.addTask { await self.keepDoing("sizes") { try await self.sizes.run() } }
      }
      await group.waitForAll()
    }
  }

  /// Runs `body` until cancelled. Starts it again when it fails, and at each `interval`, because it begins with a scan.
  private func keepDoing(
    _ what: String, every interval: Duration = Sidecar.rescanInterval,
    _ body: @escaping @Sendable () async throws -> Void
  ) async {
    var delay = RetryDelay()
    let failures = FailureLog(logger)
    while !Task.isCancelled {
      do {
        try await withThrowingTaskGroup(of: Void.self) { group in
          group.addTask { try await body() }
          group.addTask { try await Task.sleep(for: interval) }
          defer { group.cancelAll() }
          try await group.next()
        }
      } catch {
        if Task.isCancelled { return }
        failures.note(
          "a background task failed; starting it again", metadata: ["what": "\(what)", "error": "\(error)"])
        guard await delay.wait(after: error) else { return }
      }
    }
  }

  /// Evicts once what is due, and counts the entries. `run` evicts all the time, and scans at its start and hourly.
  package func scan() async throws(SidecarStoreError) {
    try await evictor.evictDue()
    try await evictor.scan()
  }

  /// Does once what `run` does every second on the sidecar that is the evictor, apart from `hearing.look`.
  package func tend() async throws(SidecarStoreError) {
    try await format.look()
    try await evictor.evictDue()
    try await sizes.look()
    try await freeSpace.look()
  }

  /// Reads the policies and pins again. `run` does so whenever a sidecar has changed them.
  package func loadRules() async throws(SidecarStoreError) { try await rules.load() }

  /// Tells this node's hub which subscribers the policies name, and for which caches each node has its own cursors.
  /// Does so again whenever a policy changes.
  package func follow(by hub: EventHub) {
    let node = hub.options.node
    let tell: @Sendable () -> Void = { [caches, weak hub] in
      let policies = caches.values.map(\.policy)
      let names = policies.map { policy in
        let isByNode = policy.scope == .node
        return (policy.name, Set(policy.subscribers.map { isByNode ? EventHub.cursorName($0, on: node) : $0 }))
      }
      hub?.setCachesByNode(Set(policies.lazy.filter { $0.scope == .node }.map(\.name)))
      hub?.setPolicyNames(Dictionary(uniqueKeysWithValues: names))
    }
    rules.onPolicyChange(tell)
    tell()
  }

  /// Sets the function that returns the event half's directory of subscribers; nil while it is not known.
  package func setDirectory(_ body: @escaping @Sendable () -> SubscriberDirectory?) {
    unclaimed.setDirectory(body)
    insight.setDirectory(body)
  }

  /// The interface for the event half.
  package var outcomes: any EvictionOutcomes { eventOutcomes }

  /// Performs requests to one cache concurrently. The results have the order of the requests.
  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind
  ) async -> [EntryResult] {
    context.deletedByCache.note(requests, in: cache.name, by: hook)
    let results = await pipeline.perform(requests, in: cache, by: hook)
    count(results, cache: cache, hook: hook)
    return results
  }

  /// Returns true when the hit was coalesced; `completion` is then not called. Otherwise `completion` gets the outcome,
  /// on any thread.
  package func hit(_ cache: SidecarCache, _ key: Bytes, completion: () -> EntryCompletion) -> Bool {
    pipeline.hit(cache, key, completion: completion)
  }

  func count(_ results: [EntryResult], cache: SidecarCache, hook: HookKind) {
    var counts = [UInt64](repeating: 0, count: EntryOutcome.allCases.count)
    var failures: UInt64 = 0
    for result in results {
      switch result {
      case .success(let outcome): counts[outcome.rawValue] += 1
      case .failure: failures += 1
      }
    }
    for (outcome, count) in zip(EntryOutcome.allCases, counts) where count > 0 {
      metrics.countHit(cache: cache.name, hook: hook, outcome: outcome.label, count)
    }
    if failures > 0 { metrics.countHit(cache: cache.name, hook: hook, outcome: "failed", failures) }
  }
}
