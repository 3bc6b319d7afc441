import Primitives
import TextFormats

/// A policy as JSON: the format of the API, and of the config file's YAML after conversion.
///
///     {"ttl":"7d","window":"1h","rules":[{"prefix":"tmp/","ttl":"1h"}],"size":{"high":"80GiB"},"subscribers":["a"]}
extension CachePolicy {
  package func encode(into writer: inout JSONWriter) {
    writer.member("ttl", DurationText.text(milliseconds: ttlMilliseconds))
    writer.member("window", DurationText.text(milliseconds: windowMilliseconds))
    writer.member("jitter", "0..\(jitterPercent)%")
    writer.member("register", registration.rawValue)
    if share == nil { writer.member("refs", refs.rawValue) }
    writer.array("rules") { writer in
      for rule in rules {
        writer.object { writer in
          writer.member("prefix", PrefixRule.encoded(rule.prefix))
          if let ttl = rule.ttlMilliseconds { writer.member("ttl", DurationText.text(milliseconds: ttl)) }
          if rule.isPinned { writer.member("pin", true) }
        }
      }
    }
    let size = sizeParts
    if !size.isEmpty {
      writer.object("size") { writer in
        for part in size { writer.member(part.name, part.value) }
      }
    }
    if let emitRate { writer.member("emit-rate", emitRate) }
    if let unclaimed = unclaimedAfterMilliseconds {
      writer.member("unclaimed-after", DurationText.text(milliseconds: unclaimed))
    }
    writer.member("when-deaf", keepsWhenDeaf ? "keep" : "evict")
    if let silenceMilliseconds { writer.member("silence", DurationText.text(milliseconds: silenceMilliseconds)) }
    if let most = maxSilenceMilliseconds { writer.member("max-silence", DurationText.text(milliseconds: most)) }
    if lateMilliseconds > 0 { writer.member("late", DurationText.text(milliseconds: lateMilliseconds)) }
    writer.member("memory", DurationText.text(milliseconds: chronicleMilliseconds))
    if let share { writer.member("share", share.text) }
    writer.member("scope", scope.rawValue)
    writer.member("subscribers", texts: subscribers)
  }

  /// The settings in an object, as texts. `null` counts as absent. The values are not checked here.
  package static func settings(of value: JSONValue, cache: String) throws(CachePolicyError) -> [String: String] {
    guard case .object(let members) = value else {
      throw CachePolicyError(cache: cache, field: "policy", detail: "write a JSON object of settings")
    }
    var settings: [String: String] = [:]
    for member in members {
      guard knownSettings.contains(member.name) else {
        throw CachePolicyError(
          cache: cache, field: member.name,
          detail: "unknown setting; known are \(knownSettings.joined(separator: ", "))")
      }
      settings[member.name] = try text(of: member.value, field: member.name, cache: cache)
    }
    return settings
  }

  /// The settings that override this policy on all sidecars. `memory`, `max-silence` and `share` belong to
  /// each sidecar.
  package func overrides(in settings: [String: String]) throws(CachePolicyError) -> [String: String] {
    try Self.check(refs: settings["refs"], with: share, cache: name)
    let wanted = try overlaid(by: settings)
    var overrides = settings
    let isWholePolicy = settings["memory"] != nil
    // The answer has this limit only with the default pause, which an override of the TTL may have brought.
    let hasDefaultLimit = wanted.maxSilenceMilliseconds == Self.defaultMaxSilenceMilliseconds
    let isPauseConfigured = given["silence"] != nil || given["max-silence"] != nil
    let showsDefaultPause = isWholePolicy && hasDefaultLimit && !isPauseConfigured
    if showsDefaultPause { overrides["max-silence"] = nil }
    for own in ["memory", "max-silence", "share"] where overrides.removeValue(forKey: own) != nil {
      if wanted.settings.first(where: { $0.key == own })?.value != self.settings.first(where: { $0.key == own })?.value
      {
        throw CachePolicyError(cache: name, field: own, detail: "set it in the configuration of each sidecar")
      }
    }
    // A program that sends the whole policy back has not chosen the rule that the answer shows by default.
    if isWholePolicy, findsActionsByKey, wanted.refs == refs { overrides["refs"] = nil }
    // Nor has it chosen the default pause. As an override, that pause would lose its limit.
    let defaultPause = showsDefaultPause ? Self.defaultSilenceMilliseconds : silenceMilliseconds
    let repeatsDefaultPause = given["silence"] == nil && wanted.silenceMilliseconds == defaultPause
    if isWholePolicy, repeatsDefaultPause, settings["silence"] != "off" { overrides["silence"] = nil }
    return overrides
  }

  private static func text(
    of value: JSONValue, field: String, cache: String
  ) throws(CachePolicyError) -> String? {
    switch value {
    case .null: return nil
    case .text(let text): return text
    case .integer(let number): return String(number)
    case .bool(let flag): return String(flag)
    case .number: throw CachePolicyError(cache: cache, field: field, detail: "write a whole number or a string")
    case .object(let members):
      var parts: [String] = []
      for member in members {
        guard let text = try text(of: member.value, field: "\(field).\(member.name)", cache: cache) else { continue }
        parts.append("\(member.name)=\(text)")
      }
      return parts.joined(separator: ";")
    case .array(let elements):
      var parts: [String] = []
      for element in elements { parts.append(try part(of: element, field: field, cache: cache)) }
      return parts.joined(separator: field == "rules" ? "|" : "+")
    }
  }

  /// An element of a list: a name, or a rule.
  private static func part(of element: JSONValue, field: String, cache: String) throws(CachePolicyError) -> String {
    if field != "rules", case .text(let text) = element { return text }
    guard field == "rules", case .object(let members) = element, case .text(let prefix)? = element["prefix"] else {
      throw CachePolicyError(
        cache: cache, field: field,
        detail: field == "rules"
          ? "each rule is an object such as {\"prefix\":\"tmp/\",\"ttl\":\"1h\"}" : "each is a text")
    }
    var text = prefix
    for member in members where member.name != "prefix" {
      guard let value = try Self.text(of: member.value, field: "rules.\(member.name)", cache: cache) else { continue }
      text += ";\(member.name)=\(value)"
    }
    return text
  }
}
