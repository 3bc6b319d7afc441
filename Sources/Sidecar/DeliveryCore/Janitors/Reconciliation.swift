/// Matches the listing of a folder or a bucket with the sidecar's entries. A `name` is the hash of a file's path.
package struct Reconciliation: Sendable {
  package struct Known: Sendable {
    package let sizeBytes: Int64
    package let usedUntilMilliseconds: Int64
    let idleAtAdoptionSeconds: UInt32
    package let isLive: Bool
    package let isDue: Bool

    /// The last use that the sidecar has recorded.
    package func lastUseMilliseconds(windowMilliseconds: Int64) -> Int64 {
      usedUntilMilliseconds - windowMilliseconds - Int64(idleAtAdoptionSeconds) * 1_000
    }
  }

  /// The entries that the listing has not shown yet.
  private var unmatched: [UInt64: Known]

  package init(expectedEntries: Int = 0) { unmatched = Dictionary(minimumCapacity: expectedEntries) }

  package mutating func expect(_ entry: JanitorAnswer.Entry, as name: UInt64) {
    unmatched[name] = Known(
      sizeBytes: entry.sizeBytes, usedUntilMilliseconds: entry.usedUntilMilliseconds,
      idleAtAdoptionSeconds: entry.idleAtAdoptionSeconds, isLive: entry.isLive, isDue: entry.isDue)
  }

  /// Takes a file of the listing. Returns nil if it has no entry.
  package mutating func match(_ name: UInt64) -> Known? { unmatched.removeValue(forKey: name) }

  package var hasMissing: Bool { unmatched.values.contains(where: \.isLive) }

  /// Whether the entry was live before the listing, and was not in it.
  package func isMissing(_ name: UInt64) -> Bool { unmatched[name]?.isLive == true }
}
