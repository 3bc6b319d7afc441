import Primitives

extension CachePolicy {
  static func checkName(_ name: String) throws(CachePolicyError) {
    let isLegal = name.utf8.allSatisfy { byte in
      switch byte {
      case UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "a")...UInt8(ascii: "z"),
        UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
        true
      default: false
      }
    }
    guard isLegal, (1...maxNameBytes).contains(name.utf8.count), name != ".", name != ".." else {
      throw CachePolicyError(
        cache: name, field: "name",
        detail: "a cache's name has 1 to \(maxNameBytes) characters of A-Z a-z 0-9 . _ - and is not . or ..")
    }
  }

  static func duration(_ text: String, field: String, cache: String) throws(CachePolicyError) -> Int64 {
    guard let milliseconds = DurationText.milliseconds(text) else {
      throw CachePolicyError(
        cache: cache, field: field, detail: "\"\(text)\" is not a valid duration (examples: 250ms, 10s, 5m, 1h30m, 7d)")
    }
    return milliseconds
  }

  /// Checks a TTL from a policy or a request. Returns nil if it is in bounds, otherwise the problem.
  package static func problem(ofTTLMilliseconds ttl: Int64) -> String? {
    if ttl < minTTLMilliseconds { return "must be at least 1s" }
    if ttl > maxTTLMilliseconds { return "must be at most 3650d" }
    return nil
  }

  static func parseTTL(_ text: String?, cache: String) throws(CachePolicyError) -> Int64 {
    guard let text else { return defaultTTLMilliseconds }
    let ttl = try duration(text, field: "ttl", cache: cache)
    if let problem = problem(ofTTLMilliseconds: ttl) {
      throw CachePolicyError(cache: cache, field: "ttl", detail: "\(text) \(problem)")
    }
    return ttl
  }

  static func parseWindow(
    _ text: String?, ttlMilliseconds ttl: Int64, cache: String
  ) throws(CachePolicyError) -> Int64 {
    guard let text else { return min(defaultMaxWindowMilliseconds, ttl / 8) }
    let window = try duration(text, field: "window", cache: cache)
    guard window <= ttl / 2 else {
      throw CachePolicyError(
        cache: cache, field: "window",
        detail: "\(text) is more than half of the ttl \(DurationText.text(milliseconds: ttl)); "
          + "choose at most \(DurationText.text(milliseconds: ttl / 2))")
    }
    return window
  }

  static func parseJitter(_ text: String?, cache: String) throws(CachePolicyError) -> Int64 {
    guard let text else { return defaultJitterPercent }
    var digits = Substring(text)
    if digits.hasPrefix("0..") { digits = digits.dropFirst(3) }
    if digits.hasSuffix("%") { digits = digits.dropLast() }
    guard let percent = Int64(digits), (0...100).contains(percent) else {
      throw CachePolicyError(
        cache: cache, field: "jitter",
        detail: "\"\(text)\" is not a valid percentage; write a whole number from 0 to 100 (examples: 0, 25%, 0..25%)")
    }
    return percent
  }

  static func parseWord<Word: RawRepresentable<String>>(
    _ text: String?, or standard: Word, field: String, _ known: String, _ cache: String
  ) throws(CachePolicyError) -> Word {
    guard let text else { return standard }
    guard let word = Word(rawValue: text) else {
      throw CachePolicyError(cache: cache, field: field, detail: "\"\(text)\" is unknown; write \(known)")
    }
    return word
  }

  static func parseEmitRate(_ text: String?, cache: String) throws(CachePolicyError) -> Int64? {
    guard let text else { return nil }
    guard let rate = Int64(text.hasSuffix("/s") ? text.dropLast(2) : text[...]), (1...maxEmitRate).contains(rate) else {
      throw CachePolicyError(
        cache: cache, field: "emit-rate",
        detail: "\"\(text)\" is not a number of evictions per second from 1 to \(maxEmitRate)")
    }
    return rate
  }

  static func parseTime(_ text: String?, field: String, _ cache: String) throws(CachePolicyError) -> Int64? {
    guard let text else { return nil }
    let time = try duration(text, field: field, cache: cache)
    guard time <= maxTTLMilliseconds else {
      throw CachePolicyError(cache: cache, field: field, detail: "\(text): write 0s to 3650d")
    }
    return time
  }

  static func parsePeriod(_ text: String?, field: String, _ cache: String) throws(CachePolicyError) -> Int64? {
    guard let text else { return nil }
    let time = try duration(text, field: field, cache: cache)
    guard (minTTLMilliseconds...maxTTLMilliseconds).contains(time) else {
      throw CachePolicyError(cache: cache, field: field, detail: "\(text): write 1s to 3650d")
    }
    return time
  }

  static func parseSubscribers(_ text: String?, cache: String) throws(CachePolicyError) -> [String] {
    guard let text, !text.isEmpty else { return [] }
    var names: [String] = []
    for name in text.split(separator: "+", omittingEmptySubsequences: false) {
      guard (1...Limits.maxSubscriberNameBytes).contains(name.utf8.count), !names.contains(String(name)) else {
        throw CachePolicyError(
          cache: cache, field: "subscribers",
          detail: "\"\(text)\": write distinct names of 1 to \(Limits.maxSubscriberNameBytes) bytes, joined by +")
      }
      names.append(String(name))
    }
    return names
  }
}
