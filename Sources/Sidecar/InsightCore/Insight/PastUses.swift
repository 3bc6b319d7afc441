import Primitives
import SidecarCore

/// The uses that old logs have recorded, in any order. They show what each TTL would have kept.
package struct PastUses: Sendable {
  private struct Use {
    var key: UInt64
    var at: Int64
    var size: CompactSize
    var isWrite: Bool
  }

  /// What one TTL would have done.
  struct Outcome {
    var hits: Int64 = 0
    /// The cache at the end of the logs.
    var kept = EntryAmount()
  }

  /// They take about 500 MB.
  private static let maxUses = 20_000_000

  private var uses: [Use] = []
  private var (first, last) = (Int64.max, Int64.min)

  package init() {}

  package var isFull: Bool { uses.count >= Self.maxUses }
  package var beginMilliseconds: Int64? { uses.isEmpty ? nil : first }
  var spanMilliseconds: Int64 { uses.isEmpty ? 0 : last - first }

  package mutating func add(_ key: Bytes, at time: Int64, sizeBytes: Int64, isWrite: Bool) {
    uses.append(Use(key: KeyMark.stableHash(key), at: time, size: CompactSize(sizeBytes), isWrite: isWrite))
    (first, last) = (min(first, time), max(last, time))
  }

  /// Reads count from the longest TTL after the start of the logs on. For earlier ones, the use before is not known.
  mutating func outcomes(of ttls: [Int64]) -> [Outcome] {
    var outcomes = ttls.map { _ in Outcome() }
    guard let longest = ttls.max(), !uses.isEmpty else { return outcomes }
    uses.sort { ($0.key, $0.at) < ($1.key, $1.at) }
    for (place, use) in uses.enumerated() {
      let previous = place > 0 && uses[place - 1].key == use.key ? uses[place - 1].at : nil
      let isLast = place + 1 == uses.count || uses[place + 1].key != use.key
      for (index, ttl) in ttls.enumerated() {
        // A second record of the same second may be a copy.
        if let previous, !use.isWrite, use.at >= first + longest, (1...ttl).contains(use.at - previous) {
          outcomes[index].hits += 1
        }
        if isLast, last - use.at <= ttl { outcomes[index].kept += EntryAmount(entries: 1, bytes: use.size.bytes) }
      }
    }
    return outcomes
  }
}
