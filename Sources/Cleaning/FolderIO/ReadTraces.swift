import CFolders
import FolderCore
import Glibc
import SystemCalls
import ToolProfiles

/// Corrects the times of old files whose uses leave no trace in them. Each walk that judges by times has one.
package final class ReadTraces {
  /// What is known about `chattr +A` in one folder.
  enum Flag {
    case unchecked
    /// The folder does not have it, and this many of its files are still to be asked.
    case probing(Int)
    case set
  }

  /// A file has to be opened for its flags, which takes as long as its deletion. The flag is inherited or set for a whole tree,
  /// so a few files answer for their folder.
  private static let probesPerFolder = 2

  private let root: FolderRoot
  private let opensFiles: Bool
  private let oldBeforeMilliseconds: Int64
  /// The last use of the files that list a file, by the path of their tool's folder and by the file's token.
  private var listUses: [FolderPath: [[UInt8]: FileTimes]] = [:]
  private let references: FolderReferences

  /// Only files whose last use seems to be before `oldBefore` are checked.
  package init(_ root: FolderRoot, _ settings: FolderSettings, oldBefore: Int64, references: FolderReferences? = nil) {
    self.root = root
    self.references = references ?? FolderReferences(in: root, .profile)
    opensFiles = !settings.opensNoEntries
    oldBeforeMilliseconds = settings.ignoresTimes || root.mount.recording == .never ? .min : oldBefore
  }

  func correct(
    _ entry: inout FolderEntry, _ membership: Membership?, _ name: UnsafePointer<CChar>, in folder: Int32,
    flag: inout Flag
  ) {
    if opensFiles { references.complete(&entry, membership) }
    guard max(entry.times.accessed, entry.times.written) <= oldBeforeMilliseconds else { return }
    if root.mount.overlay?.mayBeLower(entry.path, entry.times) == true { entry.times.hidesReads = true }
    if hasFlag(entry, name, in: folder, &flag) { entry.times.hidesReads = true }
    guard root.mount.mayClone, opensFiles, let lists = membership?.unit?.listedBy, let tool = membership?.tool else {
      return
    }
    if listUses[tool.path] == nil { listUses[tool.path] = try? root.lastUses(ofFilesListedBy: lists, in: tool) }
    guard let uses = listUses[tool.path] else {
      entry.times.hidesReads = true
      return
    }
    if let list = uses[FolderRoot.token(of: entry.path, for: lists)] {
      entry.times.takeLaterUse(of: list, root.mount.recording)
    }
  }

  private func hasFlag(_ entry: FolderEntry, _ name: UnsafePointer<CChar>, in folder: Int32, _ flag: inout Flag) -> Bool
  {
    if case .unchecked = flag { flag = leasehold_hides_reads(folder) != 0 ? .set : .probing(Self.probesPerFolder) }
    // Setting the flag is a change, so a later read proves that the file does not have it.
    if entry.times.isReadSinceChange { return false }
    guard case .probing(let left) = flag else { return true }
    let hasChangedAttributes = entry.times.changed > entry.times.modified
    guard hasChangedAttributes, left > 0, opensFiles, let file = try? root.open(entry.path, name, in: folder) else {
      return false
    }
    defer { close(file) }
    let isSet = leasehold_hides_reads(file) != 0
    flag = isSet ? .set : .probing(left - 1)
    return isSet
  }
}
