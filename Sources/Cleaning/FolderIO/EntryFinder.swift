import FolderCore
import SystemCalls

/// Finds single entries as a whole scan would, without walking the rest of the folder.
package final class EntryFinder {
  /// How long the roles of folders and their listings are used again.
  private static let reuseMilliseconds: Int64 = 1_000
  /// A search prolongs that by this multiple of its own time.
  private static let reuseShare: Int64 = 10
  /// The samples of large folders prolong it too, but the roles decide what may go and must not get older than this.
  private static let maxRoleMilliseconds: Int64 = 5_000

  private let root: FolderRoot
  private let rules: FolderRules
  private let readsStamps: Bool
  private var roles: [FolderPath: FolderRules.Role] = [:]
  /// The paths in a folder, by their keys.
  private var searched: [FolderPath: [FolderPath: [FolderPath]]] = [:]
  /// By the path of their tool's folder, and by their tokens.
  private var pointers: [FolderPath: [[UInt8]: [FolderPath]]] = [:]
  private var references: FolderReferences?
  private var validUntil = Int64.min

  /// A command that only needs a key turns `readsStamps` off, because a watch would take these reads for a use.
  package init(_ root: FolderRoot, _ rules: FolderRules, readsStamps: Bool = true) {
    (self.root, self.rules, self.readsStamps) = (root, rules, readsStamps)
  }

  /// The entry that this path is a part of; nil for a plain file, and for what is not in any entry.
  package func membership(of path: FolderPath) -> Membership? {
    refresh()
    let isFolder = (try? root.status(path))?.isFolder == true
    let role = isFolder ? role(of: path) : rules.role(ofFile: path, in: role(of: path.parentPath))
    return role.membership ?? role.tool.flatMap { $0.path == path ? $0.whole : nil }
  }

  /// The key that a person means by this path, if that is not a plain file or folder. A key need not exist as a path.
  package func key(of path: FolderPath) -> FolderPath? {
    root.lacks(path) && tool(at: path)?.places(ofKey: path).isEmpty == false ? path : membership(of: path)?.key
  }

  /// The tool's folder in which this may be a key.
  package func tool(at key: FolderPath) -> ToolFolder? {
    refresh()
    return role(of: key.parentPath).tool
  }

  /// Nil if nothing of it is there. `visit` gets each of its files and folders. With `isAlone`, a build folder
  /// comes without the units in it, which count for themselves, and a file of Nix without the uses of its referrers.
  package func entry(_ key: FolderPath, isAlone: Bool = false, visit: FolderWalk.Visitor? = nil) -> FolderEntry? {
    refresh()
    var found: FolderEntry?
    for (path, above) in starts(of: key) {
      let walk = FolderWalk(root, rules, from: path, above: isAlone ? role(of: path.parentPath) : above)
      walk.visit = visit
      if let part = walk.first(where: { $0.path == key }), found?.merge(part) == nil { found = part }
    }
    if !isAlone, var entry = found, let membership = entry.membership, membership.nixCache != nil {
      withReferences { $0.complete(&entry, membership) }
      return entry
    }
    return found
      ?? (root.lacks(key) ? nil : FolderEntry(key, protection: role(of: key.parentPath).protection ?? .notAnEntry))
  }

  /// The files that must go before this entry.
  func pointers(to entry: FolderEntry) throws(SystemError) -> [FolderPath] {
    if entry.membership?.nixCache != nil { return withReferences { $0.referrers(of: entry) } }
    guard let kind = entry.membership?.unit?.pointers, let tool = entry.tool else { return [] }
    if pointers[tool.path] == nil, case let begun = monotonicMilliseconds() {
      pointers[tool.path] = try root.find(kind, in: tool)
      validUntil += Self.reuseShare * (monotonicMilliseconds() - begun)
    }
    return pointers[tool.path]?[FolderRoot.token(of: entry.path, for: kind)] ?? []
  }

  private func withReferences<Answer>(_ question: (FolderReferences) -> Answer) -> Answer {
    if let references { return question(references) }
    let begun = monotonicMilliseconds()
    defer { validUntil += Self.reuseShare * (monotonicMilliseconds() - begun) }
    let new = FolderReferences(in: root, .profile)
    references = new
    return question(new)
  }

  /// The paths of the entry, with the roles in which their walks begin.
  private func starts(of key: FolderPath) -> [(FolderPath, FolderRules.Role)] {
    let above = role(of: key.parentPath)
    guard above.membership == nil else { return [] }
    if let tool = above.tool, case let places = tool.places(ofKey: key), !places.isEmpty {
      let paths = places.flatMap { $0.isFolderToSearch ? search($0.path, in: tool)[key] ?? [] : [$0.path] }
      let parts = Set(paths).filter { path in
        !root.lacks(path) && (membership(of: path)?.key == key || role(of: path).protection != nil)
      }
      if !parts.isEmpty { return parts.map { ($0, role(of: $0.parentPath)) } }
    }
    if let loose = rules.role(ofFile: key, in: above).membership, loose.isLoose, loose.key == key {
      let parts: [FolderPath] = loose.looseParts.filter { (try? root.status($0))?.isFolder == false }
      if !parts.isEmpty { return parts.map { ($0, above) } }
    }
    guard (try? root.status(key))?.isFolder == true else { return [(key, above)] }
    guard let own = membership(of: key) else { return role(of: key).protection == nil ? [] : [(key, above)] }
    // A build folder goes with the units that are still in it.
    return [(key, own.isBuildFolder ? .inEntry(own) : above)]
  }

  private func search(_ folder: FolderPath, in tool: ToolFolder) -> [FolderPath: [FolderPath]] {
    if let known = searched[folder] { return known }
    var paths: [FolderPath: [FolderPath]] = [:]
    let begun = monotonicMilliseconds()
    for path in root.names(in: folder).map(folder.appending) {
      for isFolder in [false, true] {
        if let key = tool.role(of: path, isFolder: isFolder, has: { _ in true }).membership?.key {
          paths[key, default: []].append(path)
        }
      }
    }
    (searched[folder], validUntil) = (paths, validUntil + Self.reuseShare * (monotonicMilliseconds() - begun))
    return paths
  }

  private func refresh() {
    let now = monotonicMilliseconds()
    guard now >= validUntil else { return }
    roles = [:]
    searched = [:]
    pointers = [:]
    references = nil
    validUntil = now + Self.reuseMilliseconds
  }

  private func role(of folder: FolderPath) -> FolderRules.Role {
    if let known = roles[folder] { return known }
    let above = folder.isEmpty ? .open : role(of: folder.parentPath)
    let begun = monotonicMilliseconds()
    var role = root.role(of: folder, in: above, rules, readsStamps: readsStamps)
    validUntil = min(
      validUntil + Self.reuseShare * (monotonicMilliseconds() - begun),
      max(validUntil, begun + Self.maxRoleMilliseconds))
    if role.protection == nil, !folder.isEmpty, let status = try? root.status(folder), status.isFolder,
      root.isMount(folder.cString, in: root.descriptor, status)
    {
      role = .leftOut(.mount)
    }
    roles[folder] = role
    return role
  }
}
