import Primitives

/// How one cache's entries age. Policies come from the flag `--cache 'bazel:ttl=7d,window=1h'`, from the same keys in
/// the config file, or from the JSON of the HTTP API. All three arrive here as pairs of strings.
package struct CachePolicy: Hashable, Sendable {
  package typealias Setting = (key: String, value: String)

  package enum Registration: String, Hashable, Sendable {
    /// A hit on an unknown key registers it.
    case onHit = "on-hit"
    /// A hit on an unknown key is answered "unknown".
    case explicit
  }

  package enum RefsRule: String, Hashable, Sendable {
    /// A hit on an entry also renews the entries that it refers to.
    case renew
    /// Referenced entries are not renewed, but they do not expire before the entry that refers to them.
    case keep
    /// Like `renew`, and the references of Bazel's actions are read from the cache.
    case bazel
    /// Like `renew`, and the references of Nix's narinfo files are read from the cache.
    case nix
  }

  /// Which consumers share a subscriber's cursor.
  package enum Scope: String, Hashable, Sendable {
    /// All consumers with the same name share one cursor, on whichever node they are. They delete from one shared
    /// store. The newest connection receives the events.
    case group
    /// The consumer on each node has its own cursor, and each deletes its own copy.
    case node
  }

  /// The treatment of expired entries while usage reports may be missing.
  enum WhenDeaf: String {
    case keep
    case evict
  }

  package private(set) var name: String
  package private(set) var ttlMilliseconds: Int64
  /// Hits within this time after the last renewal write nothing. At most half the TTL.
  package private(set) var windowMilliseconds: Int64
  /// The most that jitter adds to a lease, in percent of the TTL.
  package private(set) var jitterPercent: Int64
  /// How late reports may arrive. Every lease is longer by this time.
  package private(set) var lateMilliseconds: Int64
  package private(set) var registration: Registration
  package private(set) var refs: RefsRule
  /// The first rule whose prefix matches the key applies.
  package private(set) var rules: [PrefixRule]
  package private(set) var size: SizeMarks?
  /// Set by `size`, too.
  package private(set) var freeSpace: FreeSpaceFloor?
  package private(set) var freeInodes: FreeSpaceFloor?
  /// Maximum evictions for age or size per second; nil: no limit.
  package private(set) var emitRate: Int64?
  /// How long an eviction without subscribers is kept; nil: until somebody subscribes.
  package private(set) var unclaimedAfterMilliseconds: Int64?
  package private(set) var scope: Scope
  /// Entries do not age while usage reports may be missing.
  package private(set) var keepsWhenDeaf: Bool
  /// After this long without a report, the cache stops aging; nil: it never stops.
  package private(set) var silenceMilliseconds: Int64?
  /// The longest time for which silence stops the aging; nil: no limit.
  package private(set) var maxSilenceMilliseconds: Int64?
  /// How long the story of an entry is remembered after its end. 0: not at all.
  package private(set) var chronicleMilliseconds: Int64
  /// The part of the keys that this node takes care of; nil: all of them.
  package private(set) var share: KeyShare?
  /// Subscribers whose acknowledgement is required even before they have first subscribed.
  package private(set) var subscribers: [String]
  /// Settings as they were written. All others follow from the defaults.
  package private(set) var given: [String: String]

  package static let minTTLMilliseconds: Int64 = 1_000
  /// Ten years: longer than any build cache needs, and far from any overflow in milliseconds.
  package static let maxTTLMilliseconds: Int64 = 3_650 * 86_400_000
  package static let defaultTTLMilliseconds = Limits.defaultTTLMilliseconds
  package static let defaultMaxWindowMilliseconds: Int64 = 3_600_000
  package static let defaultJitterPercent: Int64 = 25
  package static let defaultChronicleMilliseconds: Int64 = 30 * 86_400_000
  package static let maxNameBytes = 64
  package static let maxEmitRate: Int64 = 1_000_000

  /// `settings` are in the order in which they were written. Values are text (`7d`, `0..25%`, `on-hit`, `a+b`).
  package init(name: String, settings: [Setting] = []) throws(CachePolicyError) {
    try Self.checkName(name)
    var given: [String: String] = [:]
    for (key, value) in settings {
      guard Self.knownSettings.contains(key) else {
        throw CachePolicyError(
          cache: name, field: key,
          detail: "unknown setting; known are \(Self.knownSettings.joined(separator: ", "))")
      }
      guard given.updateValue(value, forKey: key) == nil else {
        throw CachePolicyError(cache: name, field: key, detail: "given twice; keep only one")
      }
    }
    given = given.filter { Self.defaultsInWords[$0.key] != $0.value }
    self.name = name
    self.given = given
    ttlMilliseconds = try Self.parseTTL(given["ttl"], cache: name)
    windowMilliseconds = try Self.parseWindow(given["window"], ttlMilliseconds: ttlMilliseconds, cache: name)
    jitterPercent = try Self.parseJitter(given["jitter"], cache: name)
    registration = try Self.parseWord(given["register"], or: .onHit, field: "register", "on-hit or explicit", name)
    refs = try Self.parseWord(given["refs"], or: .renew, field: "refs", "renew, keep, bazel or nix", name)
    rules = try PrefixRule.parse(given["rules"], cache: name)
    (size, freeSpace, freeInodes) = try Self.parseSize(given["size"], cache: name)
    emitRate = try Self.parseEmitRate(given["emit-rate"], cache: name)
    unclaimedAfterMilliseconds = try Self.parsePeriod(given["unclaimed-after"], field: "unclaimed-after", name)
    scope = try Self.parseWord(given["scope"], or: .group, field: "scope", "group or node", name)
    subscribers = try Self.parseSubscribers(given["subscribers"], cache: name)
    let whenDeaf: WhenDeaf = try Self.parseWord(
      given["when-deaf"], or: .keep, field: "when-deaf", "keep or evict", name)
    keepsWhenDeaf = whenDeaf == .keep
    chronicleMilliseconds =
      try Self.parseTime(given["memory"], field: "memory", name) ?? Self.defaultChronicleMilliseconds
    lateMilliseconds = try Self.parseTime(given["late"], field: "late", name) ?? 0
    share = try Self.parseShare(given["share"], refs: given["refs"], cache: name)
    let longestTTL = rules.compactMap(\.ttlMilliseconds).reduce(ttlMilliseconds, max)
    let longestLease: Int64 = longestLeaseMilliseconds(ttlMilliseconds: longestTTL)
    silenceMilliseconds = try Self.parseSilence(given["silence"], longestLeaseMilliseconds: longestLease, cache: name)
    let hasDefaultSilence = silenceMilliseconds != nil && given["silence"] == nil
    maxSilenceMilliseconds = try Self.parseMaxSilence(
      given["max-silence"], hasDefaultSilence: hasDefaultSilence, cache: name)
  }

  /// Parses the flag's form: `NAME` or `NAME:key=value,key=value`.
  package init(flag: String) throws(CachePolicyError) {
    let (name, settings) = try Self.settings(ofFlag: flag)
    try self.init(name: name, settings: settings)
  }

  /// The policy with some settings replaced; all others stay. `refs` has no meaning for a divided cache, and may date
  /// from the time before.
  package func overlaid(by overrides: [String: String]) throws(CachePolicyError) -> CachePolicy {
    let merged = given.merging(overrides) { $1 }.filter { share == nil || $0.key != "refs" }
    return try CachePolicy(
      name: name, settings: merged.sorted { $0.key < $1.key }.map { (key: $0.key, value: $0.value) })
  }

  /// Splits the flag into name and settings, with values as written.
  package static func settings(ofFlag flag: String) throws(CachePolicyError) -> (name: String, settings: [Setting]) {
    let parts = flag.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
    let name = String(parts[0])
    var settings: [Setting] = []
    if parts.count == 2, !parts[1].isEmpty {
      for pair in parts[1].split(separator: ",", omittingEmptySubsequences: false) {
        let sides = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard sides.count == 2 else {
          if settings.last?.key == "callback" {
            let detail =
              "a comma ends this setting, so \"\(pair)\" is left over: write kinds=pipeline-cancel+confirm-timeout"
            throw CachePolicyError(cache: name, field: "callback", detail: detail)
          }
          throw CachePolicyError(
            cache: name, field: String(pair), detail: "expected key=value, as in 'bazel:ttl=7d,window=1h'")
        }
        settings.append((String(sides[0]), String(sides[1])))
      }
    }
    return (name, settings)
  }

  /// The policy as pairs from which it can be made again: all settings except those that are off by default.
  package var settings: [Setting] {
    var pairs: [Setting] = [
      ("ttl", DurationText.text(milliseconds: ttlMilliseconds)),
      ("window", DurationText.text(milliseconds: windowMilliseconds)),
      ("jitter", "\(jitterPercent)%"),
      ("register", registration.rawValue),
    ]
    if share == nil { pairs.append(("refs", refs.rawValue)) }
    if !rules.isEmpty { pairs.append(("rules", PrefixRule.text(of: rules))) }
    let size = sizeParts
    if !size.isEmpty { pairs.append(("size", size.map { "\($0.name)=\($0.value)" }.joined(separator: ";"))) }
    if let emitRate { pairs.append(("emit-rate", String(emitRate))) }
    if let unclaimedAfterMilliseconds {
      pairs.append(("unclaimed-after", DurationText.text(milliseconds: unclaimedAfterMilliseconds)))
    }
    pairs.append(("scope", scope.rawValue))
    if !subscribers.isEmpty { pairs.append(("subscribers", subscribers.joined(separator: "+"))) }
    if !keepsWhenDeaf { pairs.append(("when-deaf", WhenDeaf.evict.rawValue)) }
    if let silence = silenceMilliseconds.map(DurationText.text) ?? given["silence"] {
      pairs.append(("silence", silence))
    }
    if let most = maxSilenceMilliseconds { pairs.append(("max-silence", DurationText.text(milliseconds: most))) }
    if lateMilliseconds > 0 { pairs.append(("late", DurationText.text(milliseconds: lateMilliseconds))) }
    pairs.append(("memory", DurationText.text(milliseconds: chronicleMilliseconds)))
    if let share { pairs.append(("share", share.text)) }
    return pairs
  }

  /// The shortest window of any entry without a TTL of its own.
  package var shortestWindowMilliseconds: Int64 {
    rules.compactMap(\.ttlMilliseconds).reduce(windowMilliseconds) { min($0, $1 / 2) }
  }

  /// The longest lease that an entry with this TTL gets.
  package func longestLeaseMilliseconds(ttlMilliseconds ttl: Int64) -> Int64 {
    ttl + windowMilliseconds + ttl / 100 * jitterPercent + lateMilliseconds
  }

  /// The first rule that matches this key.
  package func rule(for key: Bytes) -> PrefixRule? {
    rules.isEmpty ? nil : rules.first { key.hasPrefix($0.prefix) }
  }

  /// The TTL that the rules and the policy give this key.
  package func ttlMilliseconds(for key: Bytes) -> Int64 { rule(for: key)?.ttlMilliseconds ?? ttlMilliseconds }

  /// Differs between any two policies that give a key different TTLs.
  package var ttlsText: String { "\(DurationText.text(milliseconds: ttlMilliseconds)) \(PrefixRule.text(of: rules))" }

  /// The lease terms of an entry. `ttlMilliseconds` is the entry's own TTL, or nil for the TTL that the rules and the
  /// policy give its key.
  package func terms(for key: Bytes, ttlMilliseconds: Int64? = nil) -> LeaseTerms {
    let ttl = ttlMilliseconds ?? self.ttlMilliseconds(for: key)
    return terms(forChecksum: CRC32C.checksum(key.array), ttlMilliseconds: ttl)
  }

  /// The lease terms of an entry whose key has this checksum.
  package func terms(forChecksum checksum: UInt32, ttlMilliseconds ttl: Int64) -> LeaseTerms {
    LeaseTerms(
      ttlMilliseconds: ttl, windowMilliseconds: min(windowMilliseconds, ttl / 2),
      jitterMilliseconds: jitter(forChecksum: checksum, ttlMilliseconds: ttl), lateMilliseconds: lateMilliseconds)
  }

  /// An adopted entry that an action may need gets a whole lease: clients may use it without asking for it, and what
  /// refers to it is read later.
  package func countedIdleMilliseconds(_ idle: Int64, ofAdopted key: Bytes) -> Int64 {
    // A value above 0 marks the lease as that of an adopted entry.
    refs.mayBeNeeded(key) ? min(idle, 1) : idle
  }

  /// The lease terms of a registered entry.
  package func terms(for key: Bytes, _ record: EntryRecord) -> LeaseTerms {
    terms(for: key, ttlMilliseconds: record.hasOwnTTL ? record.ttlMilliseconds : nil)
  }

  /// Between 0 and `jitterPercent` of the TTL. Derived from the key alone, so it is the same on every node and after
  /// every restart.
  private func jitter(forChecksum checksum: UInt32, ttlMilliseconds: Int64) -> Int64 {
    guard jitterPercent > 0 else { return 0 }
    var mixer = SeededGenerator(seed: UInt64(checksum))
    let share = Int64(mixer.next() >> 48)
    return ttlMilliseconds / 100 * jitterPercent / 65_536 * share
      + ttlMilliseconds / 100 * jitterPercent % 65_536 * share / 65_536
  }
}

/// The parts of a granted lease. The lease ends at least `ttl` after every hit that was accepted within `window` of a
/// renewal.
package struct LeaseTerms: Hashable, Sendable {
  package var ttlMilliseconds: Int64
  package var windowMilliseconds: Int64
  package var jitterMilliseconds: Int64
  package var lateMilliseconds: Int64 = 0
  /// How long an adopted entry has already been unused. Its first lease is shorter by this time.
  package var idleMilliseconds: Int64 = 0

  package var grantedMilliseconds: Int64 {
    let whole = ttlMilliseconds + windowMilliseconds + jitterMilliseconds + lateMilliseconds
    return idleMilliseconds == 0 ? whole : max(whole - idleMilliseconds, min(whole, Limits.minAdoptedLeaseMilliseconds))
  }
}

/// Names the invalid setting of a policy and says how to correct it.
package struct CachePolicyError: Error, Hashable, Sendable, CustomStringConvertible {
  package var cache: String
  package var field: String
  package var detail: String

  package var description: String { "cache \"\(cache)\": \(field): \(detail)" }
}
