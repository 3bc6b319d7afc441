import Primitives

/// The rules of one cache: its policy, its pins, and the version of both in the store.
package struct CacheRules: Hashable, Sendable {
  package var policy: CachePolicy
  package var pins = PinBook()
  /// Settings changed through the API. They override those that the cache was started with.
  package var overrides: [String: String] = [:]
  /// The mod revision of `StoreLayout.rulesVersion`; 0 if nothing was ever changed. Decisions that must not overlook a
  /// pin compare it when they commit.
  package var revision: Int64 = 0
  /// How often that key had been written then. It shows whether a change is the next one.
  package var changeCount: Int64 = 0

  package init(policy: CachePolicy) { self.policy = policy }

  /// The TTL, the limits and the overrides in force, for people.
  package var summary: String {
    var parts = ["TTL \(DurationText.text(milliseconds: policy.ttlMilliseconds))"]
    if let size = policy.size { parts.append("size limit \(ByteSizeText.shortText(bytes: size.highBytes))") }
    if let floor = policy.freeSpace { parts.append("minimum free space \(floor.shortText)") }
    if let floor = policy.freeInodes { parts.append("minimum free inodes \(floor.shortText)") }
    if parts.count == 1 { parts.append("no size limit") }
    let settings = Dictionary(policy.settings.map { ($0.key, $0.value) }) { first, _ in first }
    if let rules = settings["rules"] { parts.append("rules \(rules)") }
    var text = "In force: \(parts.joined(separator: ", "))."
    if let silence = policy.silenceMilliseconds.map(DurationText.text) {
      let end = settings["max-silence"].map { ", unless that lasts for more than \($0)" } ?? ""
      text += " While nobody uses the cache, as over a holiday, its entries age by at most \(silence)\(end)."
    }
    guard let first = overrides.keys.min() else { return text }
    let all = overrides.map { "\($0.key)=\($0.value)" }.sorted().joined(separator: " ")
    return
      "\(text) `leasehold set \(all)` overrides flags and config file; `leasehold set \(first)=` removes an override."
  }

  package var hasPins: Bool { pins.count > 0 || policy.rules.contains(where: \.isPinned) }

  /// Pinned entries do not age. A pin on `x` or `./x` covers both.
  package func isPinned(_ key: Bytes) -> Bool {
    pins.contains(key) || policy.pins(key) || hasRule(pinningTwinOf: key)
  }

  private func hasRule(pinningTwinOf key: Bytes) -> Bool {
    guard policy.rules.contains(where: \.isPinned) else { return false }
    if let short = KeyEncoding.withoutDot(key) { return policy.pins(short) }
    let dot = KeyEncoding.currentFolder
    return policy.rules.first { $0.prefix.hasPrefix(dot) && (dot + key).hasPrefix($0.prefix) }?.isPinned == true
  }
}

/// One pin: a key, or every key that begins with a prefix.
package enum Pin: Hashable, Sendable, Comparable {
  case key(Bytes)
  case prefix(Bytes)

  /// Parses a pin as a person writes it: a `*` at the end makes it a prefix.
  package init(_ bytes: Bytes) {
    self = bytes.array.last == UInt8(ascii: "*") ? .prefix(Bytes(bytes.array.dropLast())) : .key(bytes)
  }

  package var bytes: Bytes {
    switch self {
    case .key(let bytes), .prefix(let bytes): bytes
    }
  }
}

/// The pins of one cache.
package struct PinBook: Hashable, Sendable {
  private static let groupCount: UInt = 128

  /// Readers hold copies of the book, so each change copies a set. Groups by hash keep that set small.
  private var groups: [UInt: Set<Pin>] = [:]
  /// How many prefixes there are of each length. A look-up tries each length once.
  private var prefixLengths: [Int: Int] = [:]
  package private(set) var count = 0
  /// The pins that begin with `./`.
  private var dottedCount = 0

  package init() {}

  package mutating func insert(_ pin: Pin) {
    guard !has(pin) else { return }
    groups[Self.group(of: pin), default: []].insert(pin)
    recount(pin, by: 1)
  }

  package mutating func remove(_ pin: Pin) {
    guard has(pin) else { return }
    let group = Self.group(of: pin)
    groups[group]?.remove(pin)
    if groups[group]?.isEmpty == true { groups[group] = nil }
    recount(pin, by: -1)
  }

  package func has(_ pin: Pin) -> Bool { groups[Self.group(of: pin)]?.contains(pin) == true }

  /// Whether any pin covers this key, or its `KeyEncoding.twin`.
  package func contains(_ key: Bytes) -> Bool {
    if groups.isEmpty { return false }
    if covers(key) { return true }
    if let short = KeyEncoding.withoutDot(key) { return covers(short) }
    // A pin on the prefix `.` is meant for hidden files, and must not cover every key.
    let dot = KeyEncoding.currentFolder
    return dottedCount > 0 && covers(dot + key, leastPrefixBytes: dot.count)
  }

  private func covers(_ key: Bytes, leastPrefixBytes: Int = 0) -> Bool {
    if has(.key(key)) { return true }
    return prefixLengths.keys.contains { length in
      let fits = length >= leastPrefixBytes && length <= key.count
      return fits && has(.prefix(Bytes(key.array[..<length])))
    }
  }

  /// All pins in order: keys, then prefixes.
  package var all: [Pin] { groups.values.joined().sorted() }

  private static func group(of pin: Pin) -> UInt { UInt(bitPattern: pin.hashValue) % groupCount }

  private mutating func recount(_ pin: Pin, by change: Int) {
    count += change
    if pin.bytes.hasPrefix(KeyEncoding.currentFolder) { dottedCount += change }
    guard case .prefix(let prefix) = pin else { return }
    let remaining = prefixLengths[prefix.count, default: 0] + change
    prefixLengths[prefix.count] = remaining > 0 ? remaining : nil
  }
}

/// The value of `StoreLayout.policy`: settings that override those a cache was started with.
package struct PolicyOverrides: Hashable, Sendable {
  package var settings: [String: String]

  package init(_ settings: [String: String]) { self.settings = settings }

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 256)
    writer.writeByte(1)
    writer.writeCount(settings.count)
    for (key, value) in settings.sorted(by: { $0.key < $1.key }) {
      writer.writeText(key)
      writer.writeText(value)
    }
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == 1 else { throw .unknownVersion(UInt64(version)) }
    settings = [:]
    for _ in 0..<(try reader.readCount(minimumSize: 2)) {
      let key = try reader.readText()
      settings[key] = try reader.readText()
    }
    try reader.finish()
  }
}
