/// Appends the project's binary formats (log records, commands, snapshots, peer frames) to a byte array.
/// Integers are little-endian when fixed, LEB128 when variable; signed variable integers are zig-zag.
@usableFromInline
package struct ByteWriter: Sendable {
  @usableFromInline package var bytes: [UInt8]

  @inlinable
  package init(reserving capacity: Int = 0) {
    bytes = []
    bytes.reserveCapacity(capacity)
  }

  @inlinable
  package var count: Int { bytes.count }

  @inlinable
  package mutating func writeFixed<T: FixedWidthInteger>(_ value: T) {
    withUnsafeBytes(of: value.littleEndian) { bytes.append(contentsOf: $0) }
  }

  @inlinable
  package mutating func writeByte(_ value: UInt8) { bytes.append(value) }

  @inlinable
  package mutating func writeBool(_ value: Bool) { bytes.append(value ? 1 : 0) }

  @inlinable
  package mutating func writeVarint(_ value: UInt64) {
    var rest = value
    while rest >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    bytes.append(UInt8(rest))
  }

  @inlinable
  package mutating func writeSigned(_ value: Int64) {
    writeVarint(UInt64(bitPattern: (value << 1) ^ (value >> 63)))
  }

  @inlinable
  package mutating func writeCount(_ value: Int) { writeVarint(UInt64(value)) }

  @inlinable
  package mutating func writeBytes(_ value: Bytes) {
    writeCount(value.count)
    // In place: an array that is passed on has its references counted.
    value.array.withUnsafeBufferPointer { bytes.append(contentsOf: $0) }
  }

  @inlinable
  package mutating func writeText(_ value: String) {
    var value = value
    value.withUTF8 { text in
      writeCount(text.count)
      bytes.append(contentsOf: text)
    }
  }
}

/// The fault that a decoder found. `offset` counts bytes from the start of the decoded unit.
@usableFromInline
package enum DecodingFailure: Error, Hashable, CustomStringConvertible {
  case truncated(offset: Int)
  case malformed(offset: Int, String)
  case trailingBytes(offset: Int)
  case unknownVersion(UInt64)

  @usableFromInline
  package var description: String {
    switch self {
    case .truncated(let offset): "ends too early at byte \(offset)"
    case .malformed(let offset, let what): "\(what) at byte \(offset)"
    case .trailingBytes(let offset): "unexpected bytes after byte \(offset)"
    case .unknownVersion(let version):
      "it has format version \(version), which this program does not know: use the program that wrote it, or a later one"
    }
  }
}

