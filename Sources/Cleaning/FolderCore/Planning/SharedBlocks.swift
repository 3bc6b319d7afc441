import SpaceRule

/// Counts a file with several hard links once among some entries. It belongs to the entry that was used last, because its blocks
/// are free only when that one has gone too.
package struct SharedBlocks: Sendable {
  private struct File {
    let links: Int
    let bytes: Int64
    /// How many of its links the entries have.
    var names: Int
    var owner: UseOrder.Rank
    var place: FolderPath
  }

  /// By inode.
  private var files: [UInt64: File] = [:]

  package init() {}

  package var isEmpty: Bool { files.isEmpty }

  package mutating func add(_ entry: FolderEntry) {
    guard entry.hasLinks else { return }
    let rank = UseOrder.Rank(entry)
    let place = entry.place
    for (inode, file) in entry.linked {
      add(File(links: file.links, bytes: file.diskBytes, names: file.names, owner: rank, place: place), as: inode)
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
    var newest = known.owner < file.owner ? file : known
    newest.names = known.names + file.names
    files[inode] = newest
  }

  /// What the deletion of this entry achieves, if the entries that were used before it go too.
  package func gain(of entry: FolderEntry) -> UseOrder.Gain {
    var gain = entry.ownGain
    guard entry.hasLinks else { return gain }
    let rank = UseOrder.Rank(entry)
    for inode in entry.linked.keys {
      guard let file = files[inode], file.owner == rank else { continue }
      gain.folderBytes += file.bytes
      let hasLinksElsewhere = file.names < file.links
      if hasLinksElsewhere { continue }
      gain.diskBytes += file.bytes
      gain.inodes += 1
    }
    return gain
  }

  /// The bytes of the files in each cache.
  package var bytesByPlace: [FolderPath: Int64] {
    files.values.reduce(into: [:]) { $0[$1.place, default: 0] += $1.bytes }
  }
}
