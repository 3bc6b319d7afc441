import FolderCore
import FolderIO
import SystemCalls

/// Cleans one folder by the times of its files. It needs no node, writes nothing, and keeps no trash.
package final class FolderCleaner {
  package let folder: CacheFolder
  /// The result of the last preview or deletion.
  package internal(set) var totals = CleaningTotals()
  var choice = CleaningPass.Choice()
  private let progress: CleaningProgress
  private var links = LinkTable()
  private var deleted = CleaningTotals()

  package init(_ settings: FolderSettings, progress: CleaningProgress) throws(FolderError) {
    var settings = settings
    settings.sparesKeptFolders = true
    (folder, self.progress) = (try CacheFolder(settings), progress)
  }

  /// Whether the times of the files can show a read.
  package var seesReads: Bool { folder.rules.settings.ignoresTimes || folder.root.mount.recording != .never }
  package var remainingBytes: Int64 { totals.all.bytes - totals.going.bytes }

  package func scan() { totals = run(.scan) }
  package func preview() { totals = run(.preview) }
  package func delete() { totals = run(.delete) }

  /// Only a whole walk shows whether hard links are inside the folder, so a walk that has met new ones is repeated.
  func run(_ mode: CleaningPass.Mode) -> CleaningTotals {
    let first = pass(mode)
    return first.hasNewLinks && !progress.isStopped.load(ordering: .relaxed) ? pass(mode) : first
  }

  private func pass(_ mode: CleaningPass.Mode) -> CleaningTotals {
    var found = CleaningPass(
      root: folder.root, settings: folder.rules.settings, links: links, mode: mode, choice: choice, progress: progress
    ).run()
    links = found.links
    guard mode == .delete else { return found }
    for path in found.emptied { EmptiedFolders.remove(path, in: folder.root) }
    found.addDeleted(by: deleted)
    (deleted.caches, deleted.expired, deleted.arrivedCount) = (found.caches, found.expired, found.arrivedCount)
    deleted.debrisCount = found.debrisCount
    return found
  }
}
