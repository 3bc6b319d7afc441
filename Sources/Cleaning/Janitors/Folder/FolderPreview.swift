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

  init(_ found: FolderScan.Result, of folder: CacheFolder, _ link: FolderLink) {
    let (policy, settings, space) = (link.rules().policy, folder.rules.settings, folder.root.space)
    let things = !found.tools.isEmpty ? "entries" : folder.rules.hasDirectories ? "directories" : "files"
    let ttl = DurationText.text(milliseconds: policy.ttlMilliseconds)
    summary = "\(settings.root): \(Figures.count(found.entries)) \(things) (\(Figures.bytes(found.usedBytes)))"
    if found.due.entries > 0 {
      lines.append(
        "\(Figures.count(found.due.entries)) \(things) (\(Figures.bytes(found.due.bytes))) would go at once, because they have "
          + "been unused for \(ttl).")
    }
    if found.due.arrived > 0 {
      lines.append(
        "\(Figures.count(found.due.arrived)) of them have old times, but were created or copied here within \(ttl).")
    }
    let rest = found.usedBytes - found.due.bytes
    let counted = policy.ownSize?.counted(of: rest, stuckBytes: found.stuckBytes) ?? 0
    var excess = policy.ownSize.map { counted > $0.highBytes ? counted - $0.lowBytes : 0 } ?? 0
    if let space, let floor = policy.freeSpace?.bytes(ofDisk: space.totalBytes) {
      excess = max(excess, floor - space.freeBytes)
    }
    excess = min(excess, rest - found.stuckBytes)
    if excess > 0 {
      lines.append("The least recently used \(Figures.bytes(excess)) would go at once, to keep the size limit.")
    }
    if let space, found.entries > 0,
      space.f_favail < policy.freeInodes?.bytes(ofDisk: Int64(clamping: space.f_files)) ?? 0
    {
      lines.append("The least recently used \(things) would go at once, because too few inodes are free.")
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
