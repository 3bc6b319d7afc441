/// Says what in a cache's folder is an entry, and what is protected. The patterns of `exclude` and `include` are these:
///
/// | pattern | matches |
/// |---|---|
/// | `*.lock` | files with this name in any folder, and everything in folders with this name |
/// | `tmp/`, `/tmp/` | everything in a folder with this name: in any place, or only in the root |
/// | `ab/*.txt` | this path from the root on; `*` does not match a slash |
package final class FolderRules: Sendable {
  package enum Role: Equatable, Sendable {
    /// Its files are entries, or directories below it may be.
    case open
    /// As in `~/.cache`: each name in it belongs to another program.
    case amongPrograms
    /// Only the build folders below it are entries.
    case amongSources
    /// It is in a tool's folder, and may lead to units.
    case inTool(ToolFolder)
    /// It is a part of an entry, or lies in one.
    case inEntry(Membership)
    case leftOut(Protection)

    package var protection: Protection? { if case .leftOut(let protection) = self { protection } else { nil } }
    package var tool: ToolFolder? { if case .inTool(let tool) = self { tool } else { nil } }
    package var membership: Membership? { if case .inEntry(let entry) = self { entry } else { nil } }
  }

  /// Matches a shell pattern, which is the C library's job.
  package typealias Glob = @Sendable (_ pattern: String, _ text: String) -> Bool

  package static let trashName = ".leasehold-trash"
  /// Names in the root that begin like this are Leasehold's own.
  package static let ownPrefix = ".leasehold-"
  /// `leasehold clean` gives a directory such a name before it deletes its files.
  package static let leftoverPrefix = ownPrefix + "deleting-"
  package static let cacheTag = "CACHEDIR.TAG"
  /// The first bytes of a valid tag, by the Cache Directory Tagging Specification.
  package static let cacheTagSignature = "Signature: 8a477f597d28d172789f06886806bc55"
  /// What a version control system puts into a checkout.
  package static let checkoutMarks = [
    ".git", ".hg", ".svn", ".jj", ".bzr", ".sl", ".pijul", "_darcs", ".fslckout", "_FOSSIL_", ".p4config", "CVS/Root",
  ]

  package let settings: FolderSettings
  /// The names that change the role of a folder above them.
  package let decisiveNames: Set<ArraySlice<UInt8>>
  /// Whether `include` also takes files that are excluded, as it does for `leasehold import`.
  private let includeWins: Bool
  package let hasDirectories: Bool
  package let knowsTools: Bool
  private let glob: Glob

  package init(_ settings: FolderSettings, includeWins: Bool = false, glob: @escaping Glob) {
    (self.settings, self.includeWins, self.glob, hasDirectories) = (settings, includeWins, glob, settings.unit != .file)
    let names = if case .marker(let name) = settings.unit { [name] } else { Self.checkoutMarks }
    knowsTools = settings.tools != .off && (settings.adopts || settings.unit == .projects) && settings.layout == "{key}"
    decisiveNames = Set((names + (knowsTools ? ToolFolder.decisiveNames : [])).map { ArraySlice($0.utf8) })
  }

  /// Threads that share an object slow each other down by its reference count.
  package func copy() -> FolderRules { FolderRules(settings, includeWins: includeWins, glob: glob) }

  /// Whether a folder is a checkout or a bare repository. `has` says whether it holds something of a name.
  package static func isCheckout(_ has: (String) -> Bool) -> Bool {
    checkoutMarks.contains(where: has) || ["HEAD", "objects", "refs"].allSatisfy(has)
  }

  package static func isSign(_ name: ArraySlice<UInt8>) -> Bool {
    ToolFolder.decisiveNames.contains(Array(name).pathText)
  }

  /// Why a folder need not even be opened; nil if its content decides.
  package func protection(ofFolder path: FolderPath, in parent: Role) -> Protection? {
    guard parent.protection == nil, parent.membership == nil else { return parent.protection }
    if path.begins(with: Self.leftoverPrefix) { return .leftover }
    if path.elementsEqual("lost+found".utf8) || path.begins(with: Self.ownPrefix) { return .notAnEntry }
    if isExcluded(path, isFolder: true) { return .excluded }
    return (settings.adopts || hasDirectories) && Self.checkoutMarks.contains(FolderPath(path.lastName).pathText)
      ? .notAnEntry : nil
  }

  /// `has` says whether the folder has a sign, such as a name.
  package func role(ofFolder path: FolderPath, in parent: Role, has: (String) -> Bool) -> Role {
    if let protection = protection(ofFolder: path, in: parent) { return .leftOut(protection) }
    if settings.sparesKeptFolders, !path.isEmpty, has(Self.trashName) { return .leftOut(.keptElsewhere) }
    if let tool = parent.tool { return tool.role(of: path, isFolder: true, has: has) }
    // Without adoption, a program has reported each file that goes.
    guard parent.membership == nil, settings.adopts || hasDirectories else { return parent }
    let plain = plainRole(ofFolder: path, in: parent, has: has)
    guard knowsTools, plain.protection == nil, let tool = ToolFolder(at: path, has: has) else { return plain }
    if tool.layout.whole == nil { return role(of: tool) }
    if Self.isCheckout(has) { return plain }
    // A build folder goes whole in any case, so the user's own unit may stand.
    switch settings.unit {
    case .marker where !path.isEmpty, .depth(path.names.count): return plain
    default: return role(of: tool)
    }
  }

  package func role(of tool: ToolFolder) -> Role {
    if settings.unit == .projects, tool.layout.whole == nil { return .leftOut(.notAnEntry) }
    return tool.whole.flatMap { $0.isScattered ? nil : .inEntry($0) } ?? .inTool(tool)
  }

  private func plainRole(ofFolder path: FolderPath, in parent: Role, has: (String) -> Bool) -> Role {
    switch settings.unit {
    case .projects: return .amongSources
    case .marker(let name): return !path.isEmpty && has(name) ? .inEntry(Membership(path)) : .open
    case .depth(let depth) where depth == path.names.count: return .inEntry(Membership(path))
    case _ where Self.isCheckout(has): return .leftOut(.checkout)
    case .file where parent == .amongPrograms: return .inEntry(Membership(path))
    case .file where knowsTools && ToolFolder.manifests.contains(where: has): return .amongSources
    case .depth, .file: return parent
    }
  }

  /// The role of anything but a folder. Unless it is left out or in an entry, it is an entry by itself.
  package func role(ofFile path: FolderPath, in parent: Role) -> Role {
    switch parent {
    case .leftOut, .inEntry: return parent
    case _ where path.begins(with: Self.ownPrefix): return .leftOut(.notAnEntry)
    case .open, .amongPrograms: return protection(ofFile: path).map(Role.leftOut) ?? parent
    case .amongSources:
      // The manifest stands for all sources in `doctor`.
      let isNamed = !hasDirectories && ToolFolder.manifests.contains { $0.utf8.elementsEqual(path.lastName) }
      return .leftOut(isNamed ? .source : .notAnEntry)
    case .inTool(let tool):
      let role = tool.role(of: path, isFolder: false) { _ in false }
      guard role.tool != nil else { return role }
      return isExcluded(path, isFolder: false)
        ? .leftOut(.excluded) : needsConsent(path, wasKept: false) ? .leftOut(.needsConsent) : role
    }
  }

  /// Why a file in an open folder is not an entry; nil if it is one.
  package func protection(ofFile path: FolderPath) -> Protection? {
    guard !hasDirectories else {
      let isTag = settings.unit == .marker(Self.cacheTag) && path.lastName.elementsEqual(Self.cacheTag.utf8)
      return isTag && path.contains(slash) ? .invalidTag : .notAnEntry
    }
    if isExcluded(path, isFolder: false) { return .excluded }
    guard ProgramFiles.contains(path) else { return nil }
    let stays =
      ProgramFiles.isEssential(path) && !includeWins
      || settings.adopts && !matches(settings.included, path, isFolder: false)
    return stays ? .programFile : nil
  }

  /// Why this file or folder in a directory entry keeps the whole directory; nil if it does not.
  /// `isOrdinary` is false for what a cleaning of single files cannot delete: links, special files and read-only folders.
  package func protection(
    ofPart path: FolderPath, of entry: Membership, isFolder: Bool, isOrdinary: Bool, has: (String) -> Bool
  ) -> Protection? {
    if isExcluded(path, isFolder: isFolder) { return .excluded }
    let isCheckout = isFolder && Self.isCheckout(has)
    if isCheckout, !settings.deletesCheckouts, entry.unit?.holdsClones != true { return .holdsCheckout }
    if entry.tool == nil, hasDirectories { return nil }
    if entry.tool == nil, isFolder, let tool = ToolFolder(at: path, has: has), tool.layout.whole == nil {
      return .holdsCache
    }
    return needsConsent(entry.key, wasKept: isCheckout || !isOrdinary) ? .needsConsent : nil
  }

  /// The folders that may be removed if the deletion of this entry leaves them empty.
  package func droppableFolders(of entry: FolderEntry) -> [FolderPath] {
    guard !settings.keepsFolders, entry.tool?.layout.dropsEmptyFolders ?? !entry.isDirectory else { return [] }
    return entry.membership == nil ? [entry.path.parentPath] : entry.parts.map(\.path.parentPath)
  }

  /// Whether an empty folder or a dangling link at this path of a plain folder may go. An earlier release has kept both.
  package func dropsDebris(at path: FolderPath, isFolder: Bool) -> Bool {
    guard settings.adopts, !hasDirectories, settings.layout == "{key}",
      !settings.predatesProfiles || settings.tools == .on
    else { return false }
    return !isFolder || !settings.keepsFolders && !ProgramFiles.contains(path) && !ProgramFiles.contains(path + [slash])
  }

  /// Whether only a profile makes this entry deletable, and nobody has asked for that.
  private func needsConsent(_ key: FolderPath, wasKept: Bool) -> Bool {
    guard settings.tools == .auto else { return false }
    switch settings.unit {
    case .file: return settings.predatesProfiles && wasKept
    case .depth(let depth): return settings.predatesProfiles && key.names.count != depth
    case .marker: return true
    case .projects: return false
    }
  }

  package func isExcluded(_ path: FolderPath, isFolder: Bool) -> Bool {
    guard !settings.excluded.isEmpty, matches(settings.excluded, path, isFolder: isFolder) else { return false }
    return includeWins ? !isFolder && !matches(settings.included, path, isFolder: false) : true
  }

  private func matches(_ patterns: [String], _ path: FolderPath, isFolder: Bool) -> Bool {
    guard !patterns.isEmpty else { return false }
    let names = path.names.map(\.pathText)
    return patterns.contains { pattern in
      let parts = pattern.split(separator: "/").map(String.init)
      let names = names.dropLast(pattern.hasSuffix("/") && !isFolder ? 1 : 0)
      // A name such as `a[1]` also stands for itself.
      func fits(_ part: String, _ name: String) -> Bool { part == name || glob(part, name) }
      guard pattern.dropLast().contains("/") else { return parts.count == 1 && names.contains { fits(parts[0], $0) } }
      return parts.count <= names.count && zip(parts, names).allSatisfy(fits)
    }
  }
}
