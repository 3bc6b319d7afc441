import Primitives

/// The record of Leasehold's own bucket.
struct OurState: Sendable {
  static let version: UInt8 = 1

  let leasesChecksum: UInt32
  let versionsChecksum: UInt32
  /// See `StateMachine.versionedHead`.
  let head: ArraySlice<UInt8>

  init(decoding bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    let version = try reader.readByte()
    guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
    (leasesChecksum, versionsChecksum) = (try reader.readFixed(), try reader.readFixed())
    guard reader.remaining > MemoryLayout<UInt32>.size else { throw .truncated(offset: reader.offset) }
    head = try reader.readSlice(count: UInt64(reader.remaining - MemoryLayout<UInt32>.size))
    let checksum = CRC32C.checksum(bytes.dropLast(MemoryLayout<UInt32>.size))
    guard try reader.readFixed() == checksum else {
      throw .malformed(offset: 0, "a checksum that does not match")
    }
  }
}
