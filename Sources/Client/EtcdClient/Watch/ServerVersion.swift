/// A server's version: three numbers, which may be followed by other text.
package struct ServerVersion: Comparable {
  var numbers: [Int]

  package init?(_ text: String) {
    let parts = text.split(separator: ".", omittingEmptySubsequences: false).prefix(3)
    numbers = parts.compactMap { Int($0.prefix { $0.isASCII && $0.isNumber }) }
    guard numbers.count == 3 else { return nil }
  }

  package static func < (left: ServerVersion, right: ServerVersion) -> Bool {
    left.numbers.lexicographicallyPrecedes(right.numbers)
  }

  /// Whether the server answers a progress request only after all events that the answer covers. etcd does so since
  /// 3.4.25 and 3.5.8.
  package var answersProgressInOrder: Bool {
    let isFixed35 = numbers >= [3, 5, 8]
    let isFixed34 = numbers >= [3, 4, 25] && numbers < [3, 5, 0]
    return isFixed35 || isFixed34
  }
}

private func >= (left: [Int], right: [Int]) -> Bool { !left.lexicographicallyPrecedes(right) }
private func < (left: [Int], right: [Int]) -> Bool { left.lexicographicallyPrecedes(right) }
