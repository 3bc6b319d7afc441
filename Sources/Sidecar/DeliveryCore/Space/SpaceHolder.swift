import Primitives
import SpaceRule

/// Something that takes space and is not deleted, for the message about a limit that is not kept.
package struct SpaceHolder: Hashable, Sendable {
  /// The others are too small to matter.
  private static let maxListed = 6

  package let what: String
  package let bytes: Int64
  /// What the operator can do if this is the largest.
  package let remedy: String

  package init(_ what: String, bytes: Int64, remedy: String) {
    self.what = what
    self.bytes = bytes
    self.remedy = remedy
  }

  /// The entries of one store, as the last plan has left them.
  package static func entries(of root: String, bytes: Int64, kept: SpacePlan.Kept?) -> [SpaceHolder] {
    let pinnedBytes = min(bytes, kept?.pinnedBytes ?? 0)
    let undeletableBytes = min(bytes - pinnedBytes, kept?.undeletableBytes ?? 0)
    return [
      SpaceHolder("pinned entries of \(root)", bytes: pinnedBytes, remedy: "remove some pins, or relax the limit"),
      SpaceHolder(
        "entries of \(root) that are in use or cannot be deleted", bytes: undeletableBytes,
        remedy: "`leasehold why` says what keeps an entry; end that use, or relax the limit"),
      SpaceHolder(
        "\(kept == nil ? "entries" : "recently used entries") of \(root)",
        bytes: bytes - pinnedBytes - undeletableBytes,
        remedy: "they are kept because a build may need them, or uploads are faster than deletions; relax the limit"),
    ]
  }

  /// Adds what else is on the disk.
  package static func withOtherFiles(_ known: [SpaceHolder], on disk: JanitorReport.Disk) -> [SpaceHolder] {
    let known =
      known + [
        SpaceHolder("that the file system reserves", bytes: disk.reservedBytes, remedy: "ask for less free space"),
        SpaceHolder("in the trash", bytes: disk.trashBytes, remedy: "see the log for why the trash is not emptied"),
      ]
    let otherBytes = known.reduce(disk.totalBytes &- disk.freeBytes) { $0 &- $1.bytes }
    let remedy = "other files fill the disk: remove some of them, or ask for less free space"
    return known + [SpaceHolder("other files", bytes: otherBytes, remedy: remedy)]
  }

  /// `80 MiB other files; 12 MiB pinned entries of /cache`, and the remedy for the first.
  package static func list(_ holders: [SpaceHolder]) -> (text: String, remedy: String) {
    let largest = holders.filter { $0.bytes > 0 }.sorted { ($1.bytes, $0.what) < ($0.bytes, $1.what) }.prefix(maxListed)
    let text = largest.map { "\(Figures.bytes($0.bytes)) \($0.what)" }.joined(separator: "; ")
    return (text, largest.first?.remedy ?? "relax the limit")
  }
}
