import AttachmentCore
import CacheSidecar
import DeliveryCore
import InsightCore
import Logging
import Primitives
import SidecarCore
import Synchronization

/// A member's side of the session with one attached sidecar. It performs the sidecar's reports, tells it which hits it may
/// coalesce, and records that it is heard.
package final class Attachment: Sendable {
  /// What identifies a cache's rules.
  private struct RulesVersion: Equatable {
    var policyNumber: Int
    var revision: Int64
  }

  /// What the sidecar has shown when it connected.
  package struct Credentials: Sendable {
    /// The name in its certificate, without the role.
    package var holder: String?
    package var role: String?
    package var certificate: Checkup.Certificate?

    package init() {}
  }

  private struct State {
    var mayReport = false
    var mayEvict = EvictionRight.nothing
    var condition: Uplink.Condition?
    var sentMembers: [String] = []
    var sentRevocations: [UInt8] = []
    var sentRules: [String: RulesVersion] = [:]
    var hooks: [String: [Checkup.Hook]] = [:]
    /// The caches in which the sidecar may be coalescing hits.
    var coveredCaches: Set<String> = []
  }

  package let hello: Uplink.Hello
  private let credentials: Credentials
  private let sidecar: Sidecar
  private let attachments: Attachments
  private let hearing: AttachedRecords
  /// Is called under the lock of `state`, so that a revocation cannot overtake the cover that it takes back.
  private let send: @Sendable (Downlink) -> Void
  private let state = Mutex(State())

  /// - Parameter send: must keep the order of its calls, and must not call back.
  package init(
    _ hello: Uplink.Hello, credentials: Credentials = Credentials(), to sidecar: Sidecar,
    among attachments: Attachments, logger: Logger, send: @escaping @Sendable (Downlink) -> Void
  ) {
    self.credentials = credentials
    self.hello = hello
    self.sidecar = sidecar
    self.attachments = attachments
    self.send = send
    hearing = AttachedRecords(hello, sidecar.context, logger: logger)
  }

  /// The name of the janitor that an attached sidecar runs for a root. Each sidecar has its own.
  package static func janitor(of cache: String, at sidecar: String) -> String {
    CacheRoots.prefixOfAttachedJanitors(of: cache) + sidecar
  }

  /// - Parameters:
  ///   - mayReport: a sidecar that may not report uses learns of no caches, and so passes every request on.
  ///   - mayEvict: its reports of deleted blobs are ignored for other entries.
  package func begin(ticket: String, mayReport: Bool = true, mayEvict: EvictionRight = .all) {
    state.withLock { state in
      state.mayReport = mayReport
      state.mayEvict = mayEvict
    }
    attachments.add(self)
    sendRules()
    state.withLock { _ in send(.welcome(member: sidecar.roster.node, ticket: ticket)) }
    beat()
  }

  package func end() { attachments.remove(self) }

  /// Must be called only while the member has a leader.
  package func beat() {
    sendRules()
    var liveBytes: [String: Int64] = [:]
    for name in hello.roots { liveBytes[name] = sidecar.caches[name].map { sidecar.totals(of: $0).totals.liveBytes } }
    state.withLock { _ in send(.beat(liveBytes: liveBytes)) }
  }

  /// Sends what has changed of the members' client URLs and of the revocation lists.
  package func tell(members: [String], revocations: [UInt8]) {
    state.withLock { state in
      if exchange(&state.sentMembers, with: members) != members { send(.members(members)) }
      let isNews = exchange(&state.sentRevocations, with: revocations) != revocations
      if isNews, revocations.count <= AttachmentProtocol.maxMessageBytes { send(.revocations(revocations)) }
    }
  }

  private func sendRules() {
    guard state.withLock({ $0.mayReport }) else { return }
    for cache in sidecar.caches.values.sorted(by: { $0.name < $1.name }) {
      let policyNumber = cache.policyNumber
      let rules = cache.rules
      let version = RulesVersion(policyNumber: policyNumber, revision: rules.revision)
      state.withLock { state in
        guard state.sentRules.updateValue(version, forKey: cache.name) != version else { return }
        attachments.follow(cache)
        send(.rules(rules.policy, pins: hello.roots.contains(cache.name) ? rules.pins.all : []))
      }
    }
  }

  func revoke(_ key: Bytes?, of cache: String) {
    state.withLock { if $0.coveredCaches.contains(cache) { send(.forget(cache: cache, key: key)) } }
  }

  func hooks(of cache: String) -> [Checkup.Hook] { state.withLock { $0.hooks[cache] ?? [] } }

  var facts: Checkup.Attached {
    var facts = Checkup.Attached(name: hello.name, member: sidecar.roster.node)
    facts.role = credentials.role
    facts.isTemporary = hello.isTemporary
    facts.process = hello.process?.id
    facts.version = hello.process?.version
    facts.refusedReload = state.withLock { $0.condition?.refusedReload }
    facts.configDifference = state.withLock { $0.condition?.configDifference }
    return facts
  }

  /// The name of a temporary sidecar does not last, and that in its certificate does.
  var lastingName: String { hello.isTemporary ? credentials.holder ?? hello.name : hello.name }

  /// The sidecar's files, which may be newer than the certificate of its session.
  var certificates: [Checkup.Certificate] {
    var all = state.withLock { $0.condition?.certificates } ?? [credentials.certificate].compactMap(\.self)
    for place in all.indices { all[place].machine = hello.name }
    return all
  }

  // MARK: The sidecar's messages

  package func take(_ message: Uplink) async {
    if case .condition(let condition) = message { state.withLock { $0.condition = condition } }
    guard state.withLock({ $0.mayReport }) else { return }
    switch message {
    case .hello, .condition: break
    case .perform(let batch): await perform(batch)
    case .beat(let caches):
      for news in caches { note(news) }
      await hearing.take(caches)
    }
  }

  private func note(_ news: Uplink.CacheNews) {
    guard let cache = sidecar.caches[news.cache] else { return }
    if news.coalescedCount > 0 {
      sidecar.metrics.countHit(
        cache: news.cache, hook: .attached, outcome: EntryOutcome.coalesced.label, news.coalescedCount)
      cache.insight.update { $0.noteCoalesced(Int64(clamping: news.coalescedCount), at: $1) }
      sidecar.hearing.noteAttachedUse(news.cache)
      sidecar.context.clock.gate?.wake()
    }
    sidecar.note(news.lookups, of: news.cache)
    var hooks = news.hooks
    for place in hooks.indices { hooks[place].place(on: hello.name) }
    state.withLock { $0.hooks[news.cache] = hooks }
  }

  private func perform(_ batch: Uplink.Batch) async {
    guard let cache = sidecar.caches[batch.cache] else {
      let refusal = Downlink.Outcome.refused("the member \(sidecar.roster.node) has no cache \(batch.cache)")
      return state.withLock { _ in send(.outcomes(batch: batch.number, batch.keys.map { _ in refusal })) }
    }
    let hook = HookKind(rawValue: batch.hook) ?? .batch
    let spared: Set<Bytes>
    do { spared = try await sparedKeys(of: batch, in: cache) } catch {
      let failure = Self.outcome(.failure(error), nil, at: 0)
      return state.withLock { _ in send(.outcomes(batch: batch.number, batch.keys.map { _ in failure })) }
    }
    let isUse = zip(batch.keys, batch.requests).map { key, request in
      if request == .evict, spared.contains(key) { return false }
      // The cache's log also shows the member's own downloads.
      return !hook.isObserver || !sidecar.ownReads.claims(cache.name, key, request)
    }
    let uses = batch.keys.indices.filter { isUse[$0] }.map { (key: batch.keys[$0], request: batch.requests[$0]) }
    // A comparison only finds files. Uses over HTTP are counted as those of the member's own callers.
    if hook.isObserver, hook != .comparison, !uses.isEmpty { sidecar.hearing.noteAttachedUse(cache.name) }
    let janitor = hello.roots.contains(cache.name) ? Self.janitor(of: cache.name, at: hello.name) : nil
    var performed = await sidecar.perform(uses, in: cache, hook: hook, besideJanitor: janitor)[...]
    let results = isUse.map { $0 ? performed.removeFirst() : .success(.known) }
    state.withLock { state in
      state.coveredCaches.insert(cache.name)
      let now = cache.clock.monotonicMilliseconds()
      let outcomes = zip(batch.keys, results).map { Self.outcome($1, cache.cover(of: KeyMark($0), at: now), at: now) }
      send(.outcomes(batch: batch.number, outcomes))
    }
  }

  /// The keys of the batch that this sidecar may not evict.
  private func sparedKeys(of batch: Uplink.Batch, in cache: SidecarCache) async throws(SidecarStoreError) -> Set<Bytes>
  {
    let evicted = zip(batch.keys, batch.requests).compactMap { $1 == .evict ? $0 : nil }
    return try await sidecar.pins.spared(among: evicted, in: cache, from: state.withLock { $0.mayEvict })
  }

  private static func outcome(_ result: EntryResult, _ lease: RenewedLease?, at now: Int64) -> Downlink.Outcome {
    switch result {
    case .success(let outcome):
      .done(outcome, lease.map { .init(milliseconds: $0.freshUntilMilliseconds - now, lacksSize: $0.lacksSize) })
    case .failure(.unavailable(let why)): .unavailable(why)
    case .failure(.refused(let why)): .refused(why)
    case .failure(.spaceExceeded): .spaceExceeded
    }
  }
}
