import Primitives

/// The hits that other members have coalesced, and that the store therefore does not show. A key is known by
/// `KeyMark.check`, so now and then an entry gets the hit of another.
package struct CoalescedHits: Sendable {
  package typealias Hit = (check: UInt32, ageMilliseconds: Int64)

  /// A member tells only of its latest hits, so that its answer fits into a message.
  private static let maxToldHits = 100_000

  private var ages: [UInt32: Int64] = [:]

  package init() {}

  package static func encoded(_ hits: [Hit]) -> [UInt8] {
    var writer = ByteWriter()
    for hit in hits.sorted(by: { $0.ageMilliseconds < $1.ageMilliseconds }).prefix(maxToldHits) {
      writer.writeFixed(hit.check)
      writer.writeVarint(UInt64(clamping: hit.ageMilliseconds))
    }
    return writer.bytes
  }

  package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    while !reader.isAtEnd {
      let check: UInt32 = try reader.readFixed()
      ages[check] = min(ages[check] ?? .max, Int64(clamping: try reader.readVarint()))
    }
  }

  package mutating func add(_ other: CoalescedHits) { ages.merge(other.ages, uniquingKeysWith: min) }

  package func idleMilliseconds(of key: Bytes) -> Int64? { ages.isEmpty ? nil : ages[KeyMark(key).check] }
}
