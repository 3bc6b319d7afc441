extension CachePolicy {
  private static let minBeatMilliseconds: Int64 = 1_000

  /// How soon other sidecars must learn of reports received here. They use them to decide whether the cache is silent.
  package var hearingBeatMilliseconds: Int64 {
    let shortest = min(silenceMilliseconds ?? ttlMilliseconds, ttlMilliseconds)
    return min(CacheHearing.beatMilliseconds, max(Self.minBeatMilliseconds, shortest / 8))
  }
}
