import FolderCore
import FolderIO
import Glibc

/// What `leasehold clean` is asked to reach. The size limit is that of each folder. Folders on one disk share the minimum free
/// space, and the least recently used entries of all of them go first.
package struct CleaningLimits {
  /// Entries that turn out to be in use leave a gap, which the next round fills.
  private static let maxRounds = 4
  /// A disk's own bookkeeping moves its free space a little, so a hundredth more is freed than is missing.
  private static let slackShare: Int64 = 100

  private let ttlMilliseconds: Int64?
  package let maxBytes: Int64?
  /// Takes the size of the disk.
  private let minFreeBytes: ((Int64) -> Int64)?

  package init(ttlMilliseconds: Int64?, maxBytes: Int64?, minFreeBytes: ((Int64) -> Int64)?) {
    (self.ttlMilliseconds, self.maxBytes, self.minFreeBytes) = (ttlMilliseconds, maxBytes, minFreeBytes)
  }

  /// How much free space the folder's disk lacks.
  package func shortage(of cleaner: FolderCleaner) -> Int64 {
    guard let minFreeBytes, let space = cleaner.folder.root.space else { return 0 }
    return max(0, minFreeBytes(space.totalBytes) - space.freeBytes)
  }

  /// Chooses what is due in each folder. Only a limit of space needs a walk for that.
  package func plan(_ cleaners: [FolderCleaner]) {
    for cleaner in cleaners {
      cleaner.choice = .init(
        ttlMilliseconds: ttlMilliseconds, maxBytes: maxBytes ?? .max, refused: cleaner.totals.refused)
    }
    for pool in Dictionary(grouping: cleaners, by: \.folder.root.mount.pool).values {
      let shortage = shortage(of: pool[0])
      guard maxBytes != nil || shortage > 0 else { continue }
      let found = pool.map { $0.run(.rank) }
      let ranks = found.map { found in
        let limit = maxBytes ?? .max
        // As under `watch`: if the stuck entries alone exceed the limit, it applies to the others.
        let counted = found.all.bytes - found.going.bytes - (found.stuckBytes > limit ? found.stuckBytes : 0)
        return found.order.lowestRank { counted - found.order.bytes(through: $0) <= limit }
      }
      let shared = found.reduce(into: UseOrder()) { $0.add($1.order) }.lowestRank { rank in
        zip(found, ranks).reduce(0) { $0 + $1.0.going.bytes + $1.0.order.bytes(through: Self.higher(rank, $1.1)) }
          >= shortage + shortage / Self.slackShare
      }
      for (cleaner, rank) in zip(pool, ranks) { cleaner.choice.through = Self.higher(rank, shared) }
    }
  }

  private static func higher(_ one: UseOrder.Rank?, _ other: UseOrder.Rank?) -> UseOrder.Rank? {
    [one, other].compactMap(\.self).max()
  }

  /// Deletes what was planned. Returns true if the disk has not gained what was deleted for it.
  package func delete(_ cleaners: [FolderCleaner]) -> Bool {
    let before = cleaners.map(shortage)
    for round in 1...Self.maxRounds {
      if round > 1 { plan(cleaners) }
      for cleaner in cleaners { cleaner.delete() }
      for cleaner in cleaners where shortage(of: cleaner) > 0 { cleaner.folder.root.syncDisk() }
      let isFruitless = zip(cleaners, before).contains { cleaner, before in
        shortage(of: cleaner) > 0 && max(0, 2 * (before - shortage(of: cleaner))) < cleaner.totals.going.bytes
      }
      let hasGap = cleaners.contains { $0.choice.through != nil && !$0.totals.refused.isSubset(of: $0.choice.refused) }
      guard hasGap, !isFruitless else { return isFruitless }
    }
    return false
  }
}
