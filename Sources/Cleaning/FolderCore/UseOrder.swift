/// Orders entries by the times of their files, and finds out how many of the oldest must go to free some space.
package struct UseOrder: Sendable {
  package struct Rank: Comparable, Sendable {
    package let usedMilliseconds: Int64
    /// Decides between files of the same time.
    private let name: UInt64
    fileprivate var shuffledName: UInt64 { name.byteSwapped }

    package init(_ entry: FolderEntry) {
      let changed = entry.age(.byUse) == .byArrival ? entry.times.changed : 0
      (usedMilliseconds, name) = (max(entry.times.accessed, entry.times.written, changed), pathHash(entry.path))
    }

    package static func < (one: Rank, other: Rank) -> Bool {
      (one.usedMilliseconds, one.name) < (other.usedMilliseconds, other.name)
    }
  }

  private static let chunkEntries = 4_096

  /// Chunks, because an array that grows needs its memory three times for a moment.
  private var chunks: [[(rank: Rank, bytes: Int64)]] = []

  package init() {}

  package mutating func add(_ entry: FolderEntry, bytes: Int64) {
    if chunks.last?.count ?? .max >= Self.chunkEntries { chunks.append([]) }
    chunks[chunks.count - 1].append((Rank(entry), bytes))
  }

  package mutating func add(_ other: UseOrder) { chunks += other.chunks }

  /// The bytes of the entries up to this rank.
  package func bytes(through rank: Rank?) -> Int64 {
    guard let rank else { return 0 }
    return chunks.reduce(0) { sum, chunk in chunk.reduce(sum) { $0 + ($1.rank <= rank ? $1.bytes : 0) } }
  }

  /// The lowest rank up to which enough is freed, or the highest if none is. Nil if nothing is needed, or nothing is there.
  package func lowestRank(where isEnough: (Rank?) -> Bool) -> Rank? {
    if isEnough(nil) { return nil }
    var (tooLow, enough): (Rank?, Rank?) = (nil, nil)
    // A binary search without sorting: the hash of the name picks a random one among the ranks that are left.
    while let pivot = pivot(above: tooLow, below: enough) {
      if isEnough(pivot) { enough = pivot } else { tooLow = pivot }
    }
    return enough ?? tooLow
  }

  private func pivot(above low: Rank?, below high: Rank?) -> Rank? {
    let left = chunks.joined().lazy.map(\.rank).filter { rank in
      low.map { $0 < rank } != false && high.map { rank < $0 } != false
    }
    return left.min { $0.shuffledName < $1.shuffledName }
  }
}
