import Primitives

/// The order in which a limit on space takes the files of Bazel and Nix. The janitors, `clean` and the previews all follow it.
///
/// A referrer and the blobs that only it names share one rank, that of the latest use among them. So a limit takes all of them
/// or none, in whichever order they have arrived. No file ranks before one that needs it, or before its own last use.
package struct ReferenceRanks: Sendable {
  package struct Rank: Hashable, Comparable, Sendable {
    package let usedMilliseconds: Int64
    /// The length of the chain of referrers from which it has its time.
    fileprivate let depth: UInt32
    fileprivate let keyHash: UInt32

    /// Orders the ranks that have the same time.
    package var name: UInt64 { UInt64(depth) << 32 | UInt64(keyHash) }

    package static func < (one: Rank, other: Rank) -> Bool {
      (one.usedMilliseconds, one.name) < (other.usedMilliseconds, other.name)
    }
  }

  /// The files that are there, each with its own last use.
  package struct Files: Sendable {
    fileprivate var lastUses: [ReferenceGraph.Name: Int64] = [:]
    fileprivate var pinned: Set<ReferenceGraph.Name> = []

    package init() {}

    package mutating func add(_ key: Bytes, usedAt milliseconds: Int64, isPinned: Bool = false) {
      lastUses[key.hashValue] = milliseconds
      if isPinned { pinned.insert(key.hashValue) }
    }
  }

  /// The use of a blob with more referrers says nothing about any of them.
  private static let maxSharingReferrers = 8

  private var ranks: [ReferenceGraph.Name: Rank] = [:]
  private var namedByPinned: Set<ReferenceGraph.Name> = []

  /// Its cost grows with the number of references.
  package init(of files: Files, in graph: ReferenceGraph) {
    ranks.reserveCapacity(files.lastUses.count)
    for key in graph.orderOfDeletion(graph.referrers.values.map(\.key)) {
      let name = key.hashValue
      guard let referrer = graph.referrers[name], let ownUse = files.lastUses[name] else { continue }
      let use = max(ownUse, Self.useOfBlobs(of: referrer, files, graph))
      let rank = Self.rank(of: key, usedAt: use, after: ranks[name])
      ranks[name] = rank
      for named in referrer.names where files.lastUses[named] ?? .min <= rank.usedMilliseconds {
        ranks[named] = max(rank, ranks[named] ?? rank)
      }
      if files.pinned.contains(name) || namedByPinned.contains(name) { namedByPinned.formUnion(referrer.names) }
    }
  }

  package var hasPins: Bool { !namedByPinned.isEmpty }

  /// Whether a pinned referrer needs this file.
  package func isPinned(_ key: Bytes) -> Bool { namedByPinned.contains(key.hashValue) }

  /// Nil if the file ranks by itself: it has no references, or was used later than all that name it.
  package func rank(of key: Bytes, usedAt milliseconds: Int64 = .min) -> Rank? {
    ranks[key.hashValue].flatMap { $0.usedMilliseconds >= milliseconds ? $0 : nil }
  }

  /// A referrer without a blob of its own frees next to nothing, so it waits for the first of those that it shares.
  private static func useOfBlobs(of referrer: ReferenceGraph.Referrer, _ files: Files, _ graph: ReferenceGraph) -> Int64
  {
    if let archive = referrer.archive { return files.lastUses[archive.hashValue] ?? .min }
    var latestOwn: Int64?
    var earliestShared: Int64?
    for name in referrer.names where graph.referrers[name] == nil {
      guard let use = files.lastUses[name], let referrerCount = graph.namedBy[name]?.count else { continue }
      if referrerCount == 1 {
        latestOwn = max(use, latestOwn ?? use)
      } else if referrerCount <= maxSharingReferrers {
        earliestShared = min(use, earliestShared ?? use)
      }
    }
    return latestOwn ?? earliestShared ?? .min
  }

  private static func rank(of key: Bytes, usedAt use: Int64, after lastReferrer: Rank?) -> Rank {
    var hash = WordHash(seed: 0)
    key.array.withUnsafeBytes { hash.mix($0) }
    let keyHash = UInt32(truncatingIfNeeded: hash.value)
    guard let lastReferrer, lastReferrer.usedMilliseconds >= use else {
      return Rank(usedMilliseconds: use, depth: 0, keyHash: keyHash)
    }
    return Rank(usedMilliseconds: lastReferrer.usedMilliseconds, depth: lastReferrer.depth + 1, keyHash: keyHash)
  }
}
