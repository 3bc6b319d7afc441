/// The name of a file or a folder, and the parts by which it is looked up. A walk reads millions, so nothing here allocates.
struct Name {
  /// A run of this many hex digits is a digest.
  private static let minHexDigits = 20
  /// So is a run of this many digits and small letters, as ccache and Nix write them.
  private static let minBase32Digits = 28
  /// A short commit has seven hex digits, and a part of a UUID has four.
  private static let minShortHashDigits = 4
  /// This many letters and digits in a row are an ID, such as a ULID, and not a word with a number.
  private static let minIDLength = 12
  private static let dot = UInt8(ascii: ".")

  let bytes: UnsafeBufferPointer<UInt8>

  init(_ bytes: UnsafeBufferPointer<UInt8>) { self.bytes = bytes }

  private init(_ part: Slice<UnsafeBufferPointer<UInt8>>) { bytes = UnsafeBufferPointer(rebasing: part) }

  var isHidden: Bool { bytes.first == Self.dot }
  var hasDigit: Bool { bytes.contains(where: \.isDigit) }
  var isHex: Bool { bytes.allSatisfy(\.isHexDigit) }

  var hasDigest: Bool {
    hasRun(of: Self.minHexDigits) { $0.isHexDigit }
      || hasRun(of: Self.minBase32Digits) { $0.isDigit || $0.isSmallLetter }
  }

  @inline(__always)
  func hasRun(of length: Int, where belongs: (UInt8) -> Bool) -> Bool {
    guard bytes.count >= length else { return false }
    var run = 0
    for byte in bytes {
      run = belongs(byte) ? run + 1 : 0
      if run == length { return true }
    }
    return false
  }

  /// The dot that begins a hidden name does not count.
  private var lastDot: Int? { bytes.lastIndex(ofByte: Self.dot).flatMap { $0 > 0 ? $0 : nil } }

  var fileExtension: Name? { lastDot.map { Name(bytes[($0 + 1)...]) } }
  var withoutExtension: Name { lastDot.map { Name(bytes[..<$0]) } ?? self }

  /// The part before all extensions: `a-1.2` of `a-1.2.meta.json`.
  var stem: Name {
    guard lastDot != nil else { return self }
    let end = bytes.indices.dropFirst().dropLast().first { bytes[$0] == Self.dot && bytes[$0 + 1].isLetter }
    return end.map { Name(bytes[..<$0]) } ?? self
  }

  var firstWord: Name { Name(bytes.drop { !$0.isLetter }.prefix(while: \.isLetter)) }

  /// The last word apart from a version: `Meta` of `vfsMeta`, and `index` of `index-v5`. A hash has no words.
  var lastWord: Name {
    guard let last = bytes.lastIndex(where: \.isLetter), !isInHash(last) else { return Name(bytes[..<0]) }
    var first = last
    while first > 0, bytes[first - 1].isLetter {
      let beginsWord = bytes[first].isCapital && bytes[first - 1].isSmallLetter
      if beginsWord { break }
      first -= 1
    }
    let isVersion = first == last && bytes[first] == UInt8(ascii: "v")
    return isVersion ? Name(bytes[..<first]).lastWord : Name(bytes[first...last])
  }

  /// The same if the name has no other word, and otherwise nothing: `k8s-manifests` is not `manifests`.
  var onlyWord: Name {
    let word = lastWord
    return word.bytes.baseAddress == firstWord.bytes.baseAddress ? word : Name(bytes[..<0])
  }

  /// Whether the letters and digits around this position are a hash.
  private func isInHash(_ position: Int) -> Bool {
    let start = bytes[..<position].lastIndex { !$0.isLetter && !$0.isDigit }.map { $0 + 1 } ?? 0
    let run = Name(bytes[start...].prefix { $0.isLetter || $0.isDigit })
    guard run.hasDigit else { return false }
    let isShortHash = run.isHex && run.bytes.count >= Self.minShortHashDigits
    return isShortHash || run.bytes.count >= Self.minIDLength
  }

  /// `text` must be in small letters. The name may be in any case.
  func contains(_ text: String) -> Bool {
    stride(from: 0, through: bytes.count - text.utf8.count, by: 1).contains { has(text, at: $0) }
  }

  func ends(with text: String) -> Bool {
    bytes.count >= text.utf8.count && has(text, at: bytes.count - text.utf8.count)
  }

  private func has(_ text: String, at start: Int) -> Bool {
    zip(bytes[start...], text.utf8).allSatisfy { $0.lowercased == $1 }
  }

  /// FNV-1a of the name in small letters.
  var hash: UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1.lowercased)) &* 0x100_0000_01b3 }
  }
}

/// Values by name, in any letter case.
struct NameTable<Value: Sendable>: Sendable {
  private var values: [UInt64: Value] = [:]

  /// Each row has a value, and its names with spaces between them.
  init(_ rows: KeyValuePairs<Value, String>) {
    for (value, names) in rows {
      for name in names.split(whereSeparator: \.isWhitespace) {
        values[Array(name.utf8).withUnsafeBufferPointer { Name($0).hash }] = value
      }
    }
  }

  subscript(name: Name) -> Value? { values[name.hash] }
}

extension UInt8 {
  var isDigit: Bool { UInt8(ascii: "0")...UInt8(ascii: "9") ~= self }
  /// It does not tell digits from letters by a branch, which the processor cannot predict in a digest.
  var isHexDigit: Bool {
    // One bit for each character from "0" on: the ten digits, "A" to "F", and "a" to "f".
    let hexDigits: UInt64 = 0x3ff | 0x3f << 17 | 0x3f << 49
    return hexDigits >> (self &- UInt8(ascii: "0")) & 1 == 1
  }

  fileprivate var isSmallLetter: Bool { UInt8(ascii: "a")...UInt8(ascii: "z") ~= self }
  fileprivate var isCapital: Bool { UInt8(ascii: "A")...UInt8(ascii: "Z") ~= self }
  fileprivate var isLetter: Bool { isSmallLetter || isCapital }
  fileprivate var lowercased: UInt8 { isCapital ? self + (UInt8(ascii: "a") - UInt8(ascii: "A")) : self }
}
