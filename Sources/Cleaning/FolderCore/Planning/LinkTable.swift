/// The files with several hard links that one scan has found among the entries of a folder.
package struct LinkTable: Sendable {
  private var files: [UInt64: FolderEntry.LinkedFile] = [:]
  /// The files that had all their links in the folder at an earlier scan, and have got no new one. Their missing links
  /// are in the trash.
  private var enclosed: Set<UInt64> = []

  package init() {}

  package mutating func add(_ entry: FolderEntry, after earlier: LinkTable) {
    for (inode, file) in entry.linked {
      if let known = files.updateValue(file, forKey: inode) { files[inode]?.names += known.names }
      if !earlier.hasOutsideLink(inode, file) { enclosed.insert(inode) }
    }
  }

  /// Adds what another thread has found.
  package mutating func add(_ other: LinkTable) {
    for (inode, file) in other.files {
      if let known = files.updateValue(file, forKey: inode) { files[inode]?.names += known.names }
    }
    enclosed.formUnion(other.enclosed)
  }

  /// False if the entry has links that are newer than the scan.
  package func knows(_ entry: FolderEntry) -> Bool { entry.linked.allSatisfy { known($0, $1) != nil } }

  /// The entry's share of the disk. The entries that have links to a file divide its blocks. A new link counts nothing,
  /// because the older ones still count the whole file.
  package func diskBytes(of entry: FolderEntry) -> Int64 {
    entry.linked.reduce(entry.ownBytes) { sum, link in
      sum + (known(link.key, link.value).map { link.value.diskBytes * Int64(link.value.names) / Int64($0.names) } ?? 0)
    }
  }

  /// Whether links from outside of the folder hold three quarters of the entry's blocks. A new link may be outside.
  package func isLinkedOutside(_ entry: FolderEntry) -> Bool {
    let outside = entry.linked.lazy.filter(hasOutsideLink)
    return !outside.isEmpty && 4 * outside.reduce(0) { $0 + $1.value.diskBytes } >= 3 * entry.diskBytes
  }

  private func known(_ inode: UInt64, _ file: FolderEntry.LinkedFile) -> FolderEntry.LinkedFile? {
    files[inode].flatMap { file.links <= $0.links ? $0 : nil }
  }

  private func hasOutsideLink(_ inode: UInt64, _ file: FolderEntry.LinkedFile) -> Bool {
    known(inode, file).map { $0.names < $0.links && !enclosed.contains(inode) } ?? true
  }
}
