/// The function that names the blobs of a call: a value of REAPI's `DigestFunction`.
package struct DigestFunction: Hashable, Sendable {
  private static let sha256: UInt64 = 1
  /// The seven older functions are told apart by the length of their hashes.
  private static let names: [UInt64: String] = [8: "sha256tree", 9: "blake3", 10: "gitsha1"]

  private let number: UInt64

  /// 0 if the client does not say it, which is permitted for the older functions.
  package init(_ number: UInt64 = 0) { self.number = number }

  /// The function's part in the name of a resource; nil if it has none.
  var name: String? { Self.names[number] }

  package var mayBeSHA256: Bool { number <= Self.sha256 }
}
