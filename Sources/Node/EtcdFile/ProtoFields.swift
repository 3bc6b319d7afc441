import Primitives

// The subset of protocol buffers that etcd's records need: fields that are integers or bytes. Each is a key (number × 8
// + kind) and its value; 0 and empty bytes are omitted.

private enum ProtoKind {
  static let number: UInt64 = 0
  static let bytes: UInt64 = 2
}

enum ProtoValue: Sendable {
  case number(UInt64)
  case bytes(ArraySlice<UInt8>)

  /// 0 for bytes: then the field's type is not the expected one.
  var number: UInt64 { if case .number(let number) = self { number } else { 0 } }
  var signed: Int64 { Int64(bitPattern: number) }
  var slice: ArraySlice<UInt8> { if case .bytes(let slice) = self { slice } else { [] } }
  var bytes: Bytes { Bytes(Array(slice)) }
}

extension ByteWriter {
  mutating func writeField(_ field: UInt64, _ value: UInt64) {
    guard value != 0 else { return }
    writeVarint(field << 3 | ProtoKind.number)
    writeVarint(value)
  }

  mutating func writeField(_ field: UInt64, _ value: Int64) { writeField(field, UInt64(bitPattern: value)) }

  mutating func writeField(_ field: UInt64, _ value: Bytes) {
    if !value.isEmpty { writeElement(field, value) }
  }

  /// Like `writeField`, for a repeated field: an empty value is written too.
  mutating func writeElement(_ field: UInt64, _ value: Bytes) {
    writeVarint(field << 3 | ProtoKind.bytes)
    writeBytes(value)
  }
}

/// The fields of one record.
struct ProtoFields {
  private let bytes: ArraySlice<UInt8>
  private var cursor: MessageCursor

  init(_ bytes: ArraySlice<UInt8>) {
    self.bytes = bytes
    cursor = MessageCursor(0..<bytes.count)
  }

  /// The next field; nil at the end. No record has a field of a fixed width that is read.
  mutating func readField() throws(DecodingFailure) -> (field: UInt64, value: ProtoValue)? {
    let bytes = bytes
    guard let field = try cursor.next(in: bytes.span) else { return nil }
    return switch field.value {
    case .number(let number): (field.number, .number(number))
    case .bytes(let place): (field.number, .bytes(bytes.dropFirst(place.lowerBound).prefix(place.count)))
    case .fixed: (field.number, .number(0))
    }
  }
}
