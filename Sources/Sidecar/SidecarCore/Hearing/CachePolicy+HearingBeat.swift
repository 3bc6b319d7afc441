extension CachePolicy {
  private static let minBeatMilliseconds: Int64 = 1_000

  private static let idleShare: Int64 = 64
  private static let maxLoneBeatMilliseconds: Int64 = 7_200_000

  /// How often an idle sidecar looks for what changes with the time alone, such as the beginning of a silence.
  package var housekeepingMilliseconds: Int64 {
    let shortest = min(silenceMilliseconds ?? .max, ttlMilliseconds, unclaimedAfterMilliseconds ?? .max)
    return min(CacheHearing.beatMilliseconds, max(Self.minBeatMilliseconds, shortest / Self.idleShare))
  }

  /// How often a sidecar that is alone records that it runs. After a crash, the time since then counts as a gap.
  package var loneBeatMilliseconds: Int64 {
    min(Self.maxLoneBeatMilliseconds, max(CacheHearing.beatMilliseconds, ttlMilliseconds / Self.idleShare))
  }

  /// How soon other sidecars must learn of reports received here. They use them to decide whether the cache is silent.
  package var hearingBeatMilliseconds: Int64 {
    let shortest = min(silenceMilliseconds ?? ttlMilliseconds, ttlMilliseconds)
    return min(CacheHearing.beatMilliseconds, max(Self.minBeatMilliseconds, shortest / 8))
  }
}
