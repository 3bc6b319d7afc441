import FolderCore

/// What one pass over a folder has found and done.
package struct CleaningTotals: Sendable {
  package struct Amount: Sendable {
    package var entries: Int64 = 0
    package var bytes: Int64 = 0

    static func += (sum: inout Amount, more: Amount) {
      (sum.entries, sum.bytes) = (sum.entries + more.entries, sum.bytes + more.bytes)
    }
  }

  /// The folder of one tool, or all entries outside of those.
  package struct Cache: Sendable {
    package static let idleDays: [Int64] = [7, 30, 90]

    package let tool: ToolFolder?
    package internal(set) var all = Amount()
    /// What has gone, or would go.
    package internal(set) var going = Amount()
    /// The space of what is not an entry. It is complete only after a scan.
    package internal(set) var otherBytes: Int64 = 0
    /// What has been unused for each of `idleDays`.
    package internal(set) var idleBytes = SIMD3<Int64>()
  }

  package internal(set) var caches: [Cache] = []
  package internal(set) var kept = KeptPaths()
  /// The due entries that were in use at that moment.
  package internal(set) var busyCount = 0
  /// The part of `going` that is past the TTL, and how many of these entries came into the folder within it.
  package internal(set) var expired = Amount()
  package internal(set) var arrivedCount: Int64 = 0
  /// The old empty folders and dangling links that have gone, or would go.
  package internal(set) var debrisCount = 0
  /// The hashes of the keys that were due, and have stayed.
  var refused: Set<UInt64> = []
  /// The space that no deletion can free.
  var stuckBytes: Int64 = 0
  var links = LinkTable()
  /// Entries were judged before their hard links were known.
  var hasNewLinks = false
  /// The entries that may go for space.
  var order = UseOrder()
  var emptied: Set<FolderPath> = []

  package var all: Amount { caches.reduce(into: Amount()) { $0 += $1.all } }
  package var going: Amount { caches.reduce(into: Amount()) { $0 += $1.going } }

  mutating func index(of tool: ToolFolder?) -> Int {
    if !caches.isEmpty, caches[caches.count - 1].tool === tool { return caches.count - 1 }
    if let known = caches.lastIndex(where: { $0.tool === tool || $0.tool == tool }) { return known }
    caches.append(Cache(tool: tool))
    return caches.count - 1
  }

  /// Adds another part of the same pass.
  mutating func add(_ part: CleaningTotals) {
    for cache in part.caches {
      let index = index(of: cache.tool)
      caches[index].all += cache.all
      caches[index].going += cache.going
      caches[index].otherBytes += cache.otherBytes
      caches[index].idleBytes &+= cache.idleBytes
    }
    (busyCount, stuckBytes, hasNewLinks) = (
      busyCount + part.busyCount, stuckBytes + part.stuckBytes, hasNewLinks || part.hasNewLinks
    )
    refused.formUnion(part.refused)
    expired += part.expired
    arrivedCount += part.arrivedCount
    debrisCount += part.debrisCount
    kept.add(part.kept)
    links.add(part.links)
    order.add(part.order)
    emptied.formUnion(part.emptied)
  }

  /// Adds what an earlier pass has deleted.
  mutating func addDeleted(by earlier: CleaningTotals) {
    expired += earlier.expired
    arrivedCount += earlier.arrivedCount
    debrisCount += earlier.debrisCount
    for cache in earlier.caches {
      let index = index(of: cache.tool)
      caches[index].all += cache.going
      caches[index].going += cache.going
    }
  }
}
