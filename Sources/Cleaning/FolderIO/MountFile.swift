import CFolders
import FolderCore
import Glibc
import SystemCalls

/// The file in a data directory that says on which mount a cache's folder was. After a boot, nothing else shows that.
package struct MountFile: Sendable {
  private static let maxBytes = 64 << 10

  package let path: String
  /// The wall time of the folder's first start; nil if this is that start. For data of releases that wrote no such file.
  package var firstStartMilliseconds: Int64?
  /// For such data of a `watch`: the `Mount.identity` of its last run.
  package var formerFileSystem: String?
  private let dataDirectory: String

  package init(cache: String, dataDirectory: String) {
    self.dataDirectory = dataDirectory
    path = "\(dataDirectory)/\(Self.name(of: cache))"
  }

  package static func name(of cache: String) -> String { "mount-\(cache)" }

  /// A file that cannot be read counts as none, and is written again.
  var place: MountPlace? {
    (try? WholeFile.read(path, maxBytes: Self.maxBytes).get()).flatMap {
      MountPlace(text: String(decoding: $0, as: UTF8.self))
    }
  }

  /// An empty file says that no disk is to be waited for: the folder was on a tmpfs, or the operator has emptied the file.
  var isEmpty: Bool { (try? stat(path, in: AT_FDCWD))?.st_size == 0 }

  var storedAtMilliseconds: Int64? { (try? stat(path, in: AT_FDCWD))?.times.modified }

  /// Returns why it could not be written, or nil.
  func store(_ place: MountPlace) -> String? { WholeFile.replace(path, with: Array(place.text.utf8)) }

  /// Whether the recorded disk is not mounted. The folder need not exist.
  package func isDiskMissing(of root: String) -> Bool { remedyForMissingDisk(of: root) != nil }

  /// Nil unless the recorded disk is missing.
  package func remedyForMissingDisk(of root: String) -> String? {
    guard let home = place else { return nil }
    let path = resolvedPath(root)
    let names = path.split(separator: "/")
    for count in (0...names.count).reversed() {
      let folder = "/" + names.prefix(count).joined(separator: "/")
      if access(folder, F_OK) != 0, errno == ENOENT { continue }
      guard let present = (try? FolderRoot(path: folder))?.mountPlace(of: path) else { return nil }
      return present.isBare(insteadOf: home) ? present.remedy(toReach: home) : nil
    }
    return nil
  }

  /// Whether the data of an earlier release suggests that a disk has covered this folder.
  func wasCovered(_ root: FolderRoot) -> Bool {
    guard formerFileSystem?.hasPrefix("TMPFS ") != true else { return false }
    return hasLeftItsDisk(root) || isUntouched(root)
  }

  /// The disks of the system and of the data directory cannot be the cache's new one.
  private func hasLeftItsDisk(_ root: FolderRoot) -> Bool {
    guard let formerFileSystem, formerFileSystem != root.mount.identity else { return false }
    return ["/", dataDirectory].contains { (try? FolderRoot(path: $0))?.mount.identity == root.mount.identity }
  }

  /// Whether the folder is older than the first start, and yet no janitor has worked in it and nobody has emptied it since.
  private func isUntouched(_ root: FolderRoot) -> Bool {
    guard let firstStart = firstStartMilliseconds, !RootGuard.hasBeenKept(root.path) else { return false }
    let birth = Int64(leasehold_birth(root.path))
    guard birth > 0, birth <= firstStart, let times = try? root.status([]).times else { return false }
    return times.modified <= firstStart || !root.isEmpty
  }
}

extension FolderRoot {
  /// The place of this folder, or of a path below it. `path` has no links. Nil without /proc.
  func mountPlace(of path: String) -> MountPlace? {
    guard let id = Mount.id(of: descriptor), let table = Mount.table("/proc/self/mountinfo") else { return nil }
    return MountPlace(path: path, identity: lastingIdentity, mountID: id, in: table.compactMap(MountPlace.Line.init))
  }
}
