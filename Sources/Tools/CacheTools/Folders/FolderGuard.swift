import CacheToolsCore
import Glibc
import HostSupport

/// Refuses the folders that nobody can mean when all their files are to be adopted.
package enum FolderGuard {
  /// Nothing at or below these is a cache.
  private static let systemTrees = [
    "/bin", "/boot", "/etc", "/lib", "/lib32", "/lib64", "/proc", "/sbin", "/sys", "/usr", "/var/lib/dpkg", "/var/log",
    "/var/mail", "/var/spool",
  ]
  /// These hold the files of many programs. A folder below them may be a cache.
  private static let systemFolders = [
    "/", "/dev", "/dev/shm", "/home", "/media", "/mnt", "/opt", "/run", "/srv", "/tmp", "/var", "/var/cache",
    "/var/lib",
    "/var/tmp", "/var/www",
  ]
  private static let personalTrees = [".ssh", ".gnupg", ".config"]
  private static let personalFolders = [
    "Desktop", "Documents", "Music", "Pictures", "Videos", ".local", ".local/share",
  ]
  private static let checkoutMarks = [FolderRules.checkoutMark, ".hg", ".svn", ".jj"]
  /// Users from this number on are people. Services often have their cache as their home.
  private static let people: Range<uid_t> = 1_000..<60_000
  private static let maxIndexBytes = 256 << 20

  /// Whether a janitor has worked in this folder.
  package static func hasBeenKept(_ root: String) -> Bool { access("\(root)/\(CacheDirectory.trashName)", F_OK) == 0 }

  /// Says why this root must not be kept; nil if it may, or does not exist. `dataDirectory` is that of the process.
  package static func refusal(of settings: FolderSettings, dataDirectory: String? = nil, judgesContents: Bool = true)
    -> String?
  {
    guard let root = resolved(settings.root) else { return nil }
    if let data = dataDirectory.map(resolvedAsFarAsItExists), contains(root, data) {
      return "it contains Leasehold's own data (\(data)), which would be deleted: name another --data-dir"
    }
    if judgesContents, let reason = CacheDirectory.refusal(of: root) { return reason }
    let kind = kind(of: root) ?? (judgesContents ? checkout(root) : nil)
    return kind.map { "this is \($0), not a cache: name the cache's own folder" }
  }

  private static func kind(of root: String) -> String? {
    if systemFolders.contains(root) || systemTrees.contains(where: { contains($0, root) }) {
      return "a folder of the system"
    }
    for home in homes {
      if contains(root, home) { return root == home ? "a home folder" : "above the home folder \(home)" }
      let isPersonal =
        personalFolders.contains { root == "\(home)/\($0)" }
        || personalTrees.contains { contains("\(home)/\($0)", root) }
      if isPersonal { return "a folder of personal files" }
    }
    return nil
  }

  private static func checkout(_ root: String) -> String? {
    if checkoutMarks.contains(where: { access("\(root)/\($0)", F_OK) == 0 }) { return "a source checkout" }
    if root.split(separator: "/").contains(where: { checkoutMarks.contains(String($0)) }) { return "a repository" }
    return isTracked(root) ? "a part of a source checkout" : nil
  }

  private static var homes: [String] {
    var homes = getenv("HOME").map { [String(cString: $0)] } ?? []
    if case .success(let table) = WholeFile.read("/etc/passwd", maxBytes: maxIndexBytes) {
      for line in String(decoding: table, as: UTF8.self).split(separator: "\n") {
        let fields = line.split(separator: ":", omittingEmptySubsequences: false)
        guard fields.count > 5, let user = uid_t(fields[2]), user == 0 || people.contains(user) else { continue }
        homes.append(String(fields[5]))
      }
    }
    return homes.compactMap(resolved)
  }

  /// Whether git tracks files below this folder. A build folder in a checkout has none.
  private static func isTracked(_ root: String) -> Bool {
    var top = root[...]
    while let end = top.lastIndex(of: "/") {
      top = top[..<end]
      guard let index = index(ofCheckout: String(top)) else { continue }
      // In the index, each path follows its length of two bytes, which is less than 4,096.
      let path = Array("\(root.dropFirst(top.count + 1))/".utf8)
      return index.ranges(of: path).contains { $0.lowerBound >= 2 && index[$0.lowerBound - 2] & 0x3f < 0x10 }
    }
    return false
  }

  /// In a worktree, `.git` is a file that names the folder with the index.
  private static func index(ofCheckout top: String) -> [UInt8]? {
    var folder = "\(top)/\(FolderRules.checkoutMark)"
    if let link = try? WholeFile.text(folder, maxBytes: Int(PATH_MAX)), link.hasPrefix("gitdir: ") {
      let named = link.dropFirst("gitdir: ".count).prefix { !$0.isNewline }
      folder = named.hasPrefix("/") ? String(named) : "\(top)/\(named)"
    }
    return try? WholeFile.read("\(folder)/index", maxBytes: maxIndexBytes).get()
  }

  private static func contains(_ folder: String, _ path: String) -> Bool {
    path == folder || path.hasPrefix(folder == "/" ? folder : folder + "/")
  }

  /// The absolute path without links; nil if it does not exist.
  package static func resolved(_ path: String) -> String? {
    guard let resolved = realpath(path, nil) else { return nil }
    defer { free(resolved) }
    return String(cString: resolved)
  }

  private static func resolvedAsFarAsItExists(_ path: String) -> String {
    let path = FileAccess.absolute(path)
    if let whole = resolved(path) { return whole }
    guard let end = path.lastIndex(of: "/"), end > path.startIndex else { return path }
    return resolvedAsFarAsItExists(String(path[..<end])) + path[end...]
  }
}
