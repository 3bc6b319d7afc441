import AttachmentCore
import CacheSidecar
import Primitives
import SidecarCore

/// Coalesces hits with the same table as a member does, and sends the other reports in batches.
extension AttachedSidecar {
  /// One report that has to reach the member.
  struct Report: Sendable {
    var key: Bytes
    var request: EntryRequest
    /// Nil for a hit, whose callers wait in the cache.
    var completion: EntryCompletion?
  }

  struct OpenBatch: Sendable {
    var message: Uplink.Batch
    var cache: SidecarCache
    var hook: HookKind
    var completions: [EntryCompletion?] = []
    var sentAtMilliseconds: Int64 = 0
  }

  /// What a request takes in a message, apart from its key.
  private static let requestBytes = 32
  private static let maxCoalescedKeys = 4_096

  /// Returns true when the hit was coalesced; `completion` is then not called. Otherwise `completion` gets the outcome,
  /// on any thread.
  package func hit(_ cache: SidecarCache, _ key: Bytes, hook: HookKind = .http, completion: () -> EntryCompletion)
    -> Bool
  {
    switch cache.admitHit(KeyMark(key), sizeBytes: nil, at: clock.monotonicMilliseconds(), completion: completion) {
    case .coalesced:
      if cache.isRankedByMember { noteCoalesced([key], in: cache) }
      return true
    case .joined: return false
    case .mustRenew:
      send([Report(key: key, request: .hit)], of: cache, hook: hook)
      return false
    }
  }

  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind
  ) async -> [EntryResult] {
    await withCheckedContinuation { continuation in
      perform(requests, in: cache, hook: hook) { continuation.resume(returning: $0) }
    }
  }

  /// If all requests were coalesced, `completion` is called before this returns.
  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind,
    completion: @escaping @Sendable ([EntryResult]) -> Void
  ) {
    let collector = EntryCollector(count: requests.count) { [metrics] results in
      metrics.count(results, cache: cache.name, hook: hook)
      completion(results)
    }
    let now = clock.monotonicMilliseconds()
    var reports: [Report] = []
    var coalescedCount = 0
    let isRankedByMember = cache.isRankedByMember
    var coalescedKeys: [Bytes] = []
    for (place, (key, request)) in requests.enumerated() {
      let tellsSize = if case .read = request { true } else { false }
      let size: Int64? = request.sizeBytes
      guard tellsSize || request == .hit else {
        reports.append(Report(key: key, request: request) { collector.set(place, $0) })
        continue
      }
      switch cache.admitHit(KeyMark(key), sizeBytes: size, at: now, completion: { { collector.set(place, $0) } }) {
      case .coalesced:
        coalescedCount += 1
        if isRankedByMember { coalescedKeys.append(key) }
      case .joined: break
      case .mustRenew: reports.append(Report(key: key, request: request))
      }
    }
    if hook == .batch {
      // Their sender has gathered them already, and an upload on another machine may exceed a limit at any moment.
      pass(coalescedKeys, of: cache, hook: hook)
    } else if isRankedByMember {
      noteCoalesced(coalescedKeys, in: cache)
    }
    send(reports, of: cache, hook: hook)
    collector.setCoalesced(coalescedCount)
  }

  /// A report that goes to the member in another way counts too. It may exceed a limit, so the earlier hits go first.
  package func noteUse(of cache: String) {
    state.withLock { $0.seen[cache, default: Seen()].hasUses = true }
    if let cache = caches[cache] { passCoalescedHits(of: cache) }
  }

  private func noteCoalesced(_ keys: [Bytes], in cache: SidecarCache) {
    let count = state.withLock { state in
      state.coalescedKeys[cache.name, default: []].formUnion(keys)
      return state.coalescedKeys[cache.name]?.count ?? 0
    }
    if count >= Self.maxCoalescedKeys { passCoalescedHits(of: cache) }
  }

  func passCoalescedHits(of cache: SidecarCache) {
    let keys = state.withLock { $0.coalescedKeys.removeValue(forKey: cache.name) ?? [] }
    pass(keys.sorted(), of: cache, hook: .attached)
  }

  /// Tells the member of hits whose answers do not wait for it. A failure costs only their rank, and the link logs it.
  private func pass(_ coalescedKeys: [Bytes], of cache: SidecarCache, hook: HookKind) {
    if coalescedKeys.isEmpty { return }
    // The member counts these itself, so the next beat leaves them out.
    state.withLock { $0.seen[cache.name, default: Seen()].coalescedCount += UInt64(coalescedKeys.count) }
    send(coalescedKeys.map { Report(key: $0, request: .renew) { _ in } }, of: cache, hook: hook)
  }

  private func send(_ reports: [Report], of cache: SidecarCache, hook: HookKind) {
    var rest = reports[...]
    while !rest.isEmpty {
      var batch = OpenBatch(
        message: Uplink.Batch(number: 0, cache: cache.name, hook: hook.rawValue), cache: cache, hook: hook)
      var bytes = 0
      while bytes < AttachmentProtocol.maxMessageBytes, let report = rest.popFirst() {
        batch.message.keys.append(report.key)
        batch.message.requests.append(report.request)
        batch.completions.append(report.completion)
        bytes += report.key.count + Self.requestBytes
      }
      if let reason = enqueue(batch) { fail(batch, reason) }
    }
  }

  /// Returns why the batch cannot be sent, or nil.
  private func enqueue(_ given: OpenBatch) -> String? {
    state.withLock { state in
      state.seen[given.cache.name, default: Seen()].hasUses = true
      if case .down(let reason) = state.link { return reason }
      state.lastBatch += 1
      var batch = given
      batch.message.number = state.lastBatch
      batch.sentAtMilliseconds = clock.monotonicMilliseconds()
      state.unanswered[state.lastBatch] = batch
      if case .up(let send) = state.link { send(.perform(batch.message)) }
      return nil
    }
  }

  func fail(_ batch: OpenBatch, _ reason: String) {
    finish(batch, batch.message.keys.map { _ in .unavailable(reason) })
  }

  func finish(_ number: UInt64, _ outcomes: [Downlink.Outcome]) {
    guard let batch = state.withLock({ $0.unanswered.removeValue(forKey: number) }) else { return }
    guard outcomes.count == batch.message.keys.count else { return fail(batch, "the member's answer is incomplete") }
    finish(batch, outcomes)
  }

  private func finish(_ batch: OpenBatch, _ outcomes: [Downlink.Outcome]) {
    let cache = batch.cache
    let revision = nextRevision()
    let now = clock.monotonicMilliseconds()
    for (place, outcome) in outcomes.enumerated() {
      let key = batch.message.keys[place]
      var lease = outcome.lease(revision: revision, issuedAt: batch.sentAtMilliseconds)
      lease?.size = cache.toldSize(of: key, after: batch.message.requests[place], at: now)
      if let completion = batch.completions[place] {
        if let lease { cache.remember(KeyMark(key), lease, policyNumber: cache.policyNumber, at: now) }
        completion(outcome.result)
        continue
      }
      let uncovered = cache.finishHit(
        KeyMark(key), outcome.result, remembering: lease, policyNumber: cache.policyNumber, at: now)
      for waiter in uncovered where hit(cache, key, hook: batch.hook, completion: { waiter }) {
        waiter(.success(.coalesced))
      }
    }
  }
}

