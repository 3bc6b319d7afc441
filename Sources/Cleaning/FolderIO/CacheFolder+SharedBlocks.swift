import FolderCore
import Glibc

/// Measures whether the deletion of an entry would free its blocks. What cannot be measured counts as the entry's own.
extension CacheFolder {
  /// An entry frees too little if at least this part of its blocks is shared.
  private static let minSharedPart: Double = 0.75
  private static let maxSharingFiles: Int = 250_000

  /// Whether a snapshot, or a clone outside of the folder, has most of the entry's blocks.
  package func hasSharedBlocks(_ entry: FolderEntry) -> Bool {
    guard root.mount.mayClone, !rules.settings.opensNoEntries else { return false }
    var allBytes: Double = 0
    var sharedBytes: Double = 0
    func add(_ path: FolderPath, _ status: stat) {
      guard status.isFile else { return }
      allBytes += Double(status.diskBytes)
      guard let extents = extents(of: path), let address = extents.firstSharedAddress else { return }
      guard extents.bytes > 0, !hasCloneInFolder(path, status, at: address) else { return }
      sharedBytes += Double(status.diskBytes) * Double(extents.sharedBytes) / Double(extents.bytes)
    }
    if entry.membership != nil {
      _ = finder.entry(entry.path) { add($0, $1) }
    } else if let status = try? root.status(entry.path) {
      add(entry.path, status)
    }
    return sharedBytes > 0 && sharedBytes >= allBytes * Self.minSharedPart
  }

  private func extents(of path: FolderPath) -> FileExtents? {
    guard let file = try? root.open(path) else { return nil }
    defer { close(file) }
    return FileExtents(of: file)
  }

  /// Clones within the folder must not keep each other, because they free their blocks together. So only the one that was
  /// measured first counts as shared, and it has the blocks to itself once the others have gone.
  private func hasCloneInFolder(_ path: FolderPath, _ status: stat, at address: UInt64) -> Bool {
    if let other = root.sharingFiles.withLock({ $0[address] }), let otherStatus = try? root.status(other) {
      let isOtherFile: Bool = otherStatus.isFile && otherStatus.identity != status.identity
      if isOtherFile, extents(of: other)?.firstSharedAddress == address { return true }
    }
    root.sharingFiles.withLock { files in
      if files.count >= Self.maxSharingFiles { files = [:] }
      files[address] = path
    }
    return false
  }
}
