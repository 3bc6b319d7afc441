import Primitives

/// The events that one subscriber has acknowledged: everything up to `floor`, and sparse ranges above it.
package struct SubscriberCursor: Hashable, Sendable {
  package private(set) var floor: UInt64
  /// Each range starts at `floor + 2` or later.
  package private(set) var above = SequenceSet()

  package init(floor: UInt64 = 0) { self.floor = floor }

  package func contains(_ sequence: UInt64) -> Bool { sequence <= floor || above.contains(sequence) }

  /// The acknowledged part of this range.
  package func intersection(_ range: ClosedRange<UInt64>) -> SequenceSet {
    var known = above.intersection(range)
    if range.lowerBound <= floor { known.insert(range.lowerBound...min(floor, range.upperBound)) }
    return known
  }

  package mutating func insert(_ sequence: UInt64) { insert(sequence...sequence) }

  package mutating func insert(_ range: ClosedRange<UInt64>) {
    guard range.upperBound > floor else { return }
    above.insert(max(range.lowerBound, floor + 1)...range.upperBound)
    settleFloor()
  }

  /// Marks everything up to and including `sequence` as acknowledged.
  package mutating func advance(to sequence: UInt64) {
    guard sequence > floor else { return }
    floor = sequence
    above.removeAll(through: sequence)
    settleFloor()
  }

  /// The lowest number, from `sequence` on, that is not acknowledged.
  package func firstMissing(from sequence: UInt64) -> UInt64 {
    let start = max(sequence, floor + 1)
    return above.range(containing: start).map { $0.upperBound + 1 } ?? start
  }

  private mutating func settleFloor() {
    if let range = above.range(containing: floor + 1) {
      floor = range.upperBound
      above.removeAll(through: floor)
    }
  }

  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(floor)
    above.encode(from: floor, into: &writer)
  }

  init(decoding reader: inout ByteReader) throws(DecodingFailure) {
    let at = reader.offset
    floor = try reader.readVarint()
    guard floor < .max else { throw .malformed(offset: at, "a floor beyond every sequence number") }
    above = try SequenceSet(from: floor, minimumGap: 2, decoding: &reader)
  }
}

/// The caches whose evictions are delivered to a subscriber and wait for its acknowledgement.
package enum SubscriberScope: Hashable, Sendable {
  case allCaches
  case cache(String)
  /// The scope of a listener, which gets only the events of a CI engine.
  case noCache

  /// `noCache` is stored as this cache. No cache can have the name, so releases without listeners read the record right.
  fileprivate static let impossibleCache = "/"

  package func includes(_ cache: String) -> Bool {
    switch self {
    case .allCaches: true
    case .cache(let only): only == cache
    case .noCache: false
    }
  }
}

/// A subscriber's stored state: the value of the key `StoreLayout.subscriber`, in a versioned binary format.
package struct SubscriberRecord: Hashable, Sendable {
  /// The journal epoch that the cursor's numbers belong to.
  package var epoch: UInt32
  package var scope: SubscriberScope
  /// The first sequence number delivered to it. Earlier evictions (`from now`) do not wait for it and do not count as
  /// acknowledged by it.
  package var start: UInt64
  package var cursor: SubscriberCursor
  /// Events that were given up, after too many deliveries or by `term`. They are not acknowledged, and wait for `kick`
  /// unless they are among the `UnansweredEvents`.
  package var parked = SequenceSet()
  /// The sidecar that the subscriber last connected to: a random number that each sidecar draws at its start. 0: none
  /// yet.
  package var owner: UInt64 = 0

  package init(
    epoch: UInt32, scope: SubscriberScope, start: UInt64 = 1, cursor: SubscriberCursor, owner: UInt64 = 0
  ) {
    self.epoch = epoch
    self.scope = scope
    self.start = start
    self.cursor = cursor
    self.owner = owner
  }

  private static let formatVersion: UInt8 = 2
  /// The format before `owner` was added.
  private static let ownerlessFormatVersion: UInt8 = 1

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 32)
    writer.writeByte(Self.formatVersion)
    writer.writeFixed(epoch)
    switch scope {
    case .allCaches: writer.writeByte(0)
    case .cache(let name):
      writer.writeByte(1)
      writer.writeText(name)
    case .noCache:
      writer.writeByte(1)
      writer.writeText(SubscriberScope.impossibleCache)
    }
    writer.writeVarint(start)
    cursor.encode(into: &writer)
    parked.encode(from: 0, into: &writer)
    writer.writeFixed(owner)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.formatVersion || version == Self.ownerlessFormatVersion else {
      throw .unknownVersion(UInt64(version))
    }
    epoch = try reader.readFixed()
    let at = reader.offset
    switch try reader.readByte() {
    case 0: scope = .allCaches
    case 1:
      let cache = try reader.readText()
      scope = cache == SubscriberScope.impossibleCache ? .noCache : .cache(cache)
    default: throw .malformed(offset: at, "an unknown scope")
    }
    start = try reader.readVarint()
    cursor = try SubscriberCursor(decoding: &reader)
    parked = try SequenceSet(from: 0, minimumGap: 1, decoding: &reader)
    if version == Self.formatVersion { owner = try reader.readFixed() }
    try reader.finish()
  }
}
