import Primitives

/// Writes JSON objects in the order of the calls, without spaces: the format of the event stream's lines.
package struct JSONWriter: Sendable {
  package private(set) var bytes: [UInt8] = []
  private var needsComma = false

  package init(reserving capacity: Int = 0) { bytes.reserveCapacity(capacity) }

  private mutating func separate() {
    if needsComma { bytes.append(UInt8(ascii: ",")) }
    needsComma = true
  }

  private mutating func open(_ bracket: UInt8) {
    bytes.append(bracket)
    needsComma = false
  }

  private mutating func close(_ bracket: UInt8) {
    bytes.append(bracket)
    needsComma = true
  }

  /// Writes an object as a value, at the top level or in an array.
  package mutating func object(_ body: (inout JSONWriter) -> Void) {
    separate()
    open(UInt8(ascii: "{"))
    body(&self)
    close(UInt8(ascii: "}"))
  }

  private mutating func name(_ name: StaticString) {
    name.withUTF8Buffer { name in
      // Appended at once, because each append costs as much as a short name.
      withUnsafeTemporaryAllocation(of: UInt8.self, capacity: name.count + 4) { text in
        text.initialize(repeating: UInt8(ascii: "\""))
        text[0] = UInt8(ascii: ",")
        _ = text[2...].update(fromContentsOf: name)
        text[name.count + 3] = UInt8(ascii: ":")
        bytes.append(contentsOf: UnsafeBufferPointer(rebasing: text[(needsComma ? 0 : 1)...]))
      }
    }
    needsComma = true
  }

  private mutating func number(_ value: some FixedWidthInteger) {
    if value < 0 { bytes.append(UInt8(ascii: "-")) }
    bytes.appendDecimal(UInt64(value.magnitude))
  }

  package mutating func member(_ name: StaticString, _ value: String) {
    self.name(name)
    quote(value)
  }

  /// Callers in other modules would otherwise run unspecialized code.
  @_specialize(where Number == Int64) @_specialize(where Number == UInt64) @_specialize(where Number == Int)
  package mutating func member<Number: FixedWidthInteger>(_ name: StaticString, _ value: Number) {
    self.name(name)
    number(value)
  }

  /// `milliseconds` since 1970, in the format of `TimestampText`.
  package mutating func member(_ name: StaticString, timestamp milliseconds: Int64) {
    self.name(name)
    bytes.append(UInt8(ascii: "\""))
    TimestampText.append(milliseconds: milliseconds, to: &bytes)
    bytes.append(UInt8(ascii: "\""))
  }

  package mutating func member(_ name: StaticString, _ value: Bool) {
    self.name(name)
    bytes.append(contentsOf: (value ? "true" : "false").utf8)
  }

  /// Writes milliseconds as seconds with a fraction: `12.5`.
  package mutating func member(_ name: StaticString, secondsOfMilliseconds milliseconds: Int64) {
    member(name, thousandths: milliseconds)
  }

  /// Writes a number with a fraction, `12.5` for 12,500.
  package mutating func member(_ name: StaticString, thousandths: Int64) {
    self.name(name)
    let magnitude = thousandths.magnitude
    var fraction = String(magnitude % 1_000)
    fraction = String(repeating: "0", count: 3 - fraction.count) + fraction
    while fraction.count > 1, fraction.last == "0" { fraction.removeLast() }
    bytes.append(contentsOf: "\(thousandths < 0 ? "-" : "")\(magnitude / 1_000).\(fraction)".utf8)
  }

  /// Writes an object whose values are strings, sorted by name.
  package mutating func member(_ name: StaticString, texts: [String: String]) {
    object(name) { writer in
      for (name, text) in texts.sorted(by: { $0.key < $1.key }) {
        writer.separate()
        writer.quote(name)
        writer.bytes.append(UInt8(ascii: ":"))
        writer.quote(text)
      }
    }
  }

  /// Writes an object as a member.
  package mutating func object(_ name: StaticString, _ body: (inout JSONWriter) -> Void) {
    self.name(name)
    open(UInt8(ascii: "{"))
    body(&self)
    close(UInt8(ascii: "}"))
  }

  package mutating func member(_ name: StaticString, texts: [String]) {
    array(name) { writer in
      for text in texts {
        writer.separate()
        writer.quote(text)
      }
    }
  }

  package mutating func member(_ name: StaticString, integers: some Sequence<UInt64>) {
    array(name) { writer in
      for integer in integers {
        writer.separate()
        writer.number(integer)
      }
    }
  }

  /// Writes an array whose elements `body` adds with `object`.
  package mutating func array(_ name: StaticString, _ body: (inout JSONWriter) -> Void) {
    self.name(name)
    open(UInt8(ascii: "["))
    body(&self)
    close(UInt8(ascii: "]"))
  }

  /// Writes any value, at the top level or in an array.
  package mutating func value(_ value: JSONValue) {
    separate()
    switch value {
    case .null: bytes.append(contentsOf: "null".utf8)
    case .bool(let flag): bytes.append(contentsOf: (flag ? "true" : "false").utf8)
    case .integer(let number): self.number(number)
    case .number(let number): bytes.append(contentsOf: String(number).utf8)
    case .text(let text): quote(text)
    case .array(let elements):
      open(UInt8(ascii: "["))
      for element in elements { self.value(element) }
      close(UInt8(ascii: "]"))
    case .object(let members):
      open(UInt8(ascii: "{"))
      for member in members {
        separate()
        quote(member.name)
        bytes.append(UInt8(ascii: ":"))
        needsComma = false
        self.value(member.value)
      }
      close(UInt8(ascii: "}"))
    }
  }

  /// Writes a cache key: as `key` if it is valid UTF-8, otherwise as `key64`.
  package mutating func key(_ key: Bytes) {
    if key.array.allSatisfy({ Self.isPlain($0) && $0 < 0x80 }) {
      // Nearly all keys take this path, which creates no String.
      name("key")
      bytes.append(UInt8(ascii: "\""))
      bytes.append(contentsOf: key.array)
      bytes.append(UInt8(ascii: "\""))
    } else if let text = key.text {
      member("key", text)
    } else {
      member("key64", Base64.text(of: key))
    }
  }

  /// Ends the line, so that the next object starts a new one.
  package mutating func endLine() {
    bytes.append(UInt8(ascii: "\n"))
    needsComma = false
  }

  /// Whether the byte needs no escape in a string.
  private static func isPlain(_ byte: UInt8) -> Bool {
    byte >= 0x20 && byte != 0x7f && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
  }

  private mutating func quote(_ text: String) {
    var text = text
    text.withUTF8 { quote($0) }
  }

  private mutating func quote(_ text: UnsafeBufferPointer<UInt8>) {
    bytes.append(UInt8(ascii: "\""))
    if text.allSatisfy(Self.isPlain) { bytes.append(contentsOf: text) } else { escape(text) }
    bytes.append(UInt8(ascii: "\""))
  }

  private mutating func escape(_ text: UnsafeBufferPointer<UInt8>) {
    for byte in text {
      switch byte {
      case UInt8(ascii: "\""), UInt8(ascii: "\\"):
        bytes.append(UInt8(ascii: "\\"))
        bytes.append(byte)
      case 0x0a: bytes.append(contentsOf: #"\n"#.utf8)
      case 0x0d: bytes.append(contentsOf: #"\r"#.utf8)
      case 0x09: bytes.append(contentsOf: #"\t"#.utf8)
      case 0..<0x20, 0x7f:
        let digits = String(byte, radix: 16)
        bytes.append(contentsOf: "\\u00".utf8)
        if digits.count == 1 { bytes.append(UInt8(ascii: "0")) }
        bytes.append(contentsOf: digits.utf8)
      default: bytes.append(byte)
      }
    }
  }
}

extension [UInt8] {
  /// Appends the value in decimal.
  mutating func appendDecimal(_ value: UInt64) {
    // No number has more digits.
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
      var start = digits.count
      var rest = value
      repeat {
        start -= 1
        digits.initializeElement(at: start, to: UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10))
        rest /= 10
      } while rest > 0
      append(contentsOf: UnsafeBufferPointer(rebasing: digits[start...]))
    }
  }
}

extension JSONValue {
  /// The value as JSON on a single line.
  package var jsonText: String {
    var writer = JSONWriter()
    writer.value(self)
    return String(decoding: writer.bytes, as: UTF8.self)
  }
}
