import HostSupport
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Tracks whether the hits of each cache reach the sidecars. Hooks report the lines that they read and the faults that
/// keep them from reading. The keeper logs the faults and writes this sidecar's record and the cache's gaps to the store,
/// where the evictor reads them.
package final class HearingKeeper: HookEars {
  /// A fault as the log and the status show it.
  package struct Fault: Hashable, Sendable {
    package var source: String
    package var fault: HearingFault
  }

  struct Cache {
    var state: HearingState?
    var ears: [String: HookEar] = [:]
    /// The faults that have been logged, and when.
    var logged: [String: (fault: HearingFault, at: Int64)] = [:]
    var reportCount: UInt64 = 0
    /// The number of uses that programs have reported over the HTTP API, and when it last grew.
    var toldCount: UInt64 = 0
    var toldAt: Int64?
    var unreported = UnreportedBlobs()
    /// Whether a hook of an attached sidecar has reported a use.
    var hasAttachedUses = false
    /// Nil when the store may have an older record.
    var writtenAt: Int64?
    /// Whether a change that affects evictions still has to be written. True at the start, because the store's record
    /// may be out of date.
    var hasNews = true
    /// The store has not answered at the last look.
    var isCutOff = false
    var downSince: Int64?
    var known = CacheHearing.State.hears
    /// The records of all sidecars at the last look, and its time by the store's clock and by this process's clock.
    var hearing = CacheHearing([:])
    var lookedAt: (leaseTime: Int64, now: Int64)?

    func hooks(at now: Int64) -> HearingState.Hooks {
      if ears.values.contains(where: { $0.fault(at: now) != nil }) { return .faulty }
      if ears.values.contains(where: { $0.behindSinceMilliseconds != nil }) { return .behind }
      return .working(haveEverything: !ears.isEmpty && ears.values.allSatisfy(\.hasEverything))
    }
  }

  /// The maximum age of the records on which a decision or the displayed state is based.
  private static let readingMilliseconds: Int64 = 1_000
  private static let idleReadingMilliseconds: Int64 = 10_000
  private static let stopPatience: Duration = .seconds(1)

  let context: SidecarContext
  let name: String
  let logger: Logger
  let states: Mutex<[String: Cache]>
  private let records: HearingRecords
  private let downtime: Downtime?

  init(context: SidecarContext, hearer: Hearer, downtime: Downtime?, logger: Logger) {
    self.downtime = downtime
    records = HearingRecords(context: context, hearer: hearer)
    self.context = context
    name = hearer.name
    self.logger = logger
    states = Mutex(context.caches.mapValues { _ in Cache() })
  }

  // MARK: Reports by hooks

  package var clock: SidecarClock { context.clock }

  package func listen(_ cache: String, source: String, prefix: String, kind: HookEar.Kind, isBehind: Bool) {
    let checksum = CRC32C.checksum(Array("\(source) \(prefix)".utf8))
    let now = context.clock.monotonicMilliseconds()
    states.withLock { states in
      let hasHeard = states[cache]?.state?.record.settingsChecksum == checksum
      states[cache]?.ears[source] = HookEar(prefix: prefix, kind: kind, hasHeard: hasHeard)
      states[cache]?.ears[source]?.noteLog(isBehind: isBehind, at: now)
    }
    if isBehind { context.clock.gate?.wake() }
  }

  /// Called when a janitor has looked at a store's access log. It counts as a hook from then on.
  func noteReader(_ lines: LineTally, _ fault: HearingFault?, _ cache: SidecarCache, source: String) {
    let (now, late) = (context.clock.monotonicMilliseconds(), cache.policy.lateMilliseconds)
    states.withLock {
      $0[cache.name]?.ears[source, default: HookEar(prefix: "/")].noteReader(
        lines, fault, lateMilliseconds: late, at: now)
    }
    context.clock.gate?.wake()
  }

  /// Called when a hook of an attached sidecar has reported uses.
  package func noteAttachedUse(_ cache: String) { states.withLock { $0[cache]?.hasAttachedUses = true } }

  package func change(_ cache: String, _ source: String, _ body: (inout HookEar?) -> Void) {
    let hasChanged = states.withLock { states in
      var ear = states[cache]?.ears[source]
      body(&ear)
      defer { states[cache]?.ears[source] = ear }
      return states[cache]?.ears[source] != ear
    }
    if hasChanged { context.clock.gate?.wake() }
  }

  // MARK: State and faults

  /// The wall time up to which this sidecar's last process certainly ran; nil unless downtime counts.
  package func downSince(of cache: String) -> Int64? { states.withLock { $0[cache]?.downSince } }

  /// Whether an attached sidecar reports the use of this cache, even one that is away.
  func hasAttachedSidecars(of cache: String) -> Bool {
    states.withLock { $0[cache]?.hearing.records.keys.contains(where: AttachedHearing.isAttached) ?? false }
  }

  package func ears(of cache: String) -> [String: HookEar] { states.withLock { $0[cache]?.ears ?? [:] } }

  /// The faults that keep this sidecar's hooks from receiving the cache's hits.
  package func faults(of cache: String) -> [Fault] {
    let now = context.clock.monotonicMilliseconds()
    return ears(of: cache).sorted { $0.key < $1.key }.compactMap { source, ear in
      ear.fault(at: now).map { Fault(source: source, fault: $0) }
    }
  }

  /// Says how to repair the fault. If permissions are the cause, it checks those of the file.
  package func remedy(_ fault: Fault, of cache: String) -> String {
    fault.fault.remedy(at: fault.source, for: context.caches.count > 1 ? cache : nil)
  }

  /// The last known state over all sidecars, including this sidecar's current faults.
  package func knownState(of cache: String) -> CacheHearing.State {
    faults(of: cache).isEmpty ? states.withLock { $0[cache]?.known ?? .hears } : .deaf
  }

  /// The information that is available without a request to the store.
  package func account(of cache: SidecarCache) -> HearingAccount {
    let now = context.clock.monotonicMilliseconds()
    guard let own = states.withLock({ $0[cache.name] }) else { return HearingAccount() }
    var account = HearingAccount(ears: own.ears, toldMilliseconds: own.toldAt.map { now - $0 })
    // The first report must not have to wait for the next look.
    let metrics = context.metrics.snapshot
    if own.toldAt == nil, metrics.toldCount(of: cache) > 0 { account.toldMilliseconds = 0 }
    if metrics.reportCount(of: cache) == own.reportCount {
      account.unreportedBlobs = own.unreported.count(under: cache.policy)
    }
    guard let looked = own.lookedAt else { return account }
    var others = own.hearing
    account.heardMilliseconds = others.reportedAtMilliseconds.map { max(0, looked.leaseTime - $0 + now - looked.now) }
    others.records[name] = nil
    account.others = others.presences(cache.policy, at: looked.leaseTime)
    account.aloneMilliseconds = others.withoutAttached.absenceMilliseconds(at: looked.leaseTime)
    return account
  }

  /// The cache's gaps by the wall clock, as they were known at the last look. An open one lasts until now.
  func gaps(of cache: SidecarCache) -> [HearingHistory.Span] {
    guard let looked = states.withLock({ $0[cache.name]?.lookedAt }) else { return [] }
    let leaseTime = looked.leaseTime + context.clock.monotonicMilliseconds() - looked.now
    return cache.aging(at: StoreMoment(store: leaseTime, wall: context.clock.wallMilliseconds())).gapsByWallClock
  }

  /// The state over all sidecars, read from the store. A cache whose log has to be caught up with counts as deaf.
  package func state(of cache: SidecarCache) async throws(SidecarStoreError) -> CacheHearing.State {
    if hooks(of: cache.name) == .behind { return .deaf }
    let now = try await context.store.leaseTime()
    return try await reading(of: cache.name, at: now).hearing.state(cache.policy, at: now)
  }

  private func hooks(of cache: String) -> HearingState.Hooks? {
    let now = context.clock.monotonicMilliseconds()
    return states.withLock { $0[cache]?.hooks(at: now) }
  }

  /// The rule for evictions for age. The guard fails when a sidecar has reported a change since: a hook may have stopped
  /// receiving between the read and the eviction.
  /// - Parameter afresh: read the store again, because a decision by the previous answer has failed.
  func aging(
    of cache: SidecarCache, afresh: Bool
  ) async throws(SidecarStoreError) -> (aging: Aging, guard: Comparison) {
    let maxAge = afresh ? 0 : Self.readingMilliseconds
    let reading = try await reading(of: cache.name, at: context.store.leaseTime(), maxAgeMilliseconds: maxAge)
    let now = try await context.now()
    return (
      Aging(cache.policy, heardTime(of: cache, reading, at: now.storeMilliseconds, isForEvictor: true), at: now),
      .isUnchanged(.single(context.layout.hearingNews(of: cache.name)), since: reading.revision)
    )
  }

  /// `isForEvictor`: a log that has to be caught up with counts as a gap. For people it is none.
  private func heardTime(
    of cache: SidecarCache, _ reading: HearingRecords.Reading, at time: Int64, isForEvictor: Bool = false
  ) -> HeardTime {
    let (policy, now) = (cache.policy, context.clock.monotonicMilliseconds())
    guard let own = states.withLock({ $0[cache.name] }), let state = own.state else { return HeardTime() }
    var hearing = reading.hearing
    hearing.records[name] = state.record
    hearing.records[name]?.aliveAtMilliseconds = time
    var heard = hearing.heardTime(reading.history, policy, at: time)
    let hooks = own.hooks(at: now)
    state.complete(&heard, hooks == .behind && !isForEvictor ? .working(haveEverything: true) : hooks, policy, at: time)
    return heard
  }

  /// Returns the records of all sidecars. This sidecar's own record comes from memory, which is newer than the store;
  /// in particular, it says that the sidecar is running.
  func reading(
    of cache: String, at leaseTime: Int64, maxAgeMilliseconds: Int64 = HearingKeeper.readingMilliseconds
  ) async throws(SidecarStoreError) -> HearingRecords.Reading {
    var reading = try await records.read(cache, maxAgeMilliseconds: maxAgeMilliseconds)
    if var own = states.withLock({ $0[cache]?.state?.record }) {
      own.aliveAtMilliseconds = leaseTime
      reading.hearing.records[name] = own
    }
    return reading
  }

  // MARK: Background work

  /// Must be called before the first hook listens.
  func open() async throws(SidecarStoreError) { for cache in context.caches.values { try await open(cache) } }

  /// Must be called before the first hook listens for the cache.
  func open(_ cache: SidecarCache) async throws(SidecarStoreError) {
    let reading = try await records.read(cache.name, maxAgeMilliseconds: 0)
    let last = downtime == nil ? nil : reading.hearing.records[name]
    let added = try await downtime?.add(since: last, cache.policy, at: context.now()) ?? 0
    // Read the time after the store has answered, as in `look`.
    let now = try await context.now()
    let monotonic = context.clock.monotonicMilliseconds()
    let state = HearingState(
      of: name, in: reading.hearing, cache.policy, at: now, steady: monotonic, addedMilliseconds: added)
    states.withLock { states in
      states[cache.name, default: Cache()].state = state
      states[cache.name]?.downSince = last?.aliveWallMilliseconds
      // For questions before the first round.
      states[cache.name]?.hearing = reading.hearing
      states[cache.name]?.lookedAt = (now.storeMilliseconds, monotonic)
    }
    cache.take(heardTime(of: cache, reading, at: now.storeMilliseconds))
  }

  /// Runs until cancelled. A sidecar that is alone writes its record seldom, and so once more at the end.
  func run() async {
    while true {
      await look()
      do { try await context.clock.sleepUntilTick() } catch { break }
    }
    guard context.clock.isAlone, !context.store.figures.isStateBlocked else { return }
    states.withLock { states in for cache in states.keys { states[cache]?.writtenAt = nil } }
    await look()
  }

  /// Called at an orderly stop. A record that still said "deaf" after the hooks have caught up would be a fault at the other
  /// sidecars for minutes, also if this one came back under another name.
  func finish() async {
    let mayBeStale: Bool = states.withLock { $0.values.contains { $0.hasNews || $0.state?.record.isDeaf == true } }
    guard mayBeStale, !context.clock.isAlone else { return }
    _ = await within(Self.stopPatience) { await self.look() }
  }

  /// Runs one round. `run` does this every second.
  package func look() async {
    for cache in context.caches.values {
      do throws(SidecarStoreError) { try await look(at: cache) } catch {
        if case .unavailable = error { states.withLock { $0[cache.name]?.isCutOff = true } }
        // The next round tries again. Until then the store keeps the last record.
        logger.debug(
          "cannot store whether uses of the cache are being reported",
          metadata: ["cache": "\(cache.name)", "error": "\(error)"])
      }
    }
  }

  private func look(at cache: SidecarCache) async throws(SidecarStoreError) {
    let faults = faults(of: cache.name)
    report(faults, of: cache.name)
    let (time, monotonic) = (try await context.store.leaseTime(), context.clock.monotonicMilliseconds())
    guard let own = states.withLock({ $0[cache.name] }), let state = own.state else { return }
    if own.hasNews || own.ears.values.contains(where: { $0.hasLosses(at: monotonic) }) { context.clock.gate?.wake() }
    if state.suspectsStop(at: time, steady: monotonic) {
      await downtime?.add(state.stoppedMilliseconds(at: time, steady: monotonic), cache.policy)
    }
    let isChange =
      state.record.isDeaf == faults.isEmpty || own.isCutOff || state.suspectsStop(at: time, steady: monotonic)
    let maxAge = isChange ? 0 : min(Self.idleReadingMilliseconds, cache.policy.hearingBeatMilliseconds)
    let reading = try await reading(of: cache.name, at: time, maxAgeMilliseconds: maxAge)
    // Read the time after the store has answered: a member that was cut off learns only then how late it is. All
    // reports lost so far were lost before this time.
    let now = try await context.now()
    let metrics = context.metrics.snapshot
    let (count, told) = (metrics.reportCount(of: cache), metrics.toldCount(of: cache))
    let adopted = metrics.adoptedCount(of: cache)
    let due = states.withLock { states -> Cache? in
      guard var own = states[cache.name] else { return nil }
      defer { states[cache.name] = own }
      if reading.history == nil { own.hasNews = true }
      let isDue = update(&own, reading.hearing, cache.policy, reportCount: count, toldCount: told, at: now)
      own.unreported.update(
        adoptedCount: adopted, reportedAtMilliseconds: own.hearing.quietSinceMilliseconds, at: now.storeMilliseconds)
      return isDue ? own : nil
    }
    cache.take(heardTime(of: cache, reading, at: now.storeMilliseconds))
    if let due { try await write(due, cache, over: reading, at: now.storeMilliseconds) }
  }

  /// Returns whether the record has to be written.
  private func update(
    _ own: inout Cache, _ known: CacheHearing, _ policy: CachePolicy, reportCount: UInt64, toldCount: UInt64,
    at now: StoreMoment
  ) -> Bool {
    guard var state = own.state else { return false }
    let (time, monotonic) = (now.storeMilliseconds, context.clock.monotonicMilliseconds())
    let hasCompany = known.withoutAttached.presences(policy, at: time).contains {
      $0.key != name && $0.value != .removed
    }
    let hasReports = reportCount != own.reportCount
    state.reachedStore(at: time, steady: monotonic, wasCutOff: own.isCutOff)
    if state.update(own.hooks(at: monotonic), policy, hasCompany: hasCompany, at: time) { own.hasNews = true }
    if state.update(hasReports: hasReports, known, policy, at: time) { own.hasNews = true }
    if toldCount != own.toldCount {
      own.toldCount = toldCount
      own.toldAt = monotonic
    }
    // The first report must survive a restart. A log's hook notes its lines only after the store has taken them, and
    // this round may have come in between.
    let isTold = own.toldAt != nil || own.hasAttachedUses
    if let checksum = checksum(own.ears, isTold: isTold), state.heard(settingsChecksum: checksum) {
      own.hasNews = true
    }
    if !state.unsaved.isEmpty { own.hasNews = true }
    state.live(at: now)
    (own.state, own.reportCount, own.isCutOff, own.lookedAt) = (state, reportCount, false, (time, monotonic))
    own.hearing = known
    own.hearing.records[name] = state.record
    own.known = own.hearing.state(policy, at: time)
    // The record says since when the cache is silent, and to other sidecars since when this one is away.
    let isUrgent =
      hasCompany || policy.silenceMilliseconds != nil && state.record.reportedAtMilliseconds > own.writtenAt ?? 0
    let usual = context.clock.isAlone ? policy.loneBeatMilliseconds : CacheHearing.beatMilliseconds
    let beat = isUrgent ? policy.hearingBeatMilliseconds : usual
    guard own.hasNews || own.writtenAt.map({ time - $0 >= beat }) ?? true else { return false }
    own.writtenAt = time
    return true
  }

  private func write(
    _ own: Cache, _ cache: SidecarCache, over reading: HearingRecords.Reading, at time: Int64
  ) async throws(SidecarStoreError) {
    guard let state = own.state else { return }
    // The first history takes over what sidecars of format version 2 have noted.
    var history = reading.history ?? own.hearing.heardTime(nil, cache.policy, at: time).history
    history.add(state.unsaved)
    let isNews = history != reading.history
    var isWritten = false
    defer {
      states.withLock { states in
        if isWritten { states[cache.name]?.hasNews = false } else { states[cache.name]?.writtenAt = nil }
        if isWritten { states[cache.name]?.state?.saved(state.unsaved) }
      }
    }
    isWritten = try await records.write(
      state.record, history: isNews ? history : nil, isNews: own.hasNews, cache.name, over: reading)
  }

  /// `isTold`: programs have reported uses over the HTTP API, or attached sidecars have. Returns nil if
  /// there was no report at all.
  private func checksum(_ ears: [String: HookEar], isTold: Bool) -> UInt32? {
    guard let (source, ear) = ears.filter({ $0.value.hasHeard }).min(by: { $0.key < $1.key }) else {
      return isTold ? HearingRecord.toldChecksum : nil
    }
    return CRC32C.checksum(Array("\(source) \(ear.prefix)".utf8))
  }
}