/// Reads the output of `ByteWriter`. Every read checks its bounds and throws. Nothing is allocated for a claimed length
/// before the bytes are known to exist.
@usableFromInline
package struct ByteReader: Sendable {
  @usableFromInline package let bytes: ArraySlice<UInt8>
  @usableFromInline package internal(set) var position: Int

  package init(_ bytes: [UInt8]) { self.init(bytes[...]) }

  package init(_ bytes: ArraySlice<UInt8>) {
    self.bytes = bytes
    self.position = bytes.startIndex
  }

  @inlinable
  package var offset: Int { position - bytes.startIndex }
  @inlinable
  package var remaining: Int { bytes.endIndex - position }
  @inlinable
  package var isAtEnd: Bool { position == bytes.endIndex }

  @inlinable
  package mutating func readByte() throws(DecodingFailure) -> UInt8 {
    guard position < bytes.endIndex else { throw .truncated(offset: offset) }
    defer { position += 1 }
    return bytes[position]
  }

  @inlinable
  package mutating func readBool() throws(DecodingFailure) -> Bool {
    let at = offset
    switch try readByte() {
    case 0: return false
    case 1: return true
    default: throw .malformed(offset: at, "a boolean that is neither 0 nor 1")
    }
  }

  @inlinable
  package mutating func readFixed<T: FixedWidthInteger>(_ type: T.Type = T.self) throws(DecodingFailure) -> T {
    let size = MemoryLayout<T>.size
    guard remaining >= size else { throw .truncated(offset: offset) }
    var value: T = 0
    withUnsafeMutableBytes(of: &value) { target in
      bytes.withUnsafeBytes { source in
        target.copyMemory(from: UnsafeRawBufferPointer(rebasing: source[self.offset..<self.offset + size]))
      }
    }
    position += size
    return T(littleEndian: value)
  }

  @inlinable
  package mutating func readVarint() throws(DecodingFailure) -> UInt64 {
    let start = offset
    var value: UInt64 = 0
    var shift: UInt64 = 0
    while true {
      let byte = try readByte()
      if shift == 63, byte > 1 { throw .malformed(offset: start, "a variable integer over 64 bits") }
      value |= UInt64(byte & 0x7f) << shift
      if byte < 0x80 { return value }
      shift += 7
      if shift > 63 { throw .malformed(offset: start, "a variable integer over 64 bits") }
    }
  }

  @inlinable
  package mutating func readSigned() throws(DecodingFailure) -> Int64 {
    let raw = try readVarint()
    return Int64(bitPattern: raw >> 1) ^ -Int64(bitPattern: raw & 1)
  }

  /// A count of elements that follow, each at least `minimumSize` bytes long, so that a forged count cannot
  /// make the caller reserve more than the input could hold.
  @inlinable
  package mutating func readCount(minimumSize: Int = 1) throws(DecodingFailure) -> Int {
    let start = offset
    let value = try readVarint()
    // Without the division for a count of bytes, which each key and value has.
    guard value <= UInt64(minimumSize > 1 ? remaining / minimumSize : remaining) else {
      throw .malformed(offset: start, "a count of \(value) that exceeds the bytes that follow")
    }
    return Int(value)
  }

  package mutating func readSlice() throws(DecodingFailure) -> ArraySlice<UInt8> {
    let length = try readCount()
    defer { position += length }
    return bytes[position..<position + length]
  }

  /// The next `count` bytes; the caller knows the length.
  package mutating func readSlice(count: UInt64) throws(DecodingFailure) -> ArraySlice<UInt8> {
    guard count <= UInt64(remaining) else { throw .truncated(offset: offset) }
    defer { position += Int(count) }
    return bytes[position..<position + Int(count)]
  }

  /// All remaining bytes.
  package mutating func readRest() -> ArraySlice<UInt8> {
    defer { position = bytes.endIndex }
    return bytes[position...]
  }

  @inlinable
  package mutating func readBytes() throws(DecodingFailure) -> Bytes {
    let length = try readCount()
    guard length > 0 else { return Bytes() }
    let start = offset
    position += length
    // Copied from a buffer: an array that is filled by a closure costs more.
    return Bytes(bytes.withUnsafeBytes { Array(UnsafeRawBufferPointer(rebasing: $0[start..<start + length])) })
  }

  package mutating func readText() throws(DecodingFailure) -> String {
    let start = offset
    let slice = try readSlice()
    guard let text = String(utf8: slice) else { throw .malformed(offset: start, "text that is not UTF-8") }
    return text
  }

  /// Throws unless everything was read.
  package func finish() throws(DecodingFailure) {
    guard isAtEnd else { throw .trailingBytes(offset: offset) }
  }
}

extension Array {
  /// Elements for which memory is reserved before they have been read.
  @inlinable
  package static var maxAnnouncedElements: Int { 8_192 }

  /// Reserves memory for elements that the input announces. Most need several times as much memory as input, and lists may
  /// be nested, so a forged count could reserve gigabytes. The memory for very many elements grows as they are read.
  @inlinable
  package mutating func reserveCapacity(announced count: Int) {
    reserveCapacity(Swift.min(count, Self.maxAnnouncedElements))
  }
}

extension String {
  /// Nil if the bytes are not valid UTF-8. Most texts are short ASCII names. For those, a full validation would cost as
  /// much as all other work on them.
  package init?(utf8 bytes: ArraySlice<UInt8>) {
    if bytes.allSatisfy({ $0 < 0x80 }) {
      self = String(decoding: bytes, as: UTF8.self)
    } else {
      self.init(validating: bytes, as: UTF8.self)
    }
  }
}
