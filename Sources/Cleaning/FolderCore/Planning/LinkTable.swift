/// The files with several hard links that one scan has found among the entries of a folder.
package struct LinkTable: Sendable {
  private var files: [UInt64: FolderEntry.LinkedFile] = [:]
  /// The files that had all their links in the folder at an earlier scan, and have got no new one. Their missing links
  /// are in the trash.
  private var enclosed: Set<UInt64> = []
  /// The entries that divide a file among them. Only a scan after another one knows at the first name that more will follow.
  private var sharers: [UInt64: [FolderPath]] = [:]
  /// How many names of a file have been deleted since the scan.
  private var deletedNames: [UInt64: Int] = [:]
  /// The shared files whose parts have changed since `takeEntriesWithNewShares`.
  private var redivided: Set<UInt64> = []

  /// For each file that the scan has not seen with links, the hash of the one entry that counts it.
  private var claimants: [UInt64: UInt64] = [:]
  /// The reverse. A deleted entry may have lost its other links, and the disk gives its inodes to new files.
  private var claims: [UInt64: [UInt64]] = [:]

  package init() {}

  package var hasClaims: Bool { !claims.isEmpty }

  package mutating func add(_ entry: FolderEntry, after earlier: LinkTable) {
    for (inode, file) in entry.linked {
      if let known = files.updateValue(file, forKey: inode) { files[inode]?.names += known.names }
      if !earlier.hasOutsideLink(inode, file) { enclosed.insert(inode) }
      if let all = earlier.files[inode], all.names > file.names { sharers[inode, default: []].append(entry.path) }
    }
  }

  /// Adds what another thread has found.
  package mutating func add(_ other: LinkTable) {
    for (inode, file) in other.files {
      if let known = files.updateValue(file, forKey: inode) { files[inode]?.names += known.names }
    }
    enclosed.formUnion(other.enclosed)
  }

  /// The entries that still have the files of a deleted entry get its shares.
  package mutating func noteDeletion(of entry: FolderEntry) {
    for (inode, file) in entry.linked where files[inode] != nil {
      deletedNames[inode, default: 0] += file.names
      if sharers[inode] != nil { redivided.insert(inode) }
    }
  }

  /// An entry that returns from the trash takes its shares back.
  package mutating func noteReturn(of entry: FolderEntry) {
    for (inode, file) in entry.linked {
      guard let deleted = deletedNames[inode] else { continue }
      deletedNames[inode] = max(0, deleted - file.names)
      if sharers[inode] != nil { redivided.insert(inode) }
    }
  }

  /// The entries for which `diskBytes` has changed since the last call. The deleted ones are among them.
  package mutating func takeEntriesWithNewShares() -> Set<FolderPath> {
    defer { redivided = [] }
    return Set(redivided.flatMap { sharers[$0] ?? [] })
  }

  /// Lets the entry count those of its files that no other entry counts yet.
  package mutating func claimNewFiles(of entry: FolderEntry) {
    for (inode, _) in entry.linked where files[inode] == nil && claimants[inode] == nil {
      claimants[inode] = pathHash(entry.path)
      claims[pathHash(entry.path), default: []].append(inode)
    }
  }

  package mutating func forgetClaims(of path: FolderPath) {
    guard !claims.isEmpty else { return }
    for inode in claims.removeValue(forKey: pathHash(path)) ?? [] { claimants[inode] = nil }
  }

  /// False if the entry has links that are newer than the scan.
  package func knows(_ entry: FolderEntry) -> Bool { entry.linked.allSatisfy { known($0, $1) != nil } }

  /// The entry's share of the disk. The entries that have links to a file divide its blocks. A new link to a known file
  /// counts nothing, because the older ones still count the whole file.
  package func diskBytes(of entry: FolderEntry) -> Int64 {
    var bytes = entry.ownBytes
    for (inode, file) in entry.linked {
      guard let all = known(inode, file) else {
        if claimants[inode] == pathHash(entry.path) { bytes += file.diskBytes }
        continue
      }
      let presentNames = max(file.names, all.names - deletedNames[inode, default: 0])
      bytes += file.diskBytes * Int64(file.names) / Int64(presentNames)
    }
    return bytes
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
