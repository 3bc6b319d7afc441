import Primitives
import SidecarCore
import Synchronization

/// Handles many requests to one cache, with one answer.
extension RequestBatcher {
  /// `completion` gets the results in the order of the requests. If all of them were coalesced, it is called on this
  /// thread, before `perform` returns.
  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, by hook: HookKind,
    completion: @escaping @Sendable ([EntryResult]) -> Void
  ) {
    context.clock.gate?.wake()
    let collector = EntryCollector(count: requests.count, completion: completion)
    let now = context.clock.monotonicMilliseconds()
    var works: [EntryWork] = []
    var full: [[EntryWork]] = []
    var coalescedCount = 0
    let marks = requests.map { KeyMark($0.key) }
    func hit(_ index: Int, _ key: Bytes, sizeBytes: Int64?) {
      let isCoalesced = admit(key, marks[index], sizeBytes: sizeBytes, to: cache, by: hook, at: now, into: &works) {
        { collector.set(index, $0) }
      }
      if isCoalesced { coalescedCount += 1 }
    }
    for (index, (key, request)) in requests.enumerated() {
      if index + SidecarCache.prefetchDistance < marks.count {
        cache.prefetch(marks[index + SidecarCache.prefetchDistance])
      }
      if works.count == Self.maxBatch {
        full.append(works)
        works = []
        works.reserveCapacity(min(Self.maxBatch, requests.count - index))
      }
      switch request {
      case .hit: hit(index, key, sizeBytes: nil)
      case .read(let size): hit(index, key, sizeBytes: size)
      case .register, .touch, .renew, .evict:
        works.append(
          EntryWork(
            cache: cache, key: key, mark: marks[index], request: request, policyNumber: cache.policyNumber, known: nil,
            hook: hook
          ) {
            collector.set(index, $0)
          })
      }
    }
    submit(full + [works])
    collector.setCoalesced(coalescedCount)
  }

  package func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, by hook: HookKind
  ) async -> [EntryResult] {
    await withCheckedContinuation { continuation in
      perform(requests, in: cache, by: hook) { continuation.resume(returning: $0) }
    }
  }

  func evict(_ key: Bytes, from cache: SidecarCache, for cause: EvictionCause) async -> EntryResult {
    context.clock.gate?.wake()
    return await withCheckedContinuation { continuation in
      var work = EntryWork(
        cache: cache, key: key, mark: KeyMark(key), request: .evict, policyNumber: cache.policyNumber)
      work.cause = cause
      work.completion = { continuation.resume(returning: $0) }
      submit([work])
    }
  }
}

/// Collects the results of one batch.
package final class EntryCollector: Sendable {
  private struct State {
    var results: [EntryResult]
    /// The number of missing results, plus one for `setCoalesced`.
    var missing: Int
  }

  private let state: Mutex<State>
  private let completion: @Sendable ([EntryResult]) -> Void

  package init(count: Int, completion: @escaping @Sendable ([EntryResult]) -> Void) {
    state = Mutex(State(results: Array(repeating: .success(.coalesced), count: count), missing: count + 1))
    self.completion = completion
  }

  package func set(_ index: Int, _ result: EntryResult) {
    let results = state.withLock { state -> [EntryResult]? in
      state.results[index] = result
      state.missing -= 1
      return state.missing == 0 ? state.results : nil
    }
    if let results { completion(results) }
  }

  /// Counts the coalesced requests all at once: their results have this value from the start. Called once, after all
  /// others are submitted.
  package func setCoalesced(_ count: Int) {
    let results = state.withLock { state -> [EntryResult]? in
      state.missing -= count + 1
      return state.missing == 0 ? state.results : nil
    }
    if let results { completion(results) }
  }
}
