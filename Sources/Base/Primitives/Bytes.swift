import Glibc

/// A key or a value: uninterpreted bytes, ordered as etcd orders them (unsigned, lexicographic, a prefix first).
/// A struct of its own instead of `[UInt8]`: the order is defined once, and the representation can change without
/// changes to the callers.
@usableFromInline
package struct Bytes: Hashable, Sendable {
  @usableFromInline package var array: [UInt8]

  @inlinable
  package init(_ array: [UInt8] = []) { self.array = array }

  @inlinable
  package init(_ text: some StringProtocol) { self.array = Array(text.utf8) }

  @inlinable
  package init(_ bytes: some Sequence<UInt8>) { self.array = Array(bytes) }

  /// Compares and hashes all bytes at once, while an array goes through its elements.
  @inlinable
  package static func == (left: Bytes, right: Bytes) -> Bool {
    left.array.count == right.array.count && left.compare(right) == 0
  }

  @inlinable
  package func hash(into hasher: inout Hasher) {
    hasher.combine(array.count)
    array.withUnsafeBytes { hasher.combine(bytes: $0) }
  }

  @inlinable
  package var count: Int { array.count }

  @inlinable
  package var isEmpty: Bool { array.isEmpty }

  @inlinable
  package subscript(index: Int) -> UInt8 { array[index] }

  /// The bytes as text when they are valid UTF-8.
  package var text: String? { String(validating: array, as: UTF8.self) }

  @inlinable
  package func hasPrefix(_ prefix: Bytes) -> Bool {
    let count = prefix.array.count
    guard count > 0 else { return true }
    guard array.count >= count else { return false }
    return array.withUnsafeBytes { mine in
      prefix.array.withUnsafeBytes { theirs in memcmp(mine.baseAddress!, theirs.baseAddress!, count) == 0 }
    }
  }

  /// The smallest key after every key that starts with this prefix: the `range_end` of a prefix query.
  /// Nil for the empty prefix and for a run of 0xff, whose range has no upper bound.
  package var prefixEnd: Bytes? {
    var end = array
    while let last = end.last {
      if last < 0xff {
        end[end.count - 1] = last + 1
        return Bytes(end)
      }
      end.removeLast()
    }
    return nil
  }

  /// The next key in order: this one with a zero byte appended.
  package var successor: Bytes { Bytes(array + [0]) }

  package static func + (left: Bytes, right: Bytes) -> Bytes { Bytes(left.array + right.array) }
}

extension Bytes: Comparable {
  @inlinable
  package static func < (left: Bytes, right: Bytes) -> Bool { left.compare(right) < 0 }

  /// Negative, zero or positive, like memcmp.
  @inlinable
  package func compare(_ other: Bytes) -> Int {
    array.withUnsafeBytes { mine in other.array.withUnsafeBytes { theirs in Self.compare(mine, theirs) } }
  }

  @inlinable
  package static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
    let common = min(left.count, right.count)
    if common > 0 {
      let order = memcmp(left.baseAddress!, right.baseAddress!, common)
      if order != 0 { return Int(order) }
    }
    return left.count - right.count
  }
}

extension Bytes: ExpressibleByStringLiteral, ExpressibleByArrayLiteral {
  @inlinable
  package init(stringLiteral text: String) { self.init(text) }
  @inlinable
  package init(arrayLiteral elements: UInt8...) { self.init(elements) }
}

extension Bytes: CustomStringConvertible {
  /// Text where it is printable ASCII, `\xNN` elsewhere.
  @usableFromInline
  package var description: String {
    var text = ""
    for byte in array {
      if (0x20..<0x7f).contains(byte), byte != UInt8(ascii: "\\") {
        text.unicodeScalars.append(Unicode.Scalar(byte))
      } else {
        let digits = String(byte, radix: 16)
        text += "\\x" + (digits.count == 1 ? "0" : "") + digits
      }
    }
    return text
  }
}
