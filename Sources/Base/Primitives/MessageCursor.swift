/// Steps through the fields of one protobuf message. Every call gets the bytes of the outermost message, so that nothing
/// is copied for a message inside another one.
package struct MessageCursor {
  package enum Value: Hashable {
    case number(UInt64)
    /// The place of a text, of bytes or of a message.
    case bytes(Range<Int>)
    /// A value of four or eight bytes, which is skipped.
    case fixed
  }

  package struct Field: Hashable {
    package var number: UInt64
    package var value: Value
  }

  private static let maxFieldNumber: UInt64 = 1 << 29 - 1

  private var position: Int
  private let end: Int
  /// Groups are an old encoding of messages. Their contents are skipped.
  private var openGroups = 0

  /// `place` is the place of the message in the bytes.
  package init(_ place: Range<Int>) {
    position = place.lowerBound
    end = place.upperBound
  }

  /// The next field; nil at the end of the message.
  package mutating func next(in bytes: Span<UInt8>) throws(DecodingFailure) -> Field? {
    while position < end {
      let start = position
      let tag = try number(in: bytes)
      let field = tag >> 3
      guard (1...Self.maxFieldNumber).contains(field) else {
        throw .malformed(offset: start, "a field with the number \(field)")
      }
      let value: Value
      switch tag & 7 {
      case 0: value = .number(try number(in: bytes))
      case 1:
        _ = try advance(8)
        value = .fixed
      case 2: value = .bytes(try advance(try number(in: bytes)))
      case 3:
        openGroups += 1
        continue
      case 4 where openGroups > 0:
        openGroups -= 1
        continue
      case 5:
        _ = try advance(4)
        value = .fixed
      default: throw .malformed(offset: start, "a field of an unknown type")
      }
      if openGroups == 0 { return Field(number: field, value: value) }
    }
    guard openGroups == 0 else { throw .truncated(offset: end) }
    return nil
  }

  private mutating func advance(_ count: UInt64) throws(DecodingFailure) -> Range<Int> {
    guard count <= UInt64(end - position) else { throw .truncated(offset: position) }
    defer { position += Int(count) }
    return position..<position + Int(count)
  }

  /// Reads up to ten bytes. As protobuf requires, bits beyond the 64th are dropped.
  private mutating func number(in bytes: Span<UInt8>) throws(DecodingFailure) -> UInt64 {
    let start = position
    var value: UInt64 = 0
    for shift in stride(from: UInt64(0), to: 70, by: 7) {
      guard position < end else { throw .truncated(offset: position) }
      let byte = bytes[position]
      position += 1
      value |= UInt64(byte & 0x7f) << shift
      if byte < 0x80 { return value }
    }
    throw .malformed(offset: start, "a number of more than ten bytes")
  }
}
