import Primitives

/// The folders that nobody can mean when all their files are to be adopted. All paths are absolute and without links.
package struct ProtectedPlaces: Sendable {
  /// Nothing at or below these is a cache.
  private static let systemTrees = [
    "/bin", "/boot", "/etc", "/lib", "/lib32", "/lib64", "/proc", "/sbin", "/sys", "/usr", "/var/lib/dpkg", "/var/log",
    "/var/mail", "/var/spool",
  ]
  /// These hold the files of many programs. A folder below them may be a cache.
  private static let systemFolders = [
    "/", "/dev", "/dev/shm", "/home", "/media", "/mnt", "/opt", "/run", "/srv", "/tmp", "/var", "/var/cache",
    "/var/lib", "/var/tmp", "/var/www",
  ]
  private static let treesOfHome = [
    ".ssh", ".gnupg", ".config", ".password-store", ".mozilla", ".thunderbird", ".local/bin", ".local/share/keyrings",
    "Desktop", "Documents", "Downloads", "Music", "Pictures", "Videos",
  ]
  private static let foldersOfHome = [".local", ".local/share", ".local/state"]

  private let homes: [String]
  private var trees: [String]
  private var folders: [String]

  /// - Parameters:
  ///   - homes: each home with the text of its `user-dirs.dirs`, which names the personal folders in the user's language.
  ///   - variable: reads the environment.
  ///   - resolve: follows links.
  package init(homes: [(path: String, userDirs: String)], variable: (String) -> String?, resolve: (String) -> String) {
    let paths = homes.map { resolve($0.path) }
    (self.homes, trees, folders) = (paths, ["XDG_CONFIG_HOME"].compactMap(variable), [])
    folders = ["XDG_DATA_HOME", "XDG_STATE_HOME"].compactMap(variable)
    for (home, userDirs) in homes {
      trees += Self.treesOfHome.map { "\(home)/\($0)" }
      folders += Self.foldersOfHome.map { "\(home)/\($0)" }
      for line in userDirs.split(whereSeparator: \.isNewline) where line.drop(while: \.isWhitespace).hasPrefix("XDG_") {
        let value = line.drop { $0 != "=" }.dropFirst().split(separator: "\"").first ?? ""
        trees.append(String(value.replacing("$HOME", with: home).filter { $0 != "\\" }))
      }
    }
    // A personal folder that is switched off is the home itself.
    trees = trees.filter { $0.hasPrefix("/") }.map(resolve).filter { !paths.contains($0) }
    folders = folders.filter { $0.hasPrefix("/") }.map(resolve)
  }

  /// What this folder is; nil if it may be a cache. `isTagged`: only what has a cache tag would be deleted.
  package func kind(of root: String, isTagged: Bool) -> String? {
    if Self.systemFolders.contains(root) || Self.systemTrees.contains(where: { root.path(below: $0) != nil }) {
      return "a folder of the system"
    }
    if let home = homes.first(where: { $0.path(below: root) != nil }) {
      return root == home ? "a home folder" : "above the home folder \(home)"
    }
    if (trees + folders).contains(where: { $0.path(below: root) != nil }) { return "a folder of personal files" }
    let ownPath = FolderPath(root.utf8)
    if FolderKind(ofFolder: ownPath) == .personal { return "a folder of personal files" }
    if isTagged { return nil }
    let tree = trees.first { root.path(below: $0) != nil } ?? Self.personalFolder(above: ownPath)
    return tree.map { "among the personal files in \($0)" }
  }

  /// Whether programs are installed here, with the packages and environments that they need.
  package func isAmongPrograms(_ path: String) -> Bool {
    let inHome = homes.lazy.compactMap(path.path(below:)).first
    let names = (inHome ?? path).lowercased().split(separator: "/").dropLast()
    if names.contains(where: { $0.contains("cache") || $0.hasSuffix("virtualenvs") }) { return false }
    guard let first = names.first, !first.hasSuffix("envs") else { return false }
    return inHome == nil ? ["opt", "usr", "snap"].contains(first) : first.hasPrefix(".") || first == "applications"
  }

  /// `.ssh` and its like are personal in any place, because the home of a service or of another machine's user is not known.
  /// A folder in them that is called a cache may be one, as `.kube/cache` is.
  private static func personalFolder(above root: FolderPath) -> String? {
    let folders = sequence(first: root, next: \.parentPath).prefix { folder in
      !folder.isEmpty && !folder.withLastName { Name($0).contains("cache") }
    }
    return folders.first { FolderKind(ofFolder: $0) == .personal }?.pathText
  }
}
