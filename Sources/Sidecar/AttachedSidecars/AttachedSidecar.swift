import AttachmentCore
import CacheSidecar
import HostSupport
import InsightCore
import Logging
import Primitives
import ServerMetrics
import SidecarCore
import Synchronization

/// A sidecar that is attached to a member, and has no store. It coalesces hits for as long as the member has covered them,
/// and passes all other reports on. Its owner keeps the session, and calls `take`, `lose` and `giveUp` one at a time.
package final class AttachedSidecar: HookTarget {
  /// Sends a message in the present session. It must keep the order of its calls, and must not call back.
  package typealias Send = @Sendable (Uplink) -> Void

  enum Link {
    /// Reports wait for the next session.
    case changing
    case up(Send)
    /// Reports fail for this reason.
    case down(String)
  }

  /// What the sidecar has seen of one cache.
  struct Seen {
    var hasUses = false
    /// Since the last beat.
    var lookups = Lookups()
    /// The part of the cache's count that the member knows of.
    var coalescedCount: UInt64 = 0
    var liveBytes: Int64 = 0
  }

  struct State {
    var link = Link.changing
    var hasMissedUses = true
    /// By number. They are sent again in the next session.
    var unanswered: [UInt64: OpenBatch] = [:]
    var lastBatch: UInt64 = 0
    /// Counts the member's messages. They stand for revisions, because a later message knows better.
    var revision: Int64 = 0
    var seen: [String: Seen] = [:]
    /// The keys whose coalesced hits the member has yet to learn of, by cache.
    var coalescedKeys: [String: Set<Bytes>] = [:]
    /// The caches that only the sidecar's own files have told of.
    var onlyRemembered: Set<String> = []
    /// As the present session has been told.
    var toldCondition: Uplink.Condition?
  }

  package let caches = CacheTable([:])
  package let metrics = SidecarMetrics()
  package let ownReads: OwnReads
  /// Has an element whenever the cluster has a further cache.
  package let cacheChanges: AsyncStream<Void>
  /// Has an element whenever the member has sent rules.
  package let ruleChanges: AsyncStream<Void>
  /// Has the client URLs of the members whenever a member has sent them.
  package let memberChanges: AsyncStream<[String]>
  /// Has a member's revocation lists whenever it has sent them.
  package let revocationChanges: AsyncStream<[UInt8]>
  let clock: SidecarClock
  let state = Mutex(State())
  private let identity: Uplink.Hello
  private let attachedEars: AttachedEars
  private let cacheChange: AsyncStream<Void>.Continuation
  private let ruleChange: AsyncStream<Void>.Continuation
  private let memberChange: AsyncStream<[String]>.Continuation
  private let revocationChange: AsyncStream<[UInt8]>.Continuation
  /// It is called at each beat, and must not wait.
  package let condition: @Sendable () -> Uplink.Condition

  package init(
    _ identity: Uplink.Hello, clock: SidecarClock, logger: Logger,
    condition: @escaping @Sendable () -> Uplink.Condition = { Uplink.Condition() }
  ) {
    self.identity = identity
    self.condition = condition
    (memberChanges, memberChange) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    (revocationChanges, revocationChange) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    self.clock = clock
    ownReads = OwnReads(clock: clock)
    attachedEars = AttachedEars(clock: clock, logger: logger)
    (cacheChanges, cacheChange) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    (ruleChanges, ruleChange) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
  }

  package var name: String { identity.name }
  package var ears: any HookEars { attachedEars }

  package func note(_ lookups: Lookups, of cache: String) {
    state.withLock { $0.seen[cache, default: Seen()].lookups += lookups }
  }

  /// As of the last beat, and only for a cache whose root this sidecar keeps.
  package func liveBytes(of cache: String) -> Int64 { state.withLock { $0.seen[cache]?.liveBytes ?? 0 } }

  /// Takes the rules of an earlier run, until a member sends the present ones. Call it before the first session.
  package func remember(_ policy: CachePolicy, _ pins: [Pin]) {
    take(policy, pins)
    state.withLock { _ = $0.onlyRemembered.insert(policy.name) }
  }

  /// Whether a member has told of this cache.
  package func isOfCluster(_ cache: String) -> Bool { !state.withLock { $0.onlyRemembered.contains(cache) } }

  /// Whether reports fail, because no member was found in time.
  package var isCutOff: Bool { state.withLock { if case .down = $0.link { true } else { false } } }

  // MARK: The session

  /// The first message of the next session.
  package var hello: Uplink.Hello {
    var hello = identity
    hello.hasMissedUses = state.withLock { $0.hasMissedUses }
    return hello
  }

  /// Why reports have no member to go to; nil while the sidecar is attached.
  package var problem: String? {
    switch state.withLock({ $0.link }) {
    case .up: nil
    case .changing: "the sidecar is looking for a member of the cluster to connect to"
    case .down(let reason): reason
    }
  }

  package func take(_ message: Downlink, answeringBy send: @escaping Send) {
    switch message {
    case .rules(let policy, let pins):
      take(policy, pins)
      state.withLock { _ = $0.onlyRemembered.remove(policy.name) }
      ruleChange.yield()
    case .welcome: resume(send)
    case .outcomes(let batch, let outcomes): finish(batch, outcomes)
    case .forget(let cache, nil): caches[cache]?.forgetAll()
    case .forget(let cache, let key?):
      caches[cache]?.forget(key, revision: nextRevision(), at: clock.monotonicMilliseconds())
    case .beat(let liveBytes):
      for cache in caches.values { passCoalescedHits(of: cache) }
      send(.beat(news(liveBytes: liveBytes)))
      tellCondition(by: send)
    case .members(let urls): memberChange.yield(urls)
    case .revocations(let lists): revocationChange.yield(lists)
    }
  }

  private func tellCondition(by send: Send) {
    let present = condition()
    let told = state.withLock { exchange(&$0.toldCondition, with: present) }
    if told != present { send(.condition(present)) }
  }

  /// The session has ended. Without it, the sidecar would not learn of evictions, so no hit is covered any more.
  package func lose() {
    state.withLock { if case .up = $0.link { $0.link = .changing } }
    for cache in caches.values { cache.forgetAll() }
  }

  /// No member was found in time. Reports fail until the next session.
  package func giveUp(_ reason: String) {
    let unanswered = state.withLock { state in
      state.link = .down(reason)
      state.hasMissedUses = true
      return exchange(&state.unanswered, with: [:])
    }
    for (_, batch) in unanswered.sorted(by: { $0.key < $1.key }) { fail(batch, reason) }
  }

  private func resume(_ send: @escaping Send) {
    state.withLock { state in
      state.link = .up(send)
      state.hasMissedUses = false
      state.toldCondition = nil
      for number in state.unanswered.keys.sorted() {
        state.unanswered[number]?.sentAtMilliseconds = clock.monotonicMilliseconds()
        if let batch = state.unanswered[number] { send(.perform(batch.message)) }
      }
    }
  }

  func nextRevision() -> Int64 {
    state.withLock { state in
      state.revision += 1
      return state.revision
    }
  }

  private func take(_ policy: CachePolicy, _ pins: [Pin]) {
    var rules = CacheRules(policy: policy)
    for pin in pins { rules.pins.insert(pin) }
    if let cache = caches[policy.name] {
      cache.take(rules)
    } else {
      let cache = SidecarCache(policy: policy, clock: clock)
      cache.take(rules)
      caches.add([policy.name: cache])
      cacheChange.yield()
    }
  }

  private func news(liveBytes: [String: Int64]) -> [Uplink.CacheNews] {
    caches.values.sorted { $0.name < $1.name }.map { cache in
      cache.forgetOld(at: clock.monotonicMilliseconds())
      let ownCount = cache.coalescedCount
      var news = Uplink.CacheNews(cache: cache.name)
      state.withLock { state in
        let seen = state.seen[cache.name] ?? Seen()
        let coalescedCount = max(ownCount, seen.coalescedCount)
        news.isInUse = seen.hasUses
        news.lookups = seen.lookups
        news.coalescedCount = coalescedCount - seen.coalescedCount
        state.seen[cache.name] = Seen(
          hasUses: seen.hasUses, coalescedCount: coalescedCount, liveBytes: liveBytes[cache.name] ?? 0)
      }
      attachedEars.complete(&news)
      return news
    }
  }

  /// Only what happens in this process. The members have the figures of the caches.
  package func metricsText() -> String {
    var text = MetricsText()
    text.family("leasehold_attached", "gauge", "1 while this sidecar is attached to a member that has a leader.")
    text.sample([], problem == nil ? 1 : 0)
    metrics.snapshot.addReports(of: caches.values.sorted { $0.name < $1.name }, to: &text)
    return text.text
  }
}
