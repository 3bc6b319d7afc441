import Primitives

/// What a decided confirmation keeps beside its record: the value of `StoreLayout.decisionDetails`. It has a key of its
/// own, because sidecars up to 0.8 refuse a record with further fields. Later fields of this value are ignored.
package struct DecisionDetails: Hashable, Sendable {
  private static let version: UInt8 = 1

  package var question: String
  package var comment: String
  /// The certificate or the user that has sent the decision; nil if neither is known.
  package var caller: String?

  func encoded() -> Bytes {
    var writer = ByteWriter()
    writer.writeByte(Self.version)
    writer.writeText(question)
    writer.writeText(comment)
    writer.writeText(caller ?? "")
    return Bytes(writer.bytes)
  }
}

extension DecisionDetails {
  init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
    question = try reader.readText()
    comment = try reader.readText()
    let caller = try reader.readText()
    self.caller = caller.isEmpty ? nil : caller
  }
}
