import Primitives

/// Orders entries by their last use, and finds out how many of the oldest must go to free some space.
package struct UseOrder: Sendable {
  package struct Rank: Comparable, Sendable {
    package let usedMilliseconds: Int64
    /// Decides between entries of the same time.
    let name: UInt64
    fileprivate var shuffledName: UInt64 { name.byteSwapped }

    package init(usedMilliseconds: Int64, name: UInt64) {
      self.usedMilliseconds = usedMilliseconds
      self.name = name
    }

    /// The highest rank of an entry that was last used at this time.
    static func last(at milliseconds: Int64) -> Rank { Rank(usedMilliseconds: milliseconds, name: .max) }

    package static func < (one: Rank, other: Rank) -> Bool {
      (one.usedMilliseconds, one.name) < (other.usedMilliseconds, other.name)
    }
  }

  /// What a deletion achieves.
  package struct Gain: Sendable {
    /// How much smaller the folder gets.
    package var folderBytes: Int64
    /// How much free space the disk gains. It is less if files have links elsewhere.
    package var diskBytes: Int64
    /// How many entries of an unknown size go.
    package var unsized: Int32
    /// With `unsized`, it takes one word. A plan has one gain for each of millions of entries.
    private var inodeCount: Int32

    /// How many inodes the disk gains.
    package var inodes: Int64 {
      get { Int64(inodeCount) }
      set { inodeCount = Int32(clamping: newValue) }
    }

    package init(folderBytes: Int64 = 0, diskBytes: Int64 = 0, inodes: Int64 = 0, unsized: Int32 = 0) {
      self.folderBytes = folderBytes
      self.diskBytes = diskBytes
      self.unsized = unsized
      inodeCount = Int32(clamping: inodes)
    }

    /// The sizes may be a client's word, so the sum must not trap.
    package static func += (sum: inout Gain, more: Gain) {
      sum.folderBytes &+= more.folderBytes
      sum.diskBytes &+= more.diskBytes
      sum.unsized &+= more.unsized
      sum.inodes += more.inodes
    }
  }

  private static let chunkEntries = 4_096

  /// Chunks, because an array that grows needs its memory three times for a moment.
  private var chunks: [[(rank: Rank, gain: Gain)]] = []

  package init() {}

  package mutating func add(_ rank: Rank, _ gain: Gain) {
    if chunks.last?.count ?? .max >= Self.chunkEntries { chunks.append([]) }
    chunks[chunks.count - 1].append((rank, gain))
  }

  package mutating func add(_ other: UseOrder) { chunks += other.chunks }

  /// What the deletion of the entries up to this rank achieves.
  package func gain(through rank: Rank?) -> Gain {
    var sum = Gain()
    guard let rank else { return sum }
    for chunk in chunks {
      for entry in chunk where entry.rank <= rank { sum += entry.gain }
    }
    return sum
  }

  /// The hashes of the keys up to this rank.
  package func keys(through rank: Rank) -> Set<UInt64> {
    Set(chunks.joined().lazy.filter { $0.rank <= rank }.map(\.rank.name))
  }

  /// The lowest rank up to which enough is freed, or the highest if none is. Nil if nothing is needed, or nothing is there.
  package func lowestRank(where isEnough: (Rank?) -> Bool) -> Rank? {
    if isEnough(nil) { return nil }
    var tooLow: Rank?
    var enough: Rank?
    // A binary search without sorting: the hash of the name picks a random one among the ranks that are left.
    while let pivot = pivot(above: tooLow, below: enough) {
      if isEnough(pivot) { enough = pivot } else { tooLow = pivot }
    }
    return enough ?? tooLow
  }

  private func pivot(above low: Rank?, below high: Rank?) -> Rank? {
    let left = chunks.joined().lazy.map(\.rank).filter { rank in
      let isAboveLow = low.map { $0 < rank } ?? true
      let isBelowHigh = high.map { rank < $0 } ?? true
      return isAboveLow && isBelowHigh
    }
    return left.min { $0.shuffledName < $1.shuffledName }
  }
}

extension UseOrder.Rank {
  /// Orders the entries that have the same time, for a preview as for the janitor.
  package static func name(of key: UnsafeRawBufferPointer) -> UInt64 {
    var hash = WordHash(seed: 0)
    hash.mix(key)
    return hash.value
  }
}
