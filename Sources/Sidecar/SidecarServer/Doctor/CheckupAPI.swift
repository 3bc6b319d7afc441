import AttachedSidecars
import CacheSidecar
import DeliveryCore
import HostSupport
import InsightCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `GET /v1/doctor`: what the sidecar knows about itself. It answers promptly even if the store does not.
package struct CheckupAPI: Sendable {
  package typealias Certificates = @Sendable () async -> [Checkup.Certificate]

  package static let usualStorePatience = Duration.seconds(2)
  private static let leastPatience = Duration.milliseconds(100)

  let sidecar: Sidecar
  private let eventsPath: String
  private let certificates: Certificates
  /// How long each question waits for the store.
  private let storePatience: Duration
  /// See `Checkup.Store.openURLs`.
  package var openURLs: @Sendable () -> [String] = { [] }
  package var isAPIWiderThanClientPort = false
  package var isInImage = false
  package var dataDisks: @Sendable () -> [Checkup.DataDisk] = { [] }
  package var memoryLimitBytes: @Sendable () -> Int64? = { nil }
  /// See `Checkup.shortQueue`.
  package var shortQueue: Int?
  /// See `Checkup.refusedReload`.
  package var refusedReload: @Sendable () -> String? = { nil }
  package var configDifference: @Sendable () -> Checkup.ConfigDifference? = { nil }
  /// Asks all members, and returns them with the certificates of the others.
  package var cluster: @Sendable () async -> ([Checkup.Member], [Checkup.Certificate]) = { ([], []) }
  /// See `NodeBeats.name(ofOwner:)`.
  package var nameOfOwner: @Sendable (UInt64) -> String? = { _ in nil }
  /// See `Checkup.oldReleases`.
  package var oldReleases: @Sendable () -> [String: String] = { [:] }
  package var attachments = Attachments()
  /// See `Checkup.name`.
  package var name: String?
  package var otherMembers = OtherMembers()
  package var revocationFiles: @Sendable () async -> [Checkup.RevocationFile] = { [] }
  package var refusedClients: @Sendable () -> [Checkup.RefusedClient] = { [] }
  private let oldest: OldestEvictions
  private let begunAtMilliseconds: Int64
  private let begunWallMilliseconds: Int64

  /// `certificates` returns the certificates that this process uses.
  package init(
    _ sidecar: Sidecar, eventsPath: String, storePatience: Duration = usualStorePatience,
    certificates: @escaping Certificates = { [] }
  ) {
    self.sidecar = sidecar
    self.eventsPath = FileAccess.absolute(eventsPath)
    self.certificates = certificates
    self.storePatience = storePatience
    oldest = OldestEvictions(context: sidecar.context, journal: sidecar.journal)
    begunAtMilliseconds = sidecar.context.clock.monotonicMilliseconds()
    begunWallMilliseconds = sidecar.context.clock.wallMilliseconds()
  }

  package func addRoutes(to router: inout HTTPRouter) {
    FindingsAPI { FindingsAPI.response(await checkup()) }.addRoutes(to: &router)
    router.on("GET", "/v1/doctor") { _, responder in responder.answer { .json(await checkup().json) } }
  }

  /// Answers a question of `OtherMembers`.
  package func answer(_ question: String) async -> [UInt8] { await OtherMembers.answer(question, sidecar, self) }

  /// What the members' config files disagree about.
  package func disagreements() async -> [Finding] {
    let others = await otherMembers.checkups()
    guard !others.isEmpty else { return [] }
    var checkup = await checkup(surveys: false)
    checkup.members = (Array(others.keys) + [name ?? ""]).map { Checkup.Member(name: $0, lag: 0) }
    checkup.merge(others)
    return checkup.caches.flatMap(\.disagreementFindings)
  }

  /// `surveys`: also look at the ages of all entries and at each subscriber's backlog, and ask the other members.
  package func checkup(surveys: Bool = true) async -> Checkup {
    let clock = sidecar.context.clock
    let askedAt = clock.monotonicMilliseconds()
    async let others = surveys ? cluster() : ([], [])
    async let parts = surveys ? otherMembers.checkups() : [:]
    var store = await lookAtStore()
    let figures = sidecar.context.store.figures
    (store.space, store.isDiskFull) = (figures.space, figures.isStateBlocked)
    store.refusedWrite = figures.refusedWrite
    store.openURLs = openURLs()
    store.isAPIWider = isAPIWiderThanClientPort
    store.disks = dataDisks()
    store.memoryLimitBytes = memoryLimitBytes()
    let subscribers = await sidecar.hub.statistics()
    var caches: [Checkup.Cache] = []
    for cache in sidecar.caches.values.sorted(by: { $0.name < $1.name }) {
      caches.append(look(at: cache, subscribers))
    }
    if store.problem == nil { await addTimes(of: &caches, forAllSubscribers: surveys) }
    if store.problem == nil, surveys { await addSurveys(of: &caches) }
    let engineCallbacks = await engineCallbacks(among: subscribers, counts: store.problem == nil)
    let foreignKeys = store.problem == nil && surveys ? await foreignKeys() : []
    let running = clock.monotonicMilliseconds() - begunAtMilliseconds
    let (members, theirs) = await others
    let certificates = await certificates() + theirs + attachments.certificates
    let revocationFiles = await revocationFiles()
    let checkupsOfOthers = await parts
    // Read the clock last, because the caller compares it with its own.
    let wall = clock.wallMilliseconds()
    var checkup = Checkup(
      wallMilliseconds: wall, runningMilliseconds: running,
      clockShiftMilliseconds: wall - begunWallMilliseconds - (clock.monotonicMilliseconds() - begunAtMilliseconds),
      events: eventsPath, store: store)
    (checkup.caches, checkup.members) = (caches, members)
    checkup.shortQueue = shortQueue
    checkup.lostSockets = KeptSocket.failures
    checkup.isInImage = isInImage
    checkup.listeners = listeners(among: subscribers)
    checkup.listeners.callbacks = engineCallbacks
    checkup.refusedReload = refusedReload()
    checkup.configDifference = configDifference()
    checkup.certificates = certificates
    checkup.strayLines =
      sidecar.metrics.snapshot.lines[SidecarMetrics.LineLabels(cache: "", hook: .syslog)] ?? LineTally()
    checkup.name = name
    checkup.attached = attachments.facts
    checkup.oldReleases = oldReleases()
    checkup.revocationFiles = revocationFiles
    checkup.refusedClients = refusedClients()
    checkup.sharedNames = sidecar.hub.sharedNames
    checkup.foreignKeys = foreignKeys
    checkup.merge(checkupsOfOthers, askedMilliseconds: clock.monotonicMilliseconds() - askedAt)
    return checkup
  }

  private func listeners(among subscribers: [SubscriberStatistics]) -> Checkup.Listeners {
    let records = sidecar.hub.directory.records
    let all = subscribers.filter {
      records[$0.name]?.scope == .noCache && SubscriberRole($0.name).callback?.isForEngine != true
    }
    let farBehind = all.filter { $0.lag > Checkup.Listeners.farBehindEvents }
    var listeners = Checkup.Listeners()
    listeners.count = Int64(all.count)
    listeners.connectedHere = Int64(all.count(where: \.isConnected))
    listeners.farBehind = Int64(farBehind.count)
    listeners.slowest = farBehind.max { $0.lag < $1.lag }?.name
    return listeners
  }

  /// `counts`: also count the events that wait, for as long as the store's patience lasts.
  private func engineCallbacks(among statistics: [SubscriberStatistics], counts: Bool) async -> [Checkup.Subscriber] {
    let deadline = ContinuousClock.now + storePatience
    var callbacks: [Checkup.Subscriber] = []
    for known in statistics where SubscriberRole(known.name).callback?.isForEngine == true {
      var one = subscriber(known.name, known, hasOtherSidecars: true)
      if counts {
        let patience = max(deadline - .now, Self.leastPatience)
        one.events = await within(patience) { [hub = sidecar.hub] in try? await hub.backlog(of: known.name) } ?? nil
      }
      callbacks.append(one)
    }
    return callbacks
  }

  private func subscriber(
    _ name: String, _ known: SubscriberStatistics?, hasOtherSidecars: Bool
  ) -> Checkup.Subscriber {
    let record = sidecar.hub.directory.records[name]
    var subscriber = Checkup.Subscriber(name: name, isConnected: known?.isConnected ?? false)
    subscriber.isElsewhere = hasOtherSidecars && record.map(sidecar.hub.isServedElsewhere) ?? false
    if subscriber.isElsewhere { subscriber.sidecar = record.flatMap { nameOfOwner($0.owner) } }
    subscriber.expires = sidecar.hub.expiringSubscribers.contains(name)
    subscriber.parked = known?.parked ?? 0
    subscriber.callback = known?.callback
    subscriber.callbackAgeMilliseconds = known?.callbackAgeMilliseconds
    return subscriber
  }

  /// A linearizable read: only a leader with a quorum answers it.
  private func lookAtStore() async -> Checkup.Store {
    let context = sidecar.context
    let begun = context.clock.monotonicMilliseconds()
    let answer = await within(storePatience) { () async -> Result<Void, SidecarStoreError> in
      do throws(SidecarStoreError) {
        _ = try await context.store.get([context.layout.journalHead])
        return .success(())
      } catch {
        return .failure(error)
      }
    }
    let problem: String? =
      switch answer {
      case .success?: nil
      case .failure(let error)?: error.description
      case nil: "no answer for \(storePatience)"
      }
    return Checkup.Store(answerMilliseconds: context.clock.monotonicMilliseconds() - begun, problem: problem)
  }

  // MARK: One cache

  /// Whether entries are about to be lost because no use is reported.
  func isQuiet(_ cache: String) -> Bool {
    sidecar.quiet.warning(of: cache) != nil || sidecar.quiet.isSilentForTTL(cache)
  }

  private func look(at cache: SidecarCache, _ statistics: [SubscriberStatistics]) -> Checkup.Cache {
    let policy = cache.policy
    let account = sidecar.hearing.account(of: cache)
    let (totals, isCounted) = sidecar.totals(of: cache)
    var result = Checkup.Cache(name: cache.name, ttlMilliseconds: policy.ttlMilliseconds)
    result.hearing = sidecar.hearing.knownState(of: cache.name)
    result.deafSidecars = account.others.filter { $0.value == .deaf }.keys.sorted()
    result.goneSidecars = account.others.filter { $0.value == .gone }.keys.sorted()
    result.silenceMilliseconds = policy.silenceMilliseconds
    result.keepsWhenDeaf = policy.keepsWhenDeaf
    (result.liveEntries, result.isCounted) = (totals.liveEntries, isCounted)
    result.hooks = hooks(of: cache, account) + attachments.hooks(of: cache.name)
    result.toldMilliseconds = account.toldMilliseconds
    result.heardMilliseconds = account.heardMilliseconds
    result.unreportedBlobs = account.unreportedBlobs
    result.subscribers = subscribers(of: cache, statistics, hasOtherSidecars: account.hasCompany)
    result.waitingCallbacks = sidecar.hub.waitingCallbacks(of: cache.name)
    result.folders = sidecar.janitors.folders(of: cache.name)
    result.owed = totals.evictingEntries
    result.freeSpace = policy.freeSpace?.text
    result.highBytes = policy.ownSize?.highBytes
    result.liveBytes = totals.liveBytes
    result.limitTrouble = cache.limitTrouble.withLock { $0 }
    result.unsizedEntries = totals.neverSizedEntries
    result.hasEmitRate = policy.emitRate != nil
    result.keepsEntriesWithoutFile = sidecar.hasSeveralPlaces(cache, with: nil)
    result.hasTemporaryRoots = sidecar.hub.hasTemporaryRoots(cache.name)
    result.settings = Checkup.Cache.sharedSettings(of: policy)
    result.hiddenSettings = cache.hiddenSettings
    result.warnings = cache.policy.warnings
    result.actions = sidecar.actions.checkup(of: cache)
    return result
  }

  private func hooks(of cache: SidecarCache, _ account: HearingAccount) -> [Checkup.Hook] {
    let now = sidecar.context.clock.monotonicMilliseconds()
    let faults = sidecar.hearing.faults(of: cache.name)
    return account.ears.sorted { $0.key < $1.key }.map { source, ear in
      let isPath = source != LogWebhook.source && !source.hasPrefix("s3://")
      var hook = Checkup.Hook(
        ear.kind, source: isPath && !source.namesEngine ? FileAccess.absolute(source) : source, prefix: ear.prefix)
      hook.lines = ear.total
      hook.heardMilliseconds = ear.heardAtMilliseconds.map { max(0, now - $0) }
      hook.fault = faults.first { $0.source == source }.map {
        Checkup.Hook.Fault(reason: $0.fault.reason, remedy: sidecar.hearing.remedy($0, of: cache.name))
      }
      return hook
    }
  }

  /// All subscribers that the cache's evictions wait for.
  private func subscribers(
    of cache: SidecarCache, _ statistics: [SubscriberStatistics], hasOtherSidecars: Bool
  ) -> [Checkup.Subscriber] {
    let directory = sidecar.hub.directory
    let reports = sidecar.janitors.disks.withLock { $0.measurements(of: cache.name) }
    return directory.waiters(for: .max, cache: cache.name).sorted().map { name in
      var subscriber = subscriber(name, statistics.first { $0.name == name }, hasOtherSidecars: hasOtherSidecars)
      subscriber.isRequired = sidecar.roster.requiredNames(of: cache).contains(name)
      var last = reports.first { $0.subscriber == name }?.measurement
      if last?.report.isOfServer == true, !subscriber.isConnected { last = nil }
      subscriber.janitor = last?.report
      subscriber.diskVerdict = last?.report.disk.map {
        DiskVerdict($0, under: cache.policy, company: last?.company ?? [])
      }
      subscriber.toldMilliseconds = last.map { sidecar.context.clock.monotonicMilliseconds() - $0.toldAtMilliseconds }
      return subscriber
    }
  }

  /// Empty if the store fails, which has a finding of its own.
  private func foreignKeys() async -> [String] {
    let context = sidecar.context
    let keys = await within(storePatience) { (try? await context.foreignValues.keys(in: context.store)) ?? [] }
    return (keys ?? []).map { $0.text ?? "\($0)" }
  }

  private func addSurveys(of caches: inout [Checkup.Cache]) async {
    let deadline = ContinuousClock.now + storePatience
    for index in caches.indices {
      guard let cache = sidecar.caches[caches[index].name] else { continue }
      let found = await within(max(deadline - .now, Self.leastPatience)) { [sidecar] () async -> (AgeSurvey, Int64)? in
        guard let survey = await sidecar.surveys.survey(of: cache),
          let aging = try? await sidecar.context.aging(of: cache)
        else { return nil }
        let now = aging.now.wallMilliseconds
        return (survey, aging.missingMilliseconds(from: now - (survey.longestIdleMilliseconds ?? 0), until: now))
      }
      if case (let survey, let missing)?? = found {
        (caches[index].survey, caches[index].missingMilliseconds) = (survey, missing)
      }
    }
  }

  // MARK: Pending evictions

  /// If the store fails or is too slow meanwhile, the times stay unknown. The next checkup reports such a store.
  private func addTimes(of caches: inout [Checkup.Cache], forAllSubscribers: Bool) async {
    let deadline = ContinuousClock.now + storePatience
    var patience: Duration { max(deadline - .now, Self.leastPatience) }
    for (index, cache) in caches.enumerated() {
      // The metrics judge each callback.
      let bySubscriber = forAllSubscribers || cache.subscribers.contains(where: Self.isLostCallback)
      // The count may lack what another sidecar has just evicted.
      let hasAbsentSubscriber = bySubscriber && !cache.subscribers.allSatisfy(\.isConnected)
      guard cache.owed > 0 || hasAbsentSubscriber else { continue }
      let search = await within(patience) { () async -> Result<OldestEvictions.Pending?, any Error> in
        do { return .success(try await oldest.first(in: cache.name)) } catch { return .failure(error) }
      }
      guard case .success(let first)? = search else { continue }
      let now = sidecar.context.clock.wallMilliseconds()
      if cache.owed > 0 { caches[index].owedMilliseconds = first.map { max(0, now - $0.decidedAtMilliseconds) } }
      guard bySubscriber else { continue }
      let subscribers = await within(patience) { try? await withBacklogs(cache, from: first, at: now) }
      if case let subscribers?? = subscribers { caches[index].subscribers = subscribers }
    }
  }

  private static func isLostCallback(_ subscriber: Checkup.Subscriber) -> Bool {
    let isAway = !subscriber.isConnected && subscriber.sidecar == nil
    return SubscriberRole(subscriber.name).callback != nil && (isAway || subscriber.silence != nil)
  }

  /// `first` is the cache's oldest pending eviction.
  private func withBacklogs(_ cache: Checkup.Cache, from first: OldestEvictions.Pending?, at now: Int64)
    async throws(SidecarStoreError) -> [Checkup.Subscriber]
  {
    let records = sidecar.hub.directory.records
    var subscribers = cache.subscribers
    for index in subscribers.indices {
      // A name from the policy may never have subscribed.
      guard let record = records[subscribers[index].name] else { continue }
      if let first, let own = try await oldest.first(in: cache.name, for: record, from: first) {
        subscribers[index].backlog = .oldest(waitedMilliseconds: max(0, now - own.decidedAtMilliseconds))
      } else if first != nil || cache.owed == 0 {
        // Otherwise the evictions that wait are not in the journal, and may be its own.
        subscribers[index].backlog = .caughtUp
      }
    }
    return subscribers
  }
}
