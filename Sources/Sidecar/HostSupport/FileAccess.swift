import Glibc
import SidecarCore
import Synchronization

/// Finds out why this process was denied access to a file.
package enum FileAccess {
  /// Only one thread at a time may read the system's lists of users and groups.
  private static let lists = Mutex(())

  /// Says what the user has to do; nil if the cause cannot be found.
  package static func remedy(_ path: String, _ need: FileRights.Need) -> String? {
    lists.withLock { _ in unguardedRemedy(path, need) }
  }

  private static func unguardedRemedy(_ path: String, _ need: FileRights.Need) -> String? {
    let user = JanitorUser.name(geteuid())
    for folder in folders(above: path) where faccessat(AT_FDCWD, folder, X_OK, AT_EACCESS) != 0 {
      return rights(of: folder)?.remedy(for: user, .enter)
    }
    return rights(of: path)?.remedy(for: user, need)
  }

  /// Returns an absolute path, which is valid in every folder.
  package static func absolute(_ path: String) -> String {
    guard !path.hasPrefix("/"), let folder = getcwd(nil, 0) else { return path }
    defer { free(folder) }
    return String(cString: folder) + "/" + path
  }

  /// Returns the folders above a path, the outermost first.
  private static func folders(above path: String) -> [String] {
    var folders: [String] = []
    for (place, character) in zip(path.indices, path) where character == "/" {
      folders.append(place == path.startIndex ? "/" : String(path[..<place]))
    }
    return folders
  }

  private static func rights(of path: String) -> FileRights? {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    let group = getgrgid(status.st_gid).map { String(cString: $0.pointee.gr_name) } ?? String(status.st_gid)
    return FileRights(
      path: path, owner: JanitorUser.name(status.st_uid), group: group, mode: UInt32(status.st_mode) & 0o777)
  }
}
