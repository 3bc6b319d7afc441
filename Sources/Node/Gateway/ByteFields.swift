/// Converts the byte fields of a JSON request to the only form that the decoder reads: padded base64 without escapes.
/// Accepts what any release of etcd 3.5 accepts, and nothing else:
///
/// - JSON escapes: some encoders write `\u003d` for `=`, and `\u002B` for `+`.
/// - Line breaks, which MIME encoders insert.
/// - The URL alphabet, and missing padding if the unused bits are zero.
/// - An array of numbers, each of which is a byte.
struct ByteFields {
  /// The byte fields of the method's requests, in both spellings.
  private let names: Set<String>

  /// - Parameter message: its full name. In the messages of locks and elections, `name` is a byte field, too.
  init(ofRequest message: String) {
    let hasByteNames = message.hasPrefix("v3lockpb.") || message.hasPrefix("v3electionpb.")
    names = Set(["key", "value", "range_end", "rangeEnd"] + (hasByteNames ? ["name"] : []))
  }

  /// The JSON with converted byte fields; copied only if something changes. Text that is not JSON is returned as it is.
  func tidied(_ json: [UInt8]) -> [UInt8] {
    var changes: [(range: Range<Int>, text: [UInt8])] = []
    json.withUnsafeBufferPointer { bytes in
      var position = 0
      while let name = Self.string(in: bytes, from: &position) {
        guard Self.skip(UInt8(ascii: ":"), in: bytes, from: &position), names.contains(Self.text(bytes[name])) else {
          continue
        }
        Self.skipBlanks(in: bytes, from: &position)
        guard position < bytes.count else { return }
        let start = position
        switch bytes[start] {
        case UInt8(ascii: "\""):
          guard let value = Self.string(in: bytes, from: &position) else { return }
          if let text = Base64Text.tidied(bytes[value]) { changes.append((start..<position, text)) }
        case UInt8(ascii: "["):
          guard let end = bytes[start...].firstIndex(of: UInt8(ascii: "]")) else { return }
          guard let values = Self.numbers(bytes[(start + 1)..<end]) else { continue }
          changes.append((start..<(end + 1), Base64Text.quoted(values)))
          position = end + 1
        default: continue
        }
      }
    }
    guard !changes.isEmpty else { return json }
    var result: [UInt8] = []
    result.reserveCapacity(json.count)
    var copied = 0
    for change in changes {
      result += json[copied..<change.range.lowerBound]
      result += change.text
      copied = change.range.upperBound
    }
    return result + json[copied...]
  }

  // MARK: JSON

  /// Moves past the next string and returns the range between its quotes; nil if there is none.
  private static func string(in bytes: UnsafeBufferPointer<UInt8>, from position: inout Int) -> Range<Int>? {
    while position < bytes.count, bytes[position] != UInt8(ascii: "\"") { position += 1 }
    position += 1
    let start = position
    while position < bytes.count {
      switch bytes[position] {
      case UInt8(ascii: "\""):
        position += 1
        return start..<(position - 1)
      case UInt8(ascii: "\\"): position += 2
      default: position += 1
      }
    }
    return nil
  }

  private static func skipBlanks(in bytes: UnsafeBufferPointer<UInt8>, from position: inout Int) {
    while position < bytes.count, JSONValues.isBlank(bytes[position]) { position += 1 }
  }

  private static func skip(_ mark: UInt8, in bytes: UnsafeBufferPointer<UInt8>, from position: inout Int) -> Bool {
    skipBlanks(in: bytes, from: &position)
    guard position < bytes.count, bytes[position] == mark else { return false }
    position += 1
    return true
  }

  private static func text(_ name: Slice<UnsafeBufferPointer<UInt8>>) -> String {
    String(decoding: name.contains(UInt8(ascii: "\\")) ? Base64Text.unescaped(name) ?? [] : Array(name), as: UTF8.self)
  }

  /// Parses numbers from 0 to 255, separated by commas.
  private static func numbers(_ list: Slice<UnsafeBufferPointer<UInt8>>) -> [UInt8]? {
    let parts = String(decoding: list, as: UTF8.self).split(separator: ",", omittingEmptySubsequences: false)
    if parts.count == 1, parts[0].allSatisfy(\.isWhitespace) { return [] }
    var values: [UInt8] = []
    for part in parts {
      let digits = part.drop(while: \.isWhitespace).prefix { !$0.isWhitespace }
      guard let value = UInt8(digits), String(value) == digits else { return nil }
      values.append(value)
    }
    return values
  }
}
