import Primitives

/// The parked events that a subscriber has not ended with `term`: the value of the key `StoreLayout.unansweredEvents`. It is written
/// together with the subscriber's record. Numbers that are not parked there mean nothing.
package struct UnansweredEvents: Hashable, Sendable {
  private static let formatVersion: UInt8 = 1

  package var sequences = SequenceSet()

  package init() {}

  package func encoded() -> Bytes {
    var writer = ByteWriter()
    writer.writeByte(Self.formatVersion)
    sequences.encode(from: 0, into: &writer)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.formatVersion else { throw .unknownVersion(UInt64(version)) }
    sequences = try SequenceSet(from: 0, minimumGap: 1, decoding: &reader)
    try reader.finish()
  }
}
