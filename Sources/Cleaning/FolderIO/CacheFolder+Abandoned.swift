import FolderCore

/// Temporary files that a broken upload has left among the entries of a store.
extension CacheFolder {
  private static let temporarySuffixes = [".tmp", ".part"]

  /// Whether this kept path is such a file. No preview has named it, so it ages from the folder's first start at the earliest.
  package func isAbandoned(_ entry: FolderEntry, ttlMilliseconds: Int64, at now: Int64) -> Bool {
    guard entry.protection == .programFile, entry.tool == nil, !entry.isDirectory, !entry.hasLinks else { return false }
    guard let judgement = rules.settings.judgement, judgement.isOfStore, rules.settings.dropsAbandonedUploads else {
      return false
    }
    guard Self.temporarySuffixes.contains(where: { entry.path.suffix($0.utf8.count).elementsEqual($0.utf8) }) else {
      return false
    }
    let lastUse = max(entry.times.lastUse(root.mount.recording) ?? 0, entry.times.changed, judgement.madeAtMilliseconds)
    return Retention.hasExpired(idleMilliseconds: now - lastUse, ttlMilliseconds: ttlMilliseconds)
  }

  /// Returns false if the file stays, for example because a process has it open or has written to it since the walk.
  package func remove(abandoned found: FolderEntry) -> Bool {
    var entry = found
    entry.protection = nil
    let request = DeletionRequest(.expired, lastUseMilliseconds: max(entry.times.accessed, entry.times.changed))
    return removeAtOnce(entry, request) == nil
  }
}
