extension String {
  /// Shows control characters as `\x1b`, and those that change the direction of text as `\u202e`. So the text can neither control
  /// the terminal nor pass for another text.
  package var printable: String {
    guard unicodeScalars.contains(where: Self.needsEscape) else { return self }
    return unicodeScalars.reduce(into: "") { text, scalar in
      guard Self.needsEscape(scalar) else { return text.unicodeScalars.append(scalar) }
      let digits = String(scalar.value, radix: 16)
      let isByte = scalar.value <= UInt8.max
      text += (isByte ? "\\x" : "\\u") + String(repeating: "0", count: (isByte ? 2 : 4) - digits.count) + digits
    }
  }

  private static func needsEscape(_ scalar: Unicode.Scalar) -> Bool {
    scalar.properties.generalCategory == .control || scalar.properties.isBidiControl
  }
}
