import Primitives

/// Why the latest entries of one cache were evicted for the sake of another entry, for `why`. The chronicle has only the kind
/// of each reason.
package struct EarlyEnds: Sendable {
  /// Between this many and twice as many are remembered.
  private static let generationCount = 2_000

  /// By the hash of the key.
  private var current: [Int: String] = [:]
  private var previous: [Int: String] = [:]

  package init() {}

  /// `reason` completes "it was evicted because …".
  package mutating func note(_ key: Bytes, because reason: String) {
    if current.count >= Self.generationCount { previous = exchange(&current, with: [:]) }
    current[key.hashValue] = reason
  }

  package func reason(for key: Bytes) -> String? { current[key.hashValue] ?? previous[key.hashValue] }

  /// The reason for each cascade among these evictions, which are in their order. `gone` were deleted before them.
  package static func reasons(among evictions: [EvictionCandidate], after gone: Set<Bytes>) -> [(
    key: Bytes, text: String
  )] {
    var origins = Dictionary(uniqueKeysWithValues: gone.map { ($0, $0) })
    var reasons: [(key: Bytes, text: String)] = []
    for eviction in evictions.reversed() {
      let key = eviction.entry.key
      let lost = eviction.reason == .cascade ? eviction.record.refs.first { origins[$0] != nil } : nil
      let origin = lost.flatMap { origins[$0] }
      origins[key] = origin ?? key
      if let origin { reasons.append((key, "it needs \(origin), which was deleted")) }
    }
    return reasons
  }
}
