import FolderCore
import Glibc
import SystemCalls

/// Finds out whether a folder in a checkout has sources. A build folder has none.
enum Checkouts {
  private static let maxIndexBytes = 256 << 20
  private static let minHashDigits = 40

  /// Looks at all checkouts above this absolute path. Only git's list of files is understood.
  static func protection(of folder: [UInt8]) -> Protection? {
    var top = folder
    while !top.isEmpty {
      top = top.parentPath
      func has(_ name: String) -> Bool { access((top + [slash] + name.utf8).cString, F_OK) == 0 }
      if FolderRules.isCheckout({ $0 != ".git" && has($0) }) { return .unknownCheckout }
      guard has(".git") else { continue }
      guard let indexes = indexes(of: top.pathText) else { return .unknownCheckout }
      if indexes.contains(where: { $0.tracks(below: Array(folder[(top.count + 1)...])) }) { return .tracked }
    }
    return nil
  }

  /// The file's access time stays as it is, if that is permitted.
  private static func content(of path: String) -> [UInt8]? {
    var (file, status) = (open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | keepsAccessTime), stat())
    if file < 0 { file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) }
    guard file >= 0 else { return nil }
    defer { close(file) }
    guard fstat(file, &status) == 0, status.isFile, status.st_size <= maxIndexBytes else { return nil }
    return [UInt8](unsafeUninitializedCapacity: status.st_size) {
      $1 = max(0, read(file, $0.baseAddress, status.st_size))
    }
  }

  /// Nil if they cannot be read. A repository without a commit may have none.
  private static func indexes(of top: String) -> [GitIndex]? {
    var folder = "\(top)/.git"
    // In a worktree, `.git` is a file that names the folder with the index.
    if let link = content(of: folder)?.pathText, link.hasPrefix("gitdir: ") {
      let named = link.dropFirst("gitdir: ".count).prefix { !$0.isNewline }
      folder = named.hasPrefix("/") ? String(named) : "\(top)/\(named)"
    }
    func read(_ name: String) -> GitIndex? {
      content(of: "\(folder)/\(name)").flatMap { GitIndex($0) }
    }
    if access("\(folder)/HEAD", F_OK) == 0, access("\(folder)/index", F_OK) != 0 { return hasCommit(folder) ? nil : [] }
    guard let index = read("index") else { return nil }
    guard let name = index.sharedName else { return [index] }
    return read(name).map { [index, $0] }
  }

  /// Whether `HEAD` names a commit, or a branch that exists. If it cannot be read, it may.
  private static func hasCommit(_ folder: String) -> Bool {
    let prefix = "ref: "
    guard let head = content(of: "\(folder)/HEAD")?.pathText else { return true }
    guard head.hasPrefix(prefix) else { return head.prefix(while: \.isHexDigit).count >= minHashDigits }
    let branch = head.dropFirst(prefix.count).prefix { !$0.isNewline }
    // A worktree has its branches in the main repository, and reftable has them in a file of its own format.
    let places = [String(branch), "commondir", "reftable"]
    if places.contains(where: { access("\(folder)/\($0)", F_OK) == 0 }) { return true }
    return content(of: "\(folder)/packed-refs")?.contains(Array(" \(branch)\n".utf8)) == true
  }
}