extension SidecarCache {
  /// Without a root here, the member chooses what goes for space. It needs the hits within their window too.
  fileprivate var isRankedByMember: Bool { hasLimitOnSpace && janitor == nil }

  /// The member knows at least this size. A larger download has to reach it, and so has the first one after an upload without a size.
  fileprivate func toldSize(of key: Bytes, after request: EntryRequest, at now: Int64) -> CompactSize {
    if let sizeBytes = request.sizeBytes { return CompactSize(sizeBytes) }
    let earlier: CompactSize? = request.upload == nil ? cover(of: KeyMark(key), at: now)?.size : nil
    return earlier ?? CompactSize()
  }
}

extension Downlink.Outcome {
  fileprivate var result: EntryResult {
    switch self {
    case .done(let outcome, _): .success(outcome)
    case .unavailable(let why): .failure(.unavailable(why))
    case .refused(let why): .failure(.refused(why))
    case .spaceExceeded: .failure(.spaceExceeded)
    }
  }

  /// Only the time and the revision mean something, because the member keeps the real lease.
  fileprivate func lease(revision: Int64, issuedAt: Int64) -> RenewedLease? {
    guard case .done(_, let cover?) = self else { return nil }
    var lease = RenewedLease(
      lease: 0, generation: 0, markerRevision: revision, issuedAtMilliseconds: issuedAt,
      windowMilliseconds: cover.milliseconds)
    lease.lacksSize = cover.lacksSize
    return lease
  }
}
