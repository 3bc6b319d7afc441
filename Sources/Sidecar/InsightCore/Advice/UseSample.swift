import Primitives
import SidecarCore

/// The uses of a cache in the last months, which `UseReplay` lives through again under other settings.
///
/// Its size is bounded. When it is full, it keeps only every second key, with all uses of that key, and each of them
/// stands for twice as many. All sidecars keep the same keys, so their samples can be joined, in any order and repeatedly.
package struct UseSample: Hashable, Sendable {
  /// Events of the same millisecond count in this order.
  package enum Kind: UInt8, Hashable, Sendable {
    /// The entry went, and would have gone under any setting.
    case removal
    /// An import or a scan has found the entry, with this last use.
    case adoption
    /// The entry was not there, and has been stored.
    case miss
    case hit
  }

  package struct Use: Hashable, Sendable {
    /// Milliseconds since 1970.
    package var at: Int64
    /// The checksum of the key, which also gives its jitter.
    package var key: UInt32
    package var size: CompactSize
    package var kind: Kind
    /// The cache's TTL does not apply. The entry stays until its removal.
    package var hasOwnTTL: Bool

    package init(_ kind: Kind, of key: Bytes, size: CompactSize, at: Int64, hasOwnTTL: Bool = false) {
      self.init(kind, checksum: CRC32C.checksum(key.array), size: size, at: at, hasOwnTTL: hasOwnTTL)
    }

    init(_ kind: Kind, checksum: UInt32, size: CompactSize, at: Int64, hasOwnTTL: Bool) {
      self.at = at
      self.size = size
      self.kind = kind
      self.hasOwnTTL = hasOwnTTL
      key = checksum
    }

    func comes(before other: Use) -> Bool {
      if at != other.at { return at < other.at }
      if kind != other.kind { return kind.rawValue < other.kind.rawValue }
      if key != other.key { return key < other.key }
      return size.bytes < other.size.bytes
    }
  }

  /// Only one sidecar counts in each, so the higher count is the later one.
  struct Counter: Hashable, Sendable {
    var day: Int64
    var sidecar: UInt32
  }

  /// The counts of all keys, and not only of the kept ones.
  struct Counts: Hashable, Sendable {
    var hits: Int64 = 0
    /// The sum of the sizes of all uses.
    var usedBytes: Int64 = 0
  }

  /// So many fit into one value of the store.
  package static let maxUses = 65_536
  static let maxSkippedBits = 24
  /// A thinned sample with fewer uses than this says too little. It is left from a time when the cache was much busier.
  private static let leastThinnedUses = maxUses / 32
  /// The sizes of the kept keys are corrected by at most this factor.
  private static let mostChance = 2.0

  /// In no particular order.
  var uses: [Use] = []
  var counts: [Counter: Counts] = [:]
  /// No use is missing from this time on.
  package internal(set) var begunAt: Int64
  /// Only keys whose hash ends with this many zero bits are kept.
  var skippedBits = 0
  /// How often the sample has begun again.
  var restarts: UInt64 = 0

  package init(at now: Int64) { begunAt = now }

  package var hitCount: Int64 { counts.values.reduce(0) { $0 &+ $1.hits } }
  /// The number of keys that each kept one stands for.
  package var weight: Int64 { 1 << Int64(skippedBits) }

  /// The number of bytes that each kept one stands for. By chance, the kept keys may be the larger or the smaller ones.
  var byteWeight: Double {
    let keptBytes = uses.reduce(0.0) { $0 + Double($1.size.bytes) }
    guard weight > 1, keptBytes > 0 else { return Double(weight) }
    let allBytes = counts.values.reduce(0.0) { $0 + Double($1.usedBytes) }
    return min(max(allBytes / keptBytes, Double(weight) / Self.mostChance), Double(weight) * Self.mostChance)
  }

  package mutating func add(_ use: Use, by sidecar: UInt32 = 0) {
    let counter = Counter(day: use.at / DayBook.dayMilliseconds, sidecar: sidecar)
    ByteSum.add(use.size.bytes, to: &counts[counter, default: Counts()].usedBytes)
    guard Self.isKept(use.key, skippedBits: skippedBits) else { return }
    uses.append(use)
    thin()
  }

  /// Adds a request from an old access log, in which a write is the sign of a miss.
  package mutating func add(logged key: Bytes, sizeBytes: Int64, isWrite: Bool, at time: Int64) {
    begunAt = min(begunAt, time)
    add(Use(isWrite ? .miss : .hit, of: key, size: CompactSize(sizeBytes), at: time))
    if !isWrite { countHits(1, by: 0, at: time) }
  }

  package var useCount: Int { uses.count }

  /// Nil if the sample is empty.
  package var lastUseAt: Int64? { uses.lazy.map(\.at).max() }

  package mutating func countHits(_ count: Int64, by sidecar: UInt32, at now: Int64) {
    guard count > 0 else { return }
    counts[Counter(day: now / DayBook.dayMilliseconds, sidecar: sidecar), default: Counts()].hits &+= count
  }

  /// Adds what the other sample has and this one has not.
  package mutating func join(_ other: UseSample) {
    if other.restarts > restarts { self = other }
    guard other.restarts == restarts else { return }
    begunAt = min(begunAt, other.begunAt)
    counts.merge(other.counts) { Counts(hits: max($0.hits, $1.hits), usedBytes: max($0.usedBytes, $1.usedBytes)) }
    skippedBits = max(skippedBits, other.skippedBits)
    uses = Set(uses + other.uses).sorted { $0.comes(before: $1) }
    dropSkippedKeys()
    thin()
  }

  /// Forgets what is too old, and what a wrong clock has put into the future.
  package mutating func forget(olderThan ageMilliseconds: Int64, at now: Int64) {
    let kept = (now - ageMilliseconds)...(now + DayBook.dayMilliseconds)
    let days = (kept.lowerBound / DayBook.dayMilliseconds)...(kept.upperBound / DayBook.dayMilliseconds)
    uses.removeAll { !kept.contains($0.at) }
    counts = counts.filter { days.contains($0.key.day) }
    begunAt = min(max(begunAt, kept.lowerBound), now)
    guard skippedBits > 0, uses.count < Self.leastThinnedUses else { return }
    let next = restarts &+ 1
    self = UseSample(at: now)
    restarts = next
  }

  private mutating func thin() {
    while uses.count > Self.maxUses, skippedBits < Self.maxSkippedBits {
      skippedBits += 1
      dropSkippedKeys()
    }
    // A few keys with very many uses are left.
    if uses.count > Self.maxUses { uses.removeFirst(uses.count - Self.maxUses / 2) }
  }

  private mutating func dropSkippedKeys() {
    let bits = skippedBits
    uses.removeAll { !Self.isKept($0.key, skippedBits: bits) }
  }

  private static func isKept(_ key: UInt32, skippedBits: Int) -> Bool {
    var mixer = SeededGenerator(seed: UInt64(key))
    return mixer.next().trailingZeroBitCount >= skippedBits
  }
}
