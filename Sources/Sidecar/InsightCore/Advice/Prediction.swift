import SidecarCore
import SpaceRule

/// Turns replays into options. Where the real misses are known, a replay only says how they would change: it knows
/// neither the hits within the window nor the moments at which the real cache was trimmed.
struct Prediction {
  /// If more than this part of the evictions for size come within the window, a replay says too little.
  private static let blindShare: Int64 = 10

  private let replay: UseReplay
  private let limit: SizeLimit?
  private let pinned: EntryAmount
  private let hitCount: Int64
  /// How many times longer the observed time is than the measured one.
  private let observedShare: Double
  private let asItIs: UseReplay.Outcome
  /// In numbers of the sample.
  let presentMisses: Int64
  private let unavoidableMisses: Int64

  init(_ replay: UseReplay, of sample: UseSample, limit: SizeLimit?, pinned: EntryAmount) {
    let period = replay.period
    self.replay = replay
    self.limit = limit
    self.pinned = pinned
    hitCount = sample.hitCount
    observedShare = Double(period.until - sample.begunAt) / Double(max(1, period.until - period.measuredFrom))
    asItIs = replay.outcome(ttlMilliseconds: replay.policy.ttlMilliseconds, limit: limit, pinnedBytes: pinned.bytes)
    presentMisses = replay.trustsFirstHits ? replay.realMisses : asItIs.misses
    unavoidableMisses = replay.trustsFirstHits ? replay.unavoidableMisses : 0
  }

  var present: Advice.Option {
    option(asItIs, misses: presentMisses, ttlMilliseconds: replay.policy.ttlMilliseconds, limit: limit)
  }

  /// Whether an evicted entry was asked for again.
  var hasRegrets: Bool { presentMisses > unavoidableMisses }

  /// Whether the present limit evicts anything.
  var reachesLimit: Bool { asItIs.squeezes > 0 }

  func option(ttlMilliseconds: Int64) -> Advice.Option {
    if ttlMilliseconds == replay.policy.ttlMilliseconds { return present }
    let outcome = replay.outcome(ttlMilliseconds: ttlMilliseconds, limit: limit, pinnedBytes: pinned.bytes)
    let misses = max(unavoidableMisses, presentMisses + outcome.misses - asItIs.misses)
    return option(outcome, misses: misses, ttlMilliseconds: ttlMilliseconds, limit: limit)
  }

  var withoutLimit: Advice.Option { option(with: nil, outcome(with: nil)) }

  /// Nil if this limit would evict entries whose hits are not known.
  func option(limit other: SizeLimit) -> Advice.Option? {
    if other == limit { return present }
    let outcome = outcome(with: other)
    let isBlind = outcome.blindSqueezes * Self.blindShare > outcome.squeezes
    // Without regrets, more space certainly changes nothing.
    let mayChange = isSmaller(other) || hasRegrets
    return isBlind && mayChange ? nil : option(with: other, outcome)
  }

  private func outcome(with other: SizeLimit?) -> UseReplay.Outcome {
    replay.outcome(ttlMilliseconds: replay.policy.ttlMilliseconds, limit: other, pinnedBytes: pinned.bytes)
  }

  private func isSmaller(_ other: SizeLimit?) -> Bool { other?.highBytes ?? .max < limit?.highBytes ?? .max }

  /// More space turns no hit into a miss, and less space no miss into a hit.
  private func option(with other: SizeLimit?, _ outcome: UseReplay.Outcome) -> Advice.Option {
    var misses = outcome.misses
    if replay.trustsFirstHits {
      misses = isSmaller(other) ? presentMisses + outcome.misses - outcome.realMisses : outcome.realMisses
    }
    return option(outcome, misses: misses, ttlMilliseconds: replay.policy.ttlMilliseconds, limit: other)
  }

  private func option(_ outcome: UseReplay.Outcome, misses: Int64, ttlMilliseconds: Int64, limit: SizeLimit?)
    -> Advice.Option
  {
    let lostHits = Double((misses - presentMisses) * replay.weight) * observedShare
    return Advice.Option(
      ttlMilliseconds: ttlMilliseconds, limitBytes: limit?.highBytes, misses: misses * replay.weight,
      hits: max(0, Int64(nearest: Double(hitCount) - lostHits)),
      mean: whole(entries: outcome.meanEntries, bytes: outcome.meanBytes),
      peak: whole(entries: Double(outcome.peak.entries), bytes: Double(outcome.peak.bytes)))
  }

  /// What the cache holds if the sample holds this.
  private func whole(entries: Double, bytes: Double) -> EntryAmount {
    EntryAmount(
      entries: Int64(nearest: entries * Double(replay.weight) + Double(pinned.entries)),
      bytes: Int64(nearest: bytes * replay.byteWeight + Double(pinned.bytes)))
  }
}
