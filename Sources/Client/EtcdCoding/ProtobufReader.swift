import NIOCore
import Primitives

/// The reason why bytes are not a valid message. The names are SwiftProtobuf's, because clients see them.
package enum ProtobufError: Error, Hashable, Sendable {
  case truncated
  case malformedProtobuf
  case messageDepthLimit
}

/// The tag before each field: the field's number and the encoding of its value.
struct ProtobufTag: Hashable {
  enum WireType: UInt32 {
    case varint = 0
    case fixed64, lengthDelimited, startGroup, endGroup, fixed32
  }

  let rawValue: UInt32

  @inline(__always)
  static func varint(_ number: UInt32) -> ProtobufTag { ProtobufTag(rawValue: number << 3) }
  @inline(__always)
  static func bytes(_ number: UInt32) -> ProtobufTag {
    ProtobufTag(rawValue: number << 3 | WireType.lengthDelimited.rawValue)
  }

  var number: UInt32 { rawValue >> 3 }
  var wireType: WireType? { WireType(rawValue: rawValue & 7) }
}

/// Reads the fields of one message in place. Accepts and rejects exactly the same bytes as the generated messages.
///
/// The bytes must outlive the reader.
struct ProtobufReader {
  /// The limit of the generated messages (`EtcdAPI`). A transaction inside a transaction takes two levels.
  private static let maxDepth = 300
  /// Protobuf's limit for one value.
  private static let maxValueBytes: UInt64 = 0x7fff_fffe

  private let bytes: UnsafeRawBufferPointer
  private var offset = 0
  private var depthLeft: Int

  private init(_ bytes: UnsafeRawBufferPointer, depthLeft: Int) {
    self.bytes = bytes
    self.depthLeft = depthLeft
  }

  static func read<Message>(
    _ buffer: ByteBuffer, _ body: (inout ProtobufReader) throws(ProtobufError) -> Message
  ) throws(ProtobufError) -> Message {
    let result = buffer.withUnsafeReadableBytes { bytes -> Result<Message, ProtobufError> in
      var reader = ProtobufReader(bytes, depthLeft: maxDepth - 1)
      do throws(ProtobufError) { return .success(try body(&reader)) } catch { return .failure(error) }
    }
    return try result.get()
  }

  /// Bytes not read yet.
  var remaining: Int { bytes.count - offset }

  /// Returns the next field's tag, or nil at the end of the message. The caller must then read or skip the field's
  /// value.
  @inline(__always)
  mutating func nextTag() throws(ProtobufError) -> ProtobufTag? {
    guard offset < bytes.count else { return nil }
    let first = bytes[offset]
    // Fast path for a one-byte tag: the field number is not 0, and the wire type is valid and does not end a group.
    if first & 0x80 == 0, first >= 8, first & 7 <= 5, first & 7 != 4 {
      offset += 1
      return ProtobufTag(rawValue: UInt32(first))
    }
    return try longTag()
  }

  /// Reads a tag of at most five bytes. The last one may use only its low four bits.
  private mutating func longTag() throws(ProtobufError) -> ProtobufTag {
    var raw: UInt32 = 0
    var shift: UInt32 = 0
    while true {
      guard offset < bytes.count else { throw .malformedProtobuf }
      let byte = bytes[offset]
      if shift == 28, byte > 15 { throw .malformedProtobuf }
      offset += 1
      raw |= UInt32(byte & 0x7f) << shift
      if byte & 0x80 == 0 { break }
      shift += 7
    }
    let tag = ProtobufTag(rawValue: raw)
    guard tag.number != 0, let type = tag.wireType, type != .endGroup else { throw .malformedProtobuf }
    return tag
  }

  /// Reads up to ten bytes. Bits beyond the 64th are dropped.
  @inline(__always)
  mutating func varint() throws(ProtobufError) -> UInt64 {
    guard offset < bytes.count else { throw .truncated }
    let first = bytes[offset]
    offset += 1
    if first & 0x80 == 0 { return UInt64(first) }
    return try longVarint(first)
  }

