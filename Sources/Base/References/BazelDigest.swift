import Primitives

/// The name of a blob in the CAS of Bazel's remote execution API (REAPI): its hash, in hexadecimal digits, and its size.
package struct BazelDigest: Hashable, Sendable {
  package var hash: Bytes
  package var sizeBytes: Int64

  package init(hash: Bytes = Bytes(), sizeBytes: Int64 = 0) {
    self.hash = hash
    self.sizeBytes = sizeBytes
  }

  /// Clients neither store nor request the blob without any bytes.
  package var isEmpty: Bool { sizeBytes == 0 }

  /// Lengths of hashes, in digits: from MD5 and MURMUR3 to SHA-512. All digest functions of the API are among them:
  /// SHA-1 has 40 digits, SHA-256 and BLAKE3 have 64, VSO 66, SHA-384 96.
  private static let lengths: ClosedRange<Int> = 32...128

  /// Whether these bytes can be a hash: an even number of lowercase hexadecimal digits.
  package static func isHash(_ bytes: some Collection<UInt8>) -> Bool {
    lengths.contains(bytes.count) && bytes.count % 2 == 0
      && bytes.allSatisfy { byte in
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "f"): true
        default: false
        }
      }
  }
}

extension BazelDigest {
  /// Adds the fields of a message `Digest`. If it occurs twice, the later fields count, as protobuf requires.
  package mutating func merge(_ place: Range<Int>, of bytes: Span<UInt8>) throws(DecodingFailure) {
    var cursor = MessageCursor(place)
    while let field = try cursor.next(in: bytes) {
      switch (field.number, field.value) {
      case (1, .bytes(let place)):
        var hash: [UInt8] = []
        hash.reserveCapacity(place.count)
        for index in place { hash.append(bytes[index]) }
        self.hash = Bytes(hash)
      case (2, .number(let size)): sizeBytes = Int64(bitPattern: size)
      default: break
      }
    }
  }

  /// Throws if this is not the name of a blob. `offset` is its place in the message.
  package func check(at offset: Int) throws(DecodingFailure) {
    guard sizeBytes >= 0 else { throw .malformed(offset: offset, "a digest with the size \(sizeBytes)") }
    guard isEmpty || Self.isHash(hash.array) else {
      throw .malformed(offset: offset, "a digest whose hash is not 32 to 128 hexadecimal digits (\(hash))")
    }
  }
}
