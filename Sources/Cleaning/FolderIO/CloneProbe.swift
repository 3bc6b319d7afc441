import FolderCore
import Glibc
import SystemCalls

/// Tells a git clone that a tool has made from one that somebody has worked in. It does not run git, which would run the programs
/// that the clone's configuration names.
struct CloneProbe {
  private static let maxFileBytes = 256 << 20
  /// How git's log of HEAD begins the lines about new commits.
  private static let ownCommits = ["\tcommit", "\tcherry-pick", "\trevert", "\tam: "]
  /// The files of submodules are written after the checkout, and the index does not list them.
  private static let submoduleMilliseconds: Int64 = 3_600_000

  let root: FolderRoot
  let clone: FolderPath

  /// False for a folder that is not a clone. True if that cannot be found out.
  var isChanged: Bool {
    guard !root.lacks(inner(".git")) else { return false }
    let log = content(of: ".git/logs/HEAD") ?? []
    if Self.ownCommits.contains(where: { log.contains(Array($0.utf8)) }) || !root.lacks(inner(".git/refs/stash")) {
      return true
    }
    guard let index = content(of: ".git/index").flatMap({ GitIndex($0) }), index.sharedName == nil else { return true }
    let heads = [".git/HEAD", ".git/logs/HEAD"].compactMap { try? root.status(inner($0)).times.modified }
    guard let checkedOutAt = heads.max(), !index.hasStagedChanges else { return true }
    return hasChange(in: [], sizes: index.sizesByPath, after: checkedOutAt + EntryFacts.toleranceMilliseconds)
  }

  /// `sizes` is nil in a submodule.
  private func hasChange(in folder: FolderPath, sizes: [FolderPath: UInt32]?, after time: Int64) -> Bool {
    root.names(in: folder.isEmpty ? clone : clone.appending(name: folder)).contains { name in
      let path = folder.appending(name: name)
      guard !name.elementsEqual(".git".utf8), let status = try? root.status(clone.appending(name: path)) else {
        return false
      }
      guard status.isFolder else {
        let hasListedSize = sizes.map { $0[path] == UInt32(truncatingIfNeeded: status.st_size) } ?? true
        return !hasListedSize || status.times.modified > time
      }
      guard sizes?[path] != nil else { return hasChange(in: path, sizes: sizes, after: time) }
      return hasChange(in: path, sizes: nil, after: time + Self.submoduleMilliseconds)
    }
  }

  private func inner(_ path: String) -> FolderPath { clone.appending(name: path.utf8) }

  private func content(of name: String) -> [UInt8]? {
    guard let status = try? root.status(inner(name)), status.isFile, status.st_size <= Self.maxFileBytes else {
      return nil
    }
    return try? root.head(of: inner(name), maxBytes: status.st_size)
  }
}
