import FolderCleaner
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore

/// What the first scan has found, and what would be deleted at once, in sentences.
package struct FolderPreview: Sendable {
  package let summary: String
  package private(set) var lines: [String] = []
  package let deletesAtOnce: Bool

  /// By a pass of `clean`. `isDone`: it has deleted already.
  package init(_ cleaner: FolderCleaner, _ policy: CachePolicy, isDone: Bool) {
    var (found, totals) = (FolderScan.Result(), cleaner.totals)
    (found.entries, found.usedBytes) = (totals.all.entries, totals.all.bytes)
    found.due = (totals.expired.entries, totals.expired.bytes, totals.arrivedCount)
    for cache in totals.caches {
      guard let name = cache.tool?.profile.name else { continue }
      let (all, due) = found.tools[name] ?? (.init(), .init())
      found.tools[name] = (
        .init(entries: all.entries + cache.all.entries, bytes: all.bytes + cache.all.bytes),
        .init(entries: due.entries + cache.going.entries, bytes: due.bytes + cache.going.bytes)
      )
    }
    self.init(
      found, cleaner.folder, policy, excess: totals.going.bytes - totals.expired.bytes,
      verb: isDone ? "had to" : "would")
  }

  init(_ found: FolderScan.Result, of folder: CacheFolder, _ policy: CachePolicy) {
    let rest = found.usedBytes - found.due.bytes
    let counted = policy.ownSize?.counted(of: rest, stuckBytes: found.stuckBytes) ?? 0
    var excess = policy.ownSize.map { counted > $0.highBytes ? counted - $0.lowBytes : 0 } ?? 0
    if let space = folder.root.space, let floor = policy.freeSpace?.bytes(ofDisk: space.totalBytes) {
      excess = max(excess, floor - space.freeBytes)
    }
    self.init(found, folder, policy, excess: min(excess, rest - found.stuckBytes), verb: "would")
  }

  private init(_ found: FolderScan.Result, _ folder: CacheFolder, _ policy: CachePolicy, excess: Int64, verb: String) {
    let (settings, ttl) = (folder.rules.settings, DurationText.text(milliseconds: policy.ttlMilliseconds))
    let thing = !found.tools.isEmpty ? "entry" : folder.rules.hasDirectories ? "directory" : "file"
    summary = "\(settings.root): \(Figures.count(found.entries, thing)) (\(Figures.bytes(found.usedBytes)))"
    if found.due.entries > 0 {
      lines.append(
        "\(Figures.count(found.due.entries, thing)) (\(Figures.bytes(found.due.bytes))) \(verb) go at once, because "
          + "\(found.due.entries == 1 ? "it has" : "they have") been unused for \(ttl).")
    }
    if found.due.arrived > 0 {
      lines.append(
        "\(Figures.count(found.due.arrived)) of them have old times, but were created or copied here within \(ttl).")
    }
    if excess > 0 {
      lines.append("The least recently used \(Figures.bytes(excess)) \(verb) go at once, to keep the size limit.")
    }
    if let space = folder.root.space, found.entries > 0,
      space.f_favail < policy.freeInodes?.bytes(ofDisk: Int64(clamping: space.f_files)) ?? 0
    {
      lines.append("The least recently used entries would go at once, because too few inodes are free.")
    }
    deletesAtOnce = !lines.isEmpty
    if lines.isEmpty { lines.append("Nothing would go at once.") }
    lines += found.tools.sorted { $0.key < $1.key }.map { "  \($0.key): \($0.value.all); unused: \($0.value.due)" }
    if !settings.ignoresTimes, folder.root.mount.recording == .never {
      lines.append("It is mounted with noatime, so earlier reads have left no trace: all count as used now.")
    }
    if settings.unit == .marker(FolderRules.cacheTag) {
      lines.append("Virtual environments such as .venv have this tag too; --exclude .venv keeps them.")
    }
  }
}
