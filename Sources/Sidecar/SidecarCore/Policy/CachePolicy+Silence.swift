import Primitives

/// The settings `silence` and `max-silence`. By default, a holiday does not empty a cache, but an abandoned cache empties in
/// the end.
extension CachePolicy {
  static let defaultSilenceMilliseconds: Int64 = 86_400_000
  static let defaultMaxSilenceMilliseconds: Int64 = 30 * 86_400_000

  /// A pause that begins after a day would come too late for leases that end within a day.
  static func parseSilence(
    _ text: String?, longestLeaseMilliseconds lease: Int64, cache: String
  ) throws(CachePolicyError) -> Int64? {
    switch text {
    case nil: lease > defaultSilenceMilliseconds ? defaultSilenceMilliseconds : nil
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

  /// Whether a time without reports can empty the cache. A default pause that only the jitter or a rule's longer TTL has
  /// brought begins too late for the other entries.
  package var warnsWhenQuiet: Bool {
    let isDefault = given["silence"] == nil
    let shortestLease: Int64 = ttlMilliseconds + windowMilliseconds + lateMilliseconds
    return silenceMilliseconds == nil || (isDefault && shortestLease <= Self.defaultSilenceMilliseconds)
  }

  /// The settings with the default pause, whatever their TTLs are, unless they choose a `silence`.
  package static func withDefaultPause(_ settings: [Setting]) -> [Setting] {
    let names: Set<String> = Set(settings.map { $0.key })
    guard !names.contains("silence") else { return settings }
    let pause: [Setting] = [
      ("silence", DurationText.text(milliseconds: defaultSilenceMilliseconds)),
      ("max-silence", DurationText.text(milliseconds: defaultMaxSilenceMilliseconds)),
    ]
    return settings + pause.filter { !names.contains($0.key) }
  }

  /// The setting that would keep a cache with this TTL while it is quiet.
  package static func advisedSilence(forTTLMilliseconds ttl: Int64) -> String {
    let time = max(minTTLMilliseconds, min(defaultSilenceMilliseconds, ttl / 2))
    return "silence=" + DurationText.text(milliseconds: time)
  }
}
