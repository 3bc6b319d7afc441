import Primitives
import References
import SidecarCore

/// Answers requests, and renews the entries that they refer to.
extension RequestBatcher {
  /// Call this only after the use is counted: the caller's next request could otherwise be counted first. `now` is read
  /// from the clock when it is nil.
  func finish(
    _ work: EntryWork, _ result: EntryResult, remembering given: RenewedLease? = nil, at now: Int64? = nil
  ) {
    let now = now ?? context.clock.monotonicMilliseconds()
    var lease = given
    lease?.hasRefs = !work.refs.isEmpty
    lease?.lacksSize = work.lacksSize
    lease?.size = work.size
    lease?.hasOwnTTL = work.hasOwnTTL
    lease?.reporter = work.hook.reporter
    if lease != nil, !work.refs.isEmpty, mustTouchRefs(of: work, result) { touchRefs(of: work) }
    guard let completion = work.completion else {
      let uncovered = work.cache.finishHit(
        work.mark, result, remembering: lease, policyNumber: work.policyNumber, at: now)
      for waiter in uncovered {
        if hit(work.cache, work.key, completion: { waiter }) { waiter(.success(.coalesced)) }
      }
      return
    }
    if let lease { work.cache.remember(work.mark, lease, policyNumber: work.policyNumber, at: now) }
    completion(result)
  }

  /// A hit on an entry also renews the entries that it refers to. No caller waits for these renewals. If one fails, the
  /// eviction rules still keep the entry for as long as its referrer. An eviction that is under way is cancelled by its
  /// first acknowledgement (`AcknowledgementCommitter`).
  private func touchRefs(of work: EntryWork) {
    let wave = work.wave ?? RefsWave(work.key)
    for ref in wave.admit(work.refs + work.cache.policy.companions(of: work.key)) {
      let metrics = context.metrics
      submit([
        EntryWork(
          cache: work.cache, key: ref, mark: KeyMark(ref), request: .touch, policyNumber: work.cache.policyNumber,
          known: nil, hook: work.hook, completion: { result in metrics.countTouch(result) }, wave: wave)
      ])
    }
  }

  /// With `refs=keep`, only an entry that is new or lives again concerns those that it refers to: they may be about to
  /// be deleted.
  private func mustTouchRefs(of work: EntryWork, _ result: EntryResult) -> Bool {
    if work.cache.policy.refs != .keep { return true }
    return switch result {
    case .success(.registered), .success(.updated), .success(.revived): true
    case .success, .failure: false
    }
  }

  /// Nix remembers a narinfo and asks only for its archive, so a download counts as a use of the narinfo.
  func renewNarInfos(ofArchivesIn batch: [EntryWork]) async {
    let places = batch.indices.filter { place in
      guard batch[place].request.isRead, ReferenceRole(batch[place].key) == .blob(.nix) else { return false }
      return batch[place].cache.policy.reads(.nix)
    }
    guard !places.isEmpty else { return }
    let downloads = places.map { batch[$0] }
    do {
      for (download, list) in zip(downloads, try await context.store.referrers(of: downloads.map(\.entry))) {
        let prefixBytes = context.layout.referrers(of: download.entry).count
        var use = download
        use.refs = list.keys.map { Bytes($0.array[prefixBytes...]) }.filter { ReferenceRole($0) == .action(.nix) }
        touchRefs(of: use)
      }
    } catch {
      context.metrics.countTouch(.failure(error))
    }
  }

  /// Renews the entries that this one refers to, as a hit on it does.
  func renewRefs(_ refs: [Bytes], of key: Bytes, in cache: SidecarCache) {
    touchRefs(
      of: EntryWork(
        cache: cache, key: key, mark: KeyMark(key), request: .hit, policyNumber: cache.policyNumber, refs: refs))
  }
}
