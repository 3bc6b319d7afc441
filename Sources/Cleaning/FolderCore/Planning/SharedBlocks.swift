import SpaceRule

/// Counts a file with several hard links once among some entries. It belongs to the entry that stays longest, because
/// its blocks are free only when that one has gone too.
package struct SharedBlocks: Sendable {
  /// What becomes of an entry, in the order in which entries go.
  private enum Fate: Comparable {
    case due(UseOrder.Rank)
    /// It goes if a plan for space reaches it.
    case ranked(UseOrder.Rank)
    /// Something keeps it, even if it is due.
    case kept(UseOrder.Rank)

    var rank: UseOrder.Rank {
      switch self {
      case .due(let rank), .ranked(let rank), .kept(let rank): rank
      }
    }
  }

  private struct File {
    let links: Int
    let bytes: Int64
    /// How many of its links the entries have.
    var names: Int
    var owner: Fate
    var place: FolderPath
  }

  /// By inode.
  private var files: [UInt64: File] = [:]

  package init() {}

  package mutating func add(_ entry: FolderEntry, isDue: Bool = false) {
    guard entry.hasLinks else { return }
    let rank = UseOrder.Rank(entry)
    let fate: Fate = isDue ? .due(rank) : .ranked(rank)
    let place = entry.place
    for (inode, file) in entry.linked {
      add(File(links: file.links, bytes: file.diskBytes, names: file.names, owner: fate, place: place), as: inode)
    }
  }

  /// An entry that was added cannot be deleted, so the deletion of other entries does not free its files.
  package mutating func keep(_ entry: FolderEntry) {
    guard entry.hasLinks else { return }
    let fate = Fate.kept(UseOrder.Rank(entry))
    for inode in entry.linked.keys {
      guard let owner = files[inode]?.owner else { continue }
      files[inode]?.owner = max(owner, fate)
    }
  }

  /// Adds what another thread has found.
  package mutating func add(_ other: SharedBlocks) {
    for (inode, file) in other.files { add(file, as: inode) }
  }

  private mutating func add(_ file: File, as inode: UInt64) {
    guard let known = files[inode] else {
      files[inode] = file
      return
    }
    var merged = known.owner < file.owner ? file : known
    merged.names = known.names + file.names
    files[inode] = merged
  }

  /// What the deletion of this entry achieves, if the entries that go before it are gone.
  package func gain(of entry: FolderEntry) -> UseOrder.Gain {
    var gain = entry.ownGain
    guard entry.hasLinks else { return gain }
    let rank = UseOrder.Rank(entry)
    for inode in entry.linked.keys {
      guard let file = files[inode], file.owner.rank == rank else { continue }
      gain.folderBytes += file.bytes
      let hasLinksElsewhere = file.names < file.links
      if hasLinksElsewhere { continue }
      gain.diskBytes += file.bytes
      gain.inodes += 1
    }
    return gain
  }

  /// Whether `gain` gives each file to the same entry in both.
  package func hasSameOwners(as other: SharedBlocks) -> Bool {
    files.allSatisfy { inode, file in other.files[inode]?.owner.rank == file.owner.rank }
  }

  /// The bytes of the files in each cache.
  package var bytesByPlace: [FolderPath: Int64] {
    files.values.reduce(into: [:]) { $0[$1.place, default: 0] += $1.bytes }
  }
}
