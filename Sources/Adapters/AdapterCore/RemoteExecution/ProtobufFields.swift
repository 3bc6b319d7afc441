import Primitives
import References
import SidecarCore

/// The fields of one small protobuf message, by their numbers. If a single field occurs twice, the later one counts.
struct ProtobufFields {
  private let bytes: [UInt8]
  private var fields: [MessageCursor.Field] = []

  init(_ bytes: [UInt8]) throws(DecodingFailure) { try self.init(bytes, 0..<bytes.count) }

  private init(_ bytes: [UInt8], _ place: Range<Int>) throws(DecodingFailure) {
    self.bytes = bytes
    var cursor = MessageCursor(place)
    while let field = try cursor.next(in: bytes.span) { fields.append(field) }
  }

  /// 0 if the field is absent.
  func number(_ number: UInt64) -> UInt64 {
    if case .number(let value)? = fields.last(where: { $0.number == number })?.value { value } else { 0 }
  }

  func contents(_ number: UInt64) -> [UInt8]? { places(number).last.map { Array(bytes[$0]) } }

  /// A message without fields if it is absent.
  func message(_ number: UInt64) throws(DecodingFailure) -> ProtobufFields {
    try ProtobufFields(bytes, places(number).last ?? 0..<0)
  }

  func messages(_ number: UInt64) throws(DecodingFailure) -> [ProtobufFields] {
    try places(number).map { place throws(DecodingFailure) in try ProtobufFields(bytes, place) }
  }

  /// The digests in a field, without the blob that has no bytes.
  func digests(_ number: UInt64) throws(DecodingFailure) -> [BazelDigest] {
    var digests: [BazelDigest] = []
    for place in places(number) {
      var digest = BazelDigest()
      try digest.merge(place, of: bytes.span)
      try digest.check(at: place.lowerBound)
      if !digest.isEmpty { digests.append(digest) }
    }
    return digests
  }

  private func places(_ number: UInt64) -> [Range<Int>] {
    fields.compactMap { field in
      if field.number == number, case .bytes(let place) = field.value { place } else { nil }
    }
  }

  /// Encodes a field with a number below 16 that has these contents.
  static func encoded(_ number: UInt8, _ contents: [UInt8]) -> [UInt8] {
    var bytes = [number << 3 | 2]
    var count = contents.count
    while count >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: count) | 0x80)
      count >>= 7
    }
    return bytes + [UInt8(count)] + contents
  }
}
