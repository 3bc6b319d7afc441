/// A size in four bytes, with seven exact digits, so that it fits beside a remembered lease. Sums stay exact because an
/// entry leaves them with the same rounded size with which it came.
package struct CompactSize: Hashable, Sendable {
  private var value: Float

  package init(_ bytes: Int64 = 0) { value = Float(ByteSum(bytes).bytes) }

  package var bytes: Int64 { Int64(value) }

  /// For files.
  package var bitPattern: UInt32 { value.bitPattern }
  package init?(bitPattern: UInt32) {
    value = Float(bitPattern: bitPattern)
    guard value.isFinite, value.magnitude < 9e18 else { return nil }
  }
}
