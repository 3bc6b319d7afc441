/// A sum of entries' sizes. Clients report those, so it may not fit into 64 bits. It stays exact, and is right again when the
/// large entries have gone.
package struct ByteSum: Hashable, Sendable {
  /// One EiB. Several sums of this size can be added without a check.
  package static let mostBytes: Int64 = 1 << 60

  private var exact: Int128

  package init(_ bytes: Int64 = 0) { exact = Int128(bytes) }

  package init(of sizes: some Sequence<Int64>) { exact = sizes.reduce(0) { $0 + Int128($1) } }

  /// The sum, cut off at `mostBytes` in either direction.
  package var bytes: Int64 { min(max(Int64(clamping: exact), -Self.mostBytes), Self.mostBytes) }

  package mutating func add(_ bytes: Int64, times count: Int64 = 1) { exact += Int128(bytes) * Int128(count) }
  package mutating func add(_ other: ByteSum) { exact += other.exact }
  package mutating func subtract(_ other: ByteSum) { exact -= other.exact }

  /// For a sum that only grows.
  package static func add(_ bytes: Int64, to total: inout Int64) {
    var sum = ByteSum(total)
    sum.add(bytes)
    total = sum.bytes
  }
}
