import Glibc

/// Paths as text.
package enum Paths {
  /// The directory that contains the path's last component. Sync it after changing that name.
  package static func parent(of path: String) -> String {
    let name = withoutTrailingSlashes(path)
    guard let slash = name.lastIndex(of: "/") else { return "." }
    return slash == name.startIndex ? "/" : String(name[..<slash])
  }

  package static func withoutTrailingSlashes(_ path: String) -> String {
    var name = Substring(path)
    while name.count > 1, name.hasSuffix("/") { name.removeLast() }
    return String(name)
  }

  /// Creates the missing directories of a path, each durably.
  static func createDirectories(_ path: String) throws(DiskFailure) {
    var status = stat()
    if stat(path, &status) == 0 {
      if status.st_mode & S_IFMT != S_IFDIR { throw DiskFailure(operation: "use", path: path, code: ENOTDIR) }
      return
    }
    let parent = parent(of: path)
    try createDirectories(parent)
    try POSIXDisk().createDirectory(path)
    try POSIXDisk().syncDirectory(parent)
  }

  /// Whether anything has this name, including a broken link.
  package static func exists(_ path: String) -> Bool {
    var status = stat()
    return lstat(path, &status) == 0
  }
}
