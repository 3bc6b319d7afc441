import InsightCore
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Joins the samples of use of several sidecars in one value of the store, so that all of them give the same advice. A
/// sidecar that is alone writes nothing.
final class SampleExchange: Sendable {
  private struct Written {
    /// On the monotonic clock.
    var at: Int64
    var newsCount: UInt64
  }

  /// The value in the store is behind by at most this part of the observed time, within these bounds.
  private static let lagShare: Int64 = 64
  private static let pauseMilliseconds: ClosedRange<Int64> = 1_000...3_600_000
  /// Each write stays in the store's history until a compaction, so a large sample is written seldom.
  private static let millisecondsPerUse: Int64 = 5

  private let context: SidecarContext
  private let written = Mutex<[String: Written]>([:])

  init(context: SidecarContext) { self.context = context }

  /// Adds this sidecar's uses to the store's, if it has news and the pause is over.
  func writeIfDue(_ cache: SidecarCache) async throws(SidecarStoreError) {
    let now = context.clock.monotonicMilliseconds()
    let coalesced = cache.unrecordedHitCount
    let (newsCount, observed, useCount) = cache.insight.update { book, moment in
      book.advance(to: moment, coalescedHits: coalesced)
      return (book.newsCount, moment.wall - book.record.sample.begunAt, book.record.sample.useCount)
    }
    let lag: Int64 = max(observed / Self.lagShare, Int64(useCount) * Self.millisecondsPerUse)
    let pause = min(max(lag, Self.pauseMilliseconds.lowerBound), Self.pauseMilliseconds.upperBound)
    let isDue = written.withLock { written in
      let last = written[cache.name] ?? Written(at: now - pause, newsCount: 0)
      guard newsCount != last.newsCount, now - last.at >= pause else { return false }
      written[cache.name] = Written(at: now, newsCount: last.newsCount)
      return true
    }
    guard isDue else { return }
    // If another sidecar writes at the same time, the next try comes after a pause.
    if try await write(cache) { written.withLock { $0[cache.name]?.newsCount = newsCount } }
  }

  /// The sample of all sidecars; nil if none has written one.
  func read(_ cache: SidecarCache) async throws(SidecarStoreError) -> (sample: UseSample, revision: Int64)? {
    let key = context.layout.useSample(of: cache.name)
    guard let record = try await context.store.get([key])[0] else { return nil }
    do throws(DecodingFailure) {
      return (try UseSample(decoding: record.value), record.modRevision)
    } catch {
      throw .refused("the key \(key) in the store cannot be read: \(error)")
    }
  }

  private func write(_ cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    let stored = try await read(cache)
    let joined = cache.insight.update { book, now in book.join(stored?.sample, at: now) }
    guard joined != stored?.sample else { return true }
    let key = context.layout.useSample(of: cache.name)
    var put = Transition(
      comparisons: [.isAt(key, revision: stored?.revision ?? 0)], operations: [.put(PutRequest(key, joined.encoded()))])
    put.needsRoom = true
    return try await context.store.commit([put])[0].revision != nil
  }
}
