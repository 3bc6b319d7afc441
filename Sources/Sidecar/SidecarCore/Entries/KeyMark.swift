import Primitives

/// Stands for a key in 12 bytes. Any two of ten million keys have the same mark with a probability of 10⁻¹⁵. The first
/// part depends on a secret of this process, so nobody can choose such keys.
package struct KeyMark: Hashable, Sendable {
  private let tag: UInt64
  /// The same in every process.
  let check: UInt32

  package init(_ key: Bytes) {
    tag = UInt64(bitPattern: Int64(key.hashValue))
    check = UInt32(truncatingIfNeeded: Self.stableHash(key))
  }

  /// The mark of a slot that is not filled yet.
  init() {
    tag = 0
    check = 0
  }

  /// The same in every process. The chronicle stores it, so it must not change.
  package static func stableHash(_ key: Bytes) -> UInt64 {
    var hash = WordHash(seed: 1)
    key.array.withUnsafeBytes { hash.mix($0) }
    return hash.value
  }

  var indexHash: UInt32 { UInt32(truncatingIfNeeded: tag >> 32) }

  /// Spreads keys evenly over shards, by other bits than `indexHash`.
  package func shard(of count: Int) -> Int { Int(UInt32(truncatingIfNeeded: tag)) % count }
}
