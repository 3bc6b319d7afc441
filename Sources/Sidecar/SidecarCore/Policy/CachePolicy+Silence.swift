import Primitives

/// The settings `silence` and `max-silence`. By default, a holiday does not empty a cache, but an abandoned cache empties in
/// the end.
extension CachePolicy {
  static let defaultSilenceMilliseconds: Int64 = 86_400_000
  static let defaultMaxSilenceMilliseconds: Int64 = 30 * 86_400_000

  /// Entries that are meant to go within a day need no pause over a holiday.
  static func parseSilence(
    _ text: String?, longestTTLMilliseconds ttl: Int64, cache: String
  ) throws(CachePolicyError) -> Int64? {
    switch text {
    case nil: ttl > defaultSilenceMilliseconds ? defaultSilenceMilliseconds : nil
    case "off": nil
    default: try parsePeriod(text, field: "silence", cache)
    }
  }

  /// The default limits only the default pause. A `silence` that the user has set lasts until the next report.
  static func parseMaxSilence(
    _ text: String?, hasDefaultSilence: Bool, cache: String
  ) throws(CachePolicyError) -> Int64? {
    switch text {
    case nil: hasDefaultSilence ? defaultMaxSilenceMilliseconds : nil
    case "no limit": nil
    default: try parsePeriod(text, field: "max-silence", cache)
    }
  }

  /// Whether a time without reports can empty the cache. A default pause that only a rule's longer TTL has brought begins
  /// too late for the other entries.
  package var warnsWhenQuiet: Bool {
    let isDefault = given["silence"] == nil
    return silenceMilliseconds == nil || (isDefault && ttlMilliseconds <= Self.defaultSilenceMilliseconds)
  }

  /// The setting that would keep a cache with this TTL while it is quiet.
  package static func advisedSilence(forTTLMilliseconds ttl: Int64) -> String {
    let time = max(minTTLMilliseconds, min(defaultSilenceMilliseconds, ttl / 2))
    return "silence=" + DurationText.text(milliseconds: time)
  }
}
