/// A decimal number and the unit after it, as users write them: `7d`, `1.5TB`, `2 weeks`.
struct TypedAmount {
  private static let maxDecimals = 9

  /// The number without its point.
  private let digits: Int64
  /// 1, 10, 100 and so on.
  private let divisor: Int64
  let unit: Substring

  /// Takes an amount from the beginning of the text. Nil if the text does not begin with a number.
  init?(from text: inout Substring) {
    let number = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
    let parts = number.split(separator: ".", omittingEmptySubsequences: false)
    let decimals = parts.count == 2 ? parts[1].count : 0
    guard parts.count <= 2, !parts.contains(""), decimals <= Self.maxDecimals, let digits = Int64(parts.joined())
    else { return nil }
    self.digits = digits
    divisor = (0..<decimals).reduce(1) { power, _ in power * 10 }
    text = text.dropFirst(number.count).drop { $0 == " " }
    unit = text.prefix { $0.isASCII && $0.isLetter }
    text = text.dropFirst(unit.count).drop { $0 == " " }
  }

  /// The amount in units that are `factor` times smaller, rounded down. Nil if it exceeds 64 bits.
  func times(_ factor: Int64) -> (value: Int64, isExact: Bool)? {
    let (quotient, remainder) = (Int128(digits) * Int128(factor)).quotientAndRemainder(dividingBy: Int128(divisor))
    return Int64(exactly: quotient).map { ($0, remainder == 0) }
  }
}