  private mutating func longVarint(_ first: UInt8) throws(ProtobufError) -> UInt64 {
    var value = UInt64(first & 0x7f)
    var shift: UInt64 = 7
    while shift <= 63, offset < bytes.count {
      let byte = bytes[offset]
      offset += 1
      value |= UInt64(byte & 0x7f) << shift
      if byte & 0x80 == 0 { return value }
      shift += 7
    }
    throw .malformedProtobuf
  }

  @inline(__always)
  mutating func int64() throws(ProtobufError) -> Int64 { Int64(bitPattern: try varint()) }

  @inline(__always)
  mutating func bool() throws(ProtobufError) -> Bool { try varint() != 0 }

  /// Reads an enum's number. Only the low 32 bits count.
  @inline(__always)
  mutating func choice() throws(ProtobufError) -> Int32 { Int32(truncatingIfNeeded: try varint()) }

  mutating func value() throws(ProtobufError) -> Bytes { Bytes(Array(try lengthDelimited())) }

  /// Returns a reader for the next value, which is a message.
  mutating func message() throws(ProtobufError) -> ProtobufReader {
    let slice = try lengthDelimited()
    guard depthLeft > 0 else { throw .messageDepthLimit }
    return ProtobufReader(slice, depthLeft: depthLeft - 1)
  }

  private mutating func lengthDelimited() throws(ProtobufError) -> UnsafeRawBufferPointer {
    let count = try varint()
    guard count <= Self.maxValueBytes else { throw .malformedProtobuf }
    guard count <= UInt64(remaining) else { throw .truncated }
    defer { offset += Int(count) }
    return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + Int(count)])
  }

  /// Skips the value of a field that is unknown, or not encoded as its type requires.
  mutating func skip(_ tag: ProtobufTag) throws(ProtobufError) {
    switch tag.wireType {
    case .varint: _ = try varint()
    case .fixed64: try advance(8)
    case .fixed32: try advance(4)
    case .lengthDelimited: try advance(try varint())
    case .startGroup: try skipGroup(tag.number)
    case .endGroup, nil: throw .malformedProtobuf
    }
  }

  private mutating func advance(_ count: UInt64) throws(ProtobufError) {
    guard count <= UInt64(remaining) else { throw .truncated }
    offset += Int(count)
  }

  /// Groups nest, and count towards the depth limit like messages.
  private mutating func skipGroup(_ number: UInt32) throws(ProtobufError) {
    guard depthLeft > 0 else { throw .messageDepthLimit }
    depthLeft -= 1
    while true {
      guard remaining > 0 else { throw .truncated }
      let raw = try varint()
      guard raw < UInt32.max else { throw .malformedProtobuf }
      let tag = ProtobufTag(rawValue: UInt32(raw))
      guard tag.number != 0, tag.wireType != nil else { throw .malformedProtobuf }
      guard tag.wireType == .endGroup else {
        try skip(tag)
        continue
      }
      guard tag.number == number else { throw .malformedProtobuf }
      depthLeft += 1
      return
    }
  }
}

/// A request that is being decoded field by field. If a singular message field occurs twice, the messages are merged as
/// protobuf requires: the second one's fields replace or extend the first one's.
protocol ProtobufFields {
  init()
  mutating func merge(_ reader: inout ProtobufReader) throws(ProtobufError)
}

extension ProtobufFields {
  init(wire: ByteBuffer) throws(ProtobufError) {
    self = try ProtobufReader.read(wire) { reader throws(ProtobufError) in
      var fields = Self()
      try fields.merge(&reader)
      return fields
    }
  }

  /// Merges the next value, which is a message.
  mutating func mergeMessage(_ reader: inout ProtobufReader) throws(ProtobufError) {
    var inner = try reader.message()
    try merge(&inner)
  }
}
