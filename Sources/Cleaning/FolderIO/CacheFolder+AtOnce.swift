import FolderCore
import Glibc
import SystemCalls

/// Deletion without a grace period, while a walk is under way.
extension CacheFolder {
  /// Deletes the entry that the walk has just returned, if the verdict permits it. Returns why it stays, or nil.
  package func removeAtOnce(_ entry: FolderEntry, from walk: FolderWalk, _ demand: Demand) -> KeepReason? {
    guard entry.membership == nil, let file = walk.lastFile else { return removeParts(of: entry, demand) }
    var facts = facts(about: entry, demand, checksProcesses: false)
    openFiles.refresh()
    facts.isHeld = openFiles.contains(entry.path, file.status, in: root)
    if let reason = facts.verdict.reason { return reason }
    do { try trash?.unlink(file.name, in: file.folder, file.status) } catch {
      if error.code != ENOENT { return .undeletable(error.description) }
    }
    return nil
  }

  private func removeParts(of entry: FolderEntry, _ demand: Demand) -> KeepReason? {
    let name = FolderRules.leftoverPrefix + String(UInt64.random(in: 0 ... .max), radix: 16)
    switch remove(entry.path, demand, as: name) {
    case .stays(let facts): return facts.verdict.reason
    case .absent, .unlinked: return nil
    case .moved(let moved): return Self.trashNames(of: moved, name).compactMap { discardLeftover(Array($0.utf8)) }.first
    }
  }

  /// Deletes a directory that was renamed for its deletion. Returns why it stays, or nil.
  package func discardLeftover(_ path: FolderPath) -> KeepReason? {
    do { _ = try trash?.discard(path.pathText) } catch { return .undeletable(error.reason) }
    return nil
  }
}
