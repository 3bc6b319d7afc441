import FolderCore
import FolderIO
import Primitives
import References
import SystemCalls

/// Deletes the files of Bazel and Nix: a referrer first, and then what nothing else names.
extension PassWorker {
  /// The pause between two looks for new actions: at least this long, and this multiple of the time that one took.
  private static let updatePauseMilliseconds: Int64 = 1_000
  private static let updateShare: Int64 = 10

  func dueForMissingFile(_ entry: FolderEntry) -> Retention.Due? {
    guard entry.hasReferences, !pass.settings.ignoresTimes else { return nil }
    return pass.references.reasonToEnd(entry).flatMap { retention.due(incomplete: entry, because: $0) }
  }

  func reasonOfReferrers(toKeep entry: FolderEntry, _ due: Retention.Due) -> KeepReason? {
    guard entry.hasReferences else { return nil }
    let isBeyondLimit = retention.sizeLimit.map { findings.report.remainingBytes > $0.highBytes } == true
    let needsSpace = due.request.cause == .space || isBeyondLimit || retention.isBelowHardMark
    return pass.references.reasonToKeep(entry, needsSpace: needsSpace, isGone: isDeleted)
  }

  /// Returns the entries that are gone. Bazel's results have been decided by now.
  func deleteNamedFiles() -> [DueEntry] {
    var entries = exchange(&findings.named, with: [])
    let firstBlob = entries.partition { ReferenceRole(Bytes($0.entry.path)) != .action(.nix) }
    // A narinfo has later times than those that name it.
    entries[..<firstBlob].sort { $0.entry.lastUseByTimes < $1.entry.lastUseByTimes }
    var referrers: [DueEntry] = []
    var nextUpdateAt = Int64.min
    entries.removeAll { one in
      guard !pass.progress.isStopped, !isDeleted(one.entry.path) else { return true }
      if monotonicMilliseconds() >= nextUpdateAt { nextUpdateAt = updateReferences() }
      if one.due.reason == .oversized { referrers += deleteReferrers(ofOversized: one.entry) }
      return !delete(one.entry, one.due)
    }
    if !referrers.isEmpty { findings.report.removeKeptItems(at: Set(referrers.map(\.entry.path))) }
    entries += referrers
    return entries
  }

  /// Returns when the next update is due.
  private func updateReferences() -> Int64 {
    let begun = monotonicMilliseconds()
    pass.references.update(isGone: isDeleted)
    let end = monotonicMilliseconds()
    return end + max(Self.updatePauseMilliseconds, Self.updateShare * (end - begun))
  }

  private func deleteReferrers(ofOversized blob: FolderEntry) -> [DueEntry] {
    let reason = "it needs \(blob.path.pathText), which is larger than the size limit"
    var deleted: [DueEntry] = []
    for path in pass.references.referrers(of: blob) where !isDeleted(path) {
      guard var entry = folder.finder.entry(path, isAlone: true) else { continue }
      entry.hasReferences = true
      guard entry.protection == nil, pass.settings.selects(path) else { break }
      guard let due = retention.due(incomplete: entry, because: reason), delete(entry, due) else { break }
      deleted.append(DueEntry(entry, due))
    }
    return deleted
  }

  /// In a preview, the file is still there.
  private func isDeleted(_ path: FolderPath) -> Bool { findings.deletedKeys.contains(pathHash(path)) }
}
