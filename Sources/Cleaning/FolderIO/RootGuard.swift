import FolderCore
import Glibc
import Primitives
import SystemCalls

/// Refuses the folders that must not be cleaned.
package enum RootGuard {
  /// Users from this number on are people. Services often have their cache as their home.
  private static let people: Range<uid_t> = 1_000..<60_000
  private static let maxFileBytes = 64 << 20

  /// Whether a janitor has worked in this folder.
  package static func hasBeenKept(_ root: String) -> Bool { access("\(root)/\(FolderRules.trashName)", F_OK) == 0 }

  /// Says why this root must not be kept; nil if it may, or does not exist. `isJudged`: its content was accepted at
  /// an earlier start, so a name that has arrived in it since is not a reason.
  package static func refusal(of settings: FolderSettings, isJudged: Bool = false) -> String? {
    guard let root = realPath(settings.root) else { return nil }
    let ignoresContent = isJudged || settings.takesEveryName && hasBeenKept(root)
    if !ignoresContent, let reason = foreignIndex(in: root) { return reason }
    guard settings.adopts else { return nil }
    if settings.takesEveryName, isCacheHome(root) {
      return "many programs have their files here, so it is not a folder of uploads: name the cache's own folder"
    }
    let hasTag = (try? FolderRoot(path: root))?.has(FolderRules.cacheTag, in: []) == true
    var kind = places.kind(
      of: root, isTagged: hasTag || [.projects, .marker(FolderRules.cacheTag)].contains(settings.unit))
    if kind == nil, settings.unit == .projects { return nil }
    if !ignoresContent, isCheckout(root) { kind = kind ?? "a source checkout" }
    if root.split(separator: "/").contains(where: { FolderRules.checkoutMarks.contains(String($0)) }) {
      kind = "a repository"
    }
    let protection = kind == nil ? Checkouts.protection(of: Array(root.utf8)) : nil
    if protection == .tracked { kind = "a part of a source checkout" }
    if let kind {
      return "this is \(kind), not a cache: name the cache's own folder"
        + (kind.hasSuffix("checkout") ? ", or give --unit projects" : "")
    }
    guard protection != nil, !hasTag else { return nil }
    return
      "this is in a source checkout whose list of files cannot be read. If it holds no sources, mark it as a cache: "
      + "echo '\(FolderRules.cacheTagSignature)' >\(root)/\(FolderRules.cacheTag)"
  }

  package static func isCheckout(_ root: String) -> Bool {
    FolderRules.isCheckout { access("\(root)/\($0)", F_OK) == 0 }
  }

  /// What frees a folder that was cleaned until a client uploaded the mark of a checkout; nil for any other folder.
  package static func remedy(forKept settings: FolderSettings) -> String? {
    let marks = FolderRules.checkoutMarks.map { "\(settings.root)/\($0)" }
    guard hasBeenKept(settings.root), let mark = marks.first(where: { access($0, F_OK) == 0 }) else { return nil }
    return "if a client of the cache has uploaded \(mark), remove it"
  }

  package static func refusal(of root: String, dataDirectory: String) -> String? {
    let data = resolvedPath(dataDirectory)
    return data.path(below: resolvedPath(root)).map { _ in
      "it contains Leasehold's own data (\(data)), which would be deleted: name another --data-dir"
    }
  }

  /// Returns a message if this folder belongs to bazel-remote, which would still promise deleted files to clients. It also
  /// does not start if it finds an unknown folder beside its own, such as the trash.
  package static func foreignIndex(in path: String) -> String? {
    let isItsCache = ["cas.v2", "ac.v2"].contains {
      access("\(path)/\($0)/", F_OK) == 0 || resolvedPath(path).hasSuffix("/\($0)")
    }
    guard isItsCache else { return nil }
    let leftover = hasBeenKept(path) ? "; remove \(FolderRules.trashName) from it, or it will not start" : ""
    return "this is bazel-remote's cache, which keeps an index of its files in memory and must not lose any behind its "
      + "back: let it delete by itself (--max_size), and only listen to its log\(leftover)"
  }

  /// Whether many programs have their caches in this folder. A home that /etc/passwd lacks shows by its files.
  package static func isCacheHome(_ root: String) -> Bool {
    if cacheHomes.contains(where: { access($0, F_OK) == 0 && realPath($0) == root }) { return true }
    guard root.hasSuffix("/.cache") else { return false }
    return [".profile", ".bashrc", ".zshrc", ".ssh"].contains { access("\(root)/../\($0)", F_OK) == 0 }
  }

  /// Whether this is a home or a folder of the system, in which the files of many programs lie side by side.
  static func isSharedPlace(_ folder: String) -> Bool {
    isCacheHome(folder) || placesAtStart.kind(of: folder, isTagged: true) != nil
  }

  static func isAmongPrograms(_ path: String) -> Bool { placesAtStart.isAmongPrograms(path) }

  private static let placesAtStart = places

  private static var cacheHomes: [String] {
    (["HOME"].compactMap(variable) + accounts.map(\.home)).map { "\($0)/.cache" }
      + ["XDG_CACHE_HOME"].compactMap(variable)
  }

  private static func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
  private static func text(_ path: String) -> String {
    (try? WholeFile.read(path, maxBytes: maxFileBytes).get())?.pathText ?? ""
  }

  private static let accounts: [(user: uid_t, home: String)] = text("/etc/passwd").split(separator: "\n").compactMap {
    line in
    let fields = line.split(separator: ":", omittingEmptySubsequences: false)
    guard fields.count > 5, let user = uid_t(fields[2]) else { return nil }
    return (user, String(fields[5]))
  }

  /// The homes of people.
  private static var homes: [String] {
    let others = accounts.filter { $0.user == 0 || people ~= $0.user }.map(\.home)
    return (["HOME"].compactMap(variable) + others).compactMap(realPath)
  }

  private static func listsOfFolders(in home: String) -> [String] {
    (["\(home)/.config"] + ["XDG_CONFIG_HOME"].compactMap(variable)).map { "\($0)/user-dirs.dirs" }
  }

  /// A sentence for each person's list of folders that has to be ignored.
  package static var warnings: [String] {
    Set(homes.flatMap(listsOfFolders)).filter { ForeignFile($0) == .unfit }.sorted().map {
      "\($0) is not a small, ordinary file, and is ignored: only the usual personal folders are protected there"
    }
  }

  private static var places: ProtectedPlaces {
    let homes = homes.map { home in
      (path: home, userDirs: listsOfFolders(in: home).map { ForeignFile($0).bytes.pathText }.joined(separator: "\n"))
    }
    return ProtectedPlaces(homes: homes, variable: variable, resolve: resolvedPath)
  }
}
