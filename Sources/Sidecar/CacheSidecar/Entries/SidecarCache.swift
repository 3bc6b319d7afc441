import HostSupport
import Primitives
import SidecarCore
import Synchronization

package typealias EntryResult = Result<EntryOutcome, SidecarStoreError>
package typealias EntryCompletion = @Sendable (EntryResult) -> Void

/// One configured cache in memory: its rules, the leases that were renewed recently, and the callers that wait for a
/// renewal.
///
/// Hits come from any thread. A coalesced hit costs one short lock on one shard, and does not switch threads.
package final class SidecarCache: Sendable {
  package let name: String
  package let insight: CacheInsight
  package let clock: SidecarClock
  /// Rung when an action waits to be read.
  let unreadActions = Bell()
  package let earlyEnds = Mutex(EarlyEnds())
  let limitNews = Mutex(LimitNews())
  let firstList = Mutex(FirstList.Memory.none)
  /// Only the sidecar that keeps a limit knows its trouble.
  package let limitTrouble = Mutex(LimitTrouble())
  /// Whether a key that begins with `./` has been seen, and when to search the store for one next.
  let hasDottedKeys = Atomic(false)
  let nextDotSearchMilliseconds = Atomic(Int64.min)
  private let configuredPolicy: Mutex<CachePolicy>
  private let janitorLink = Mutex<JanitorLink?>(nil)
  private let heard = Mutex(HeardTime())
  private let currentRules: Mutex<CacheRules>
  private let otherUnrecordedHits = Atomic<UInt64>(0)
  private let isWritingHits: Atomic<Bool> = Atomic(false)
  private let hasBeenDropped: Atomic<Bool> = Atomic(false)
  private let policyCount = Atomic<Int>(0)
  /// The number and the count of `share`, for each request without a lock; 0 without a share.
  private let packedShare: Atomic<UInt64>
  private let shards: [Shard]
  /// Is told each key whose hits are no longer covered, and nil for all keys. Set once a sidecar has attached.
  private let revocations = AtomicLazyReference<Revocations>()

  private final class Revocations: Sendable {
    let tell: @Sendable (Bytes?) -> Void

    init(_ tell: @escaping @Sendable (Bytes?) -> Void) { self.tell = tell }
  }

  private static let shardCount = 16
  /// How many keys ahead a loop calls `prefetch`. Handling so many takes about as long as a load from memory.
  static let prefetchDistance = 4

  /// Says what happens with a hit.
  package enum Admission {
    case coalesced
    /// The completion waits for the renewal that is under way.
    case joined
    /// The caller must bring the hit to the batcher, which calls `finishHit`.
    case mustRenew(RenewedLease?)
  }

  private struct Waiter {
    var hitAtMilliseconds: Int64
    var completion: EntryCompletion
  }

  /// The callers that wait for one renewal. Nearly always, there is one.
  private struct Waiters {
    var first: Waiter
    var others: [Waiter] = []
  }

  private final class Shard: Sendable {
    struct State {
      var coalescer: HitCoalescer
      /// Indexed by the numbers that the coalescer gives to renewals. An element is nil only while its number is free.
      var waiters: [Waiters?] = []
      var coalescedCount: UInt64 = 0
      var unwritten: UnwrittenHits = UnwrittenHits()
    }
    let state: Mutex<State>

    init(memoryMilliseconds: Int64, now: Int64) {
      state = Mutex(State(coalescer: HitCoalescer(memoryMilliseconds: memoryMilliseconds, now: now)))
    }
  }

  package init(policy: CachePolicy, clock: SidecarClock) {
    name = policy.name
    self.clock = clock
    insight = CacheInsight(policy, clock: clock)
    configuredPolicy = Mutex(policy)
    currentRules = Mutex(CacheRules(policy: policy))
    packedShare = Atomic(Self.packed(policy.share))
    let now = clock.monotonicMilliseconds()
    shards = (0..<Self.shardCount).map { _ in Shard(memoryMilliseconds: policy.memoryMilliseconds, now: now) }
  }

  /// The configuration no longer has it.
  var isDropped: Bool {
    get { hasBeenDropped.load(ordering: .acquiring) }
    set { hasBeenDropped.store(newValue, ordering: .releasing) }
  }

  /// The policy in this sidecar's configuration. Settings changed through the API override it.
  package var startPolicy: CachePolicy {
    get { configuredPolicy.withLock { $0 } }
    set { configuredPolicy.withLock { $0 = newValue } }
  }

  /// The part of the cache's keys that this sidecar takes care of; nil: all of them.
  package var share: KeyShare? {
    let packed = packedShare.load(ordering: .relaxed)
    return packed == 0
      ? nil : KeyShare(UInt32(truncatingIfNeeded: packed >> 32), of: UInt32(truncatingIfNeeded: packed))
  }

  private static func packed(_ share: KeyShare?) -> UInt64 {
    share.map { UInt64($0.number) << 32 | UInt64($0.count) } ?? 0
  }

  /// Nil unless the cache's janitor runs in this process.
  package var janitor: JanitorLink? {
    get { janitorLink.withLock { $0 } }
    set { janitorLink.withLock { $0 = newValue } }
  }

  var usage: DiskUsage { janitor?.usage.withLock { $0 } ?? DiskUsage() }
  package var rules: CacheRules { currentRules.withLock { $0 } }
  package var policy: CachePolicy { currentRules.withLock { $0.policy } }
  package var hasLimitOnSpace: Bool { currentRules.withLock { $0.policy.hasLimitOnSpace } }
  /// Counts the policies that have been in force. A lease is remembered only if this number is still the one from
  /// before the entry was read. Otherwise hits on a hot key would go on renewing by an old policy.
  package var policyNumber: Int { policyCount.load(ordering: .acquiring) }
  func aging(at now: StoreMoment) -> Aging { Aging(policy, heard.withLock { $0 }, at: now) }

  /// A gap that has ended moves the deadlines of entries.
  func take(_ new: HeardTime) {
    let hasMoved = heard.withLock { heard in
      defer { heard = new }
      return heard.history.gaps != new.history.gaps
    }
    if hasMoved { insight.update { book, _ in book.noteMovedDeadlines() } }
  }

  /// Takes rules from the store, and ignores those that are older than the current ones. Returns whether the policy has
  /// changed.
  @discardableResult
  package func take(_ rules: CacheRules) -> Bool {
    let former = currentRules.withLock { current -> CachePolicy? in
      guard rules.revision >= current.revision else { return nil }
      defer { current = rules }
      packedShare.store(Self.packed(rules.policy.share), ordering: .relaxed)
      insight.update { $0.take(rules, at: $1) }
      return current.policy
    }
    guard let former, former != rules.policy else { return false }
    clock.gate?.wake()
    janitor?.wakeup.signal()
    // The next hit on each entry looks it up, and grants a new lease if the policy requires it. A new limit on space needs the
    // remembered hits for its order.
    if !former.differsOnlyInSize(from: rules.policy) { forgetAll() }
    return true
  }

  /// Forgets all leases, so that the next hit on each key looks it up. Renewals that are under way are not remembered
  /// either.
  package func forgetAll() {
    policyCount.add(1, ordering: .releasing)
    let memoryMilliseconds = policy.memoryMilliseconds
    for shard in shards { shard.state.withLock { $0.coalescer.forgetAll(memoryMilliseconds: memoryMilliseconds) } }
    revocations.load()?.tell(nil)
  }

  /// Only the first call has an effect.
  package func onRevocation(_ tell: @escaping @Sendable (Bytes?) -> Void) {
    _ = revocations.storeIfNil(Revocations(tell))
  }

  package func cover(of key: KeyMark, at now: Int64) -> RenewedLease? {
    shard(key).state.withLock { $0.coalescer.cover(of: key, at: now) }
  }

  package func entry(_ key: Bytes) -> EntryName { EntryName(cache: name, key: key) }

  private func shard(_ key: KeyMark) -> Shard { shards[key.shard(of: Self.shardCount)] }

  /// Begins to load what is known of this key. A loop calls it `prefetchDistance` keys ahead.
  func prefetch(_ key: KeyMark) { shard(key).state.withLock { $0.coalescer.prefetch(key) } }

  package func admitHit(
    _ key: KeyMark, sizeBytes: Int64?, at now: Int64, completion: () -> EntryCompletion
  ) -> Admission {
    shard(key).state.withLock { state in
      switch state.coalescer.hit(key, sizeBytes: sizeBytes, at: now) {
      case .coalesced:
        state.coalescedCount += 1
        return .coalesced
      case .join(let number):
        state.waiters[number]?.others.append(Waiter(hitAtMilliseconds: now, completion: completion()))
        return .joined
      case .renew(let known, let number):
        if number == state.waiters.count { state.waiters.append(nil) }
        state.waiters[number] = Waiters(first: Waiter(hitAtMilliseconds: now, completion: completion()))
        return .mustRenew(known)
      }
    }
  }

  /// Ends the renewal of this key and passes the result to the waiting callers. A hit that came too long after the
  /// renewal was issued is not covered by it: the completions of such hits are returned, and the caller treats them as
  /// new hits.
  package func finishHit(
    _ key: KeyMark, _ result: EntryResult, remembering lease: RenewedLease?, policyNumber number: Int, at now: Int64
  ) -> [EntryCompletion] {
    let waiters = shard(key).state.withLock { state in
      if let lease, number == policyNumber { state.coalescer.remember(key, lease, at: now) }
      return state.coalescer.finish(key).flatMap { state.waiters[$0].take() }
    }
    guard let waiters else { return [] }
    func isCovered(_ waiter: Waiter) -> Bool { lease?.covers(hitAtMilliseconds: waiter.hitAtMilliseconds) ?? true }
    // Before the answers: a caller's next request may ask for the count.
    if lease != nil, !waiters.others.isEmpty { countUnrecordedHits(UInt64(waiters.others.count(where: isCovered))) }
    var uncovered: [EntryCompletion] = []
    func answer(_ waiter: Waiter) {
      if isCovered(waiter) { waiter.completion(result) } else { uncovered.append(waiter.completion) }
    }
    answer(waiters.first)
    for waiter in waiters.others { answer(waiter) }
    return uncovered
  }

  package func remember(_ key: KeyMark, _ lease: RenewedLease, policyNumber number: Int, at now: Int64) {
    shard(key).state.withLock { state in
      if number == policyNumber { state.coalescer.remember(key, lease, at: now) }
    }
  }

  package func forget(_ key: Bytes, revision: Int64, at now: Int64) {
    revoke(key, at: now) { $0.forget($1, revision: revision, at: now) }
  }

  func drop(_ key: Bytes, revision: Int64, at now: Int64) {
    revoke(key, at: now) { $0.drop($1, revision: revision, at: now) }
  }

  private func revoke(_ key: Bytes, at now: Int64, _ change: (inout HitCoalescer, KeyMark) -> Void) {
    let mark = KeyMark(key)
    let wasCovered = shard(mark).state.withLock { state in
      defer { change(&state.coalescer, mark) }
      return revocations.load() != nil && state.coalescer.cover(of: mark, at: now) != nil
    }
    if wasCovered { revocations.load()?.tell(key) }
  }

  // MARK: Hits that are written behind

  /// `HitWriter` sets it.
  var writesHits: Bool {
    get { isWritingHits.load(ordering: .relaxed) }
    set { isWritingHits.store(newValue, ordering: .relaxed) }
  }

  var hasUnwrittenHits: Bool { shards.contains { shard in shard.state.withLock { !$0.unwritten.isEmpty } } }

  func noteUnwrittenHit(_ key: Bytes, _ mark: KeyMark) {
    if writesHits { shard(mark).state.withLock { $0.unwritten.note(key, mark) } }
  }

  func takeUnwrittenHits(all: Bool) -> [Bytes] {
    let now: Int64 = clock.monotonicMilliseconds()
    let window: Int64 = policy.windowMilliseconds
    return shards.flatMap { shard in
      shard.state.withLock { state in
        let pause: Duration = all ? .zero : state.coalescer.writePause(windowMilliseconds: window, at: now)
        return state.unwritten.take(afterPauseOf: pause, at: now)
      }
    }
  }

  func noteWrittenHit(_ key: Bytes, on lease: LeaseID, at time: Int64) {
    let mark: KeyMark = KeyMark(key)
    shard(mark).state.withLock { $0.coalescer.noteWrittenHit(mark, on: lease, issuedAt: time) }
  }

  // MARK: What else is remembered

  /// See `HitCoalescer.doubtSize`.
  func doubtSize(of key: KeyMark) { shard(key).state.withLock { $0.coalescer.doubtSize(of: key) } }

  func endDoubt(ofSizeOf key: KeyMark) -> Bool { shard(key).state.withLock { $0.coalescer.endDoubt(ofSizeOf: key) } }

  /// See `HitCoalescer.noteVictims`.
  func noteVictims(usedAt time: Int64) {
    for shard in shards { shard.state.withLock { $0.coalescer.noteVictims(usedAt: time) } }
  }

  /// See `HitCoalescer.endCovers`.
  func endCovers(at now: Int64) {
    for shard in shards { shard.state.withLock { $0.coalescer.endCovers(at: now) } }
  }

  /// Frees the memory of old renewals, also in a cache that is not hit.
  package func forgetOld(at now: Int64) {
    for shard in shards { shard.state.withLock { $0.coalescer.forgetOld(at: now) } }
  }

  /// See `HitCoalescer.emptyAtMilliseconds`.
  var emptyAtMilliseconds: Int64? {
    shards.compactMap { $0.state.withLock { $0.coalescer.emptyAtMilliseconds } }.max()
  }

  func isFresh(_ key: KeyMark, markerRevision: Int64, at now: Int64) -> Bool {
    shard(key).state.withLock { $0.coalescer.isFresh(key, markerRevision: markerRevision, at: now) }
  }

  /// The time since the last use of an entry whose record is dated. Hits that this sidecar has coalesced lately count, too.
  func idleMilliseconds(of record: EntryRecord, _ key: Bytes, _ aging: Aging, at now: Int64) -> Int64 {
    let written = aging.idleMilliseconds(of: record)
    guard written <= 2 * aging.policy.memoryMilliseconds else { return written }
    return lastHit(of: key).map { min(written, max(0, now - $0)) } ?? written
  }

  /// The last hit that this sidecar has coalesced lately, on the monotonic clock.
  func lastHit(of key: Bytes) -> Int64? {
    guard hasDottedKeys.load(ordering: .relaxed), let twin = KeyEncoding.twin(of: key) else { return ownHit(of: key) }
    return [key, twin].compactMap(ownHit).max()
  }

  private func ownHit(of key: Bytes) -> Int64? {
    let mark = KeyMark(key)
    return shard(mark).state.withLock { $0.coalescer.lastHit(mark) }
  }

  /// The last coalesced hit of each key.
  package var coalescedHits: [CoalescedHits.Hit] {
    let now = clock.monotonicMilliseconds()
    return shards.flatMap { $0.state.withLock { $0.coalescer.hits(at: now) } }
  }

  /// The number of hits that were coalesced since the start, over all hooks.
  package var coalescedCount: UInt64 {
    shards.reduce(0) { $0 + $1.state.withLock { $0.coalescedCount } }
  }

  /// Counts hits that renew nothing and that no shard has coalesced: they have waited for another hit's renewal, or
  /// were looked up first.
  func countUnrecordedHits(_ count: UInt64) { otherUnrecordedHits.wrappingAdd(count, ordering: .relaxed) }

  /// The number of hits since the start that `insight` was not told of one by one.
  package var unrecordedHitCount: UInt64 { coalescedCount &+ otherUnrecordedHits.load(ordering: .relaxed) }

  /// The number of keys in memory.
  package var knownCount: Int {
    shards.reduce(0) { $0 + $1.state.withLock { $0.coalescer.knownCount } }
  }
}

extension SidecarCache {
  /// The configured values that are not in force, because `leasehold set` has given others.
  package var hiddenSettings: [String: String] {
    let rules = rules
    let inForce = rules.policy.settings
    let hidden = startPolicy.settings.filter { configured in
      rules.overrides[configured.key] != nil && !inForce.contains { $0 == configured }
    }
    return Dictionary(hidden.map { ($0.key, $0.value) }) { first, _ in first }
  }
}
