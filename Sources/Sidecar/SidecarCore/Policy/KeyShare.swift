import Primitives

/// A part of a cache's keys, written as `2/8`: the second of eight equal parts. Several nodes divide one cache in this
/// way, without a word between them.
///
/// A key belongs to the part `CRC-32C(key) mod count + 1`. This never changes: the entries of every node depend on it.
/// `1/4` therefore consists of `1/8` and `5/8`, and in general `n/c` of `n/2c` and `(n+c)/2c`.
package struct KeyShare: Hashable, Sendable {
  /// From 1 to `count`.
  package let number: UInt32
  package let count: UInt32

  /// A thousand nodes of ten million entries each.
  package static let maxCount: UInt32 = 1_024

  package init?(_ number: UInt32, of count: UInt32) {
    guard (1...Self.maxCount).contains(count), (1...count).contains(number) else { return nil }
    self.number = number
    self.count = count
  }

  package init?(text: some StringProtocol) {
    let sides = text.split(separator: "/", omittingEmptySubsequences: false)
    guard sides.count == 2, let number = UInt32(sides[0]), let count = UInt32(sides[1]) else { return nil }
    self.init(number, of: count)
  }

  /// The part to which a key belongs if there are `count` of them.
  package init(of key: Bytes, among count: UInt32) {
    number = Self.hash(key) % count + 1
    self.count = count
  }

  package static func hash(_ key: Bytes) -> UInt32 { CRC32C.checksum(key.array) }

  package var text: String { "\(number)/\(count)" }

  package func owns(_ key: Bytes) -> Bool { owns(hash: Self.hash(key)) }
  package func owns(hash: UInt32) -> Bool { hash % count == number - 1 }

  private static let maxCommonCount: UInt64 = 1 << 20

  /// A part of the keys that belongs to none of these shares; nil if together they have all keys.
  package static func gap(in shares: [KeyShare]) -> KeyShare? {
    guard let finest = shares.max(by: { $0.count < $1.count }) else { return KeyShare(1, of: 1) }
    // The shares repeat after the least common multiple of their counts.
    var period = UInt64(finest.count)
    for share in shares {
      var common = (period, UInt64(share.count))
      while common.1 > 0 { common = (common.1, common.0 % common.1) }
      period *= UInt64(share.count) / common.0
      guard period <= maxCommonCount else { return finest }
    }
    let missing = (0..<UInt32(period)).first { hash in !shares.contains { $0.owns(hash: hash) } }
    return missing.flatMap { KeyShare($0 % finest.count + 1, of: finest.count) }
  }

  /// This part's portion of a limit for the whole cache, rounded up.
  package func part(of whole: Int64) -> Int64 {
    let count = Int64(count)
    return whole / count + (whole % count > 0 ? 1 : 0)
  }
}
