import ToolProfiles

/// Says what in a cache's folder is an entry, and what is protected. The patterns of `exclude` and `include` are these:
///
/// | pattern | matches |
/// |---|---|
/// | `*.lock` | files with this name in any folder, and everything in folders with this name |
/// | `tmp/`, `/tmp/` | everything in a folder with this name: in any place, or only in the root |
/// | `ab/*.txt` | this path from the root on; `*` does not match a slash |
package final class FolderRules: Sendable {
  /// Matches a shell pattern, which is the C library's job.
  package typealias Glob = @Sendable (_ pattern: String, _ text: String) -> Bool

  /// A walk has a descriptor open for each level, and a process may usually have 1,024.
  package static let maxDepth = 400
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
  package let catalog: ProfileCatalog
  /// Only the profile by which the root was judged, if there is one.
  let catalogOfRoot: ProfileCatalog
  /// The names that change the role of a folder above them.
  private let decisiveNames: Set<ArraySlice<UInt8>>
  /// Whether `include` also takes files that are excluded, as it does for `leasehold import`.
  private let includeWins: Bool
  package let hasDirectories: Bool
  package let knowsTools: Bool
  /// Whether Leasehold has to find out what a folder is. Otherwise a unit, a layout or a program's reports say what the entries are.
  package let classifies: Bool
  private let programFiles: ProgramFiles
  private let glob: Glob

  package init(
    _ settings: FolderSettings, catalog: ProfileCatalog = .all, includeWins: Bool = false, glob: @escaping Glob
  ) {
    self.settings = settings
    self.catalog = catalog
    catalogOfRoot = if case .tool(let name)? = settings.judgement?.root { catalog.only(name) } else { catalog }
    self.includeWins = includeWins
    self.glob = glob
    programFiles = catalog.programFiles.copy()
    hasDirectories = settings.unit != .file
    let hasPlainLayout = settings.layout == "{key}"
    let readsNames = hasPlainLayout && !settings.takesEveryName
    knowsTools = settings.tools != .off && (settings.adopts || settings.unit == .projects) && readsNames
    classifies = settings.adopts && readsNames && !hasDirectories
    var names = if case .marker(let name) = settings.unit { [name] } else { Self.checkoutMarks }
    if knowsTools || classifies { names += catalog.decisiveNames }
    decisiveNames = Set(names.map { ArraySlice($0.utf8) })
  }

  /// Threads that share an object slow each other down by its reference count.
  package func copy() -> FolderRules { FolderRules(settings, catalog: catalog, includeWins: includeWins, glob: glob) }

  /// Whether a folder is a checkout or a bare repository. `has` says whether it holds something of a name.
  package static func isCheckout(_ has: (String) -> Bool) -> Bool {
    checkoutMarks.contains(where: has) || ["HEAD", "objects", "refs"].allSatisfy(has)
  }

  package static func isSign(_ name: ArraySlice<UInt8>) -> Bool {
    ProfileCatalog.all.decisiveNames.contains(Array(name).pathText)
  }

  /// Whether a file of this name may change the role of a folder above it when it comes or goes.
  package func isDecisive(_ name: ArraySlice<UInt8>) -> Bool {
    if decisiveNames.contains(name) { return !settings.takesEveryName }
    guard classifies, !settings.hasExplicitUnit else { return false }
    let kind = name.withUnsafeBufferPointer { self.kind(ofFileNamed: Name($0)) }
    return kind.isState || kind == .source || kind == .manifest || kind == .stamp
  }

  func kind(ofFileNamed name: Name) -> FileKind {
    catalog.fileNames.kind(of: name) { programFiles.contains(name: name.bytes) }
  }

  // MARK: Files

  /// The role of anything but a folder. Unless it is left out or in an entry, it is an entry by itself.
  package func role(ofFile path: FolderPath, in parent: Role) -> Role {
    switch parent {
    case .leftOut, .inEntry: return parent
    case _ where path.begins(with: Self.ownPrefix): return .leftOut(.notAnEntry)
    case .amongSources: return .leftOut(.notAnEntry)
    case .open, .plain:
      if let protection = protection(ofFile: path, inOpenOrPlain: parent) { return .leftOut(protection) }
      return looseMembership(ofFile: path, in: parent).map(Role.inEntry) ?? parent
    case .kept(let kept):
      // The user's word is about the files in the cache home itself, and not about the programs' folders.
      if kept == .cacheHome, settings.hasExplicitUnit { return protection(ofFile: path).map(Role.leftOut) ?? parent }
      return .leftOut(isExcluded(path, isFolder: false) ? .excluded : .doubted(kept.doubt))
    case .inTool(let tool):
      let role = tool.role(of: path, isFolder: false) { _ in false }
      guard role.tool != nil else { return role }
      if isExcluded(path, isFolder: false) { return .leftOut(.excluded) }
      if tool.layout.runner != nil, !settings.cleansRunners { return .leftOut(.ofRunner) }
      let mayAwaitConsent = settings.awaitsConsent(since: .current)
      let unit = mayAwaitConsent ? tool.part(at: tool.inner(path), isFolder: false) { _ in false }?.unit : nil
      return unit.map(awaitsConsent) == true || needsConsent(path, wasKept: false) ? .leftOut(.needsConsent) : role
    }
  }

  private func protection(ofFile path: FolderPath, inOpenOrPlain parent: Role) -> Protection? {
    if let protection = protection(ofFile: path) { return protection }
    guard case .plain(let plain, _) = parent else { return nil }
    return protection(ofFile: path, in: plain)
  }

  /// Nil unless each part would be an entry by itself.
  private func looseMembership(ofFile path: FolderPath, in parent: Role) -> Membership? {
    guard knowsTools, settings.mayGroupSmallFolders else { return nil }
    guard let membership = catalog.looseUnits.membership(ofFile: path) else { return nil }
    let areEntries: Bool = membership.looseParts.allSatisfy { protection(ofFile: $0, inOpenOrPlain: parent) == nil }
    return areEntries ? membership : nil
  }

  /// Beside programs, a program or a library that arrives later stays too. Some file systems call every file executable,
  /// so the name of an archive or of a blob weighs more.
  package func protection(ofLaterFile path: FolderPath, isExecutable: Bool) -> Protection? {
    guard settings.judgement?.isBesidePrograms == true else { return nil }
    let kind = path.withLastName { self.kind(ofFileNamed: Name($0)) }
    let isArchive = kind == .archive && !path.withLastName { Name($0).ends(with: ".appimage") }
    let isProgram = isExecutable && !isArchive && kind != .digest
    guard isProgram || kind == .sharedLibrary, !isIncluded(path) else { return nil }
    return .doubted(Doubt(.laterProgram))
  }

  /// Why a file in an open folder is not an entry; nil if it is one.
  package func protection(ofFile path: FolderPath) -> Protection? {
    guard !hasDirectories else {
      let isTag = settings.unit == .marker(Self.cacheTag) && path.lastName.elementsEqual(Self.cacheTag.utf8)
      return isTag && path.contains(slash) ? .invalidTag : .notAnEntry
    }
    if isExcluded(path, isFolder: false) { return .excluded }
    guard !settings.takesEveryName, programFiles.contains(path) else { return nil }
    if programFiles.isEssential(path), !includeWins { return .programFile }
    return settings.adopts && !isIncluded(path) ? .programFile : nil
  }

  private func protection(ofFile path: FolderPath, in plain: PlainFolder) -> Protection? {
    if settings.judgement?.isBesidePrograms == true, let doubt = settings.judgement?.doubts[path] {
      return .doubted(doubt)
    }
    let doubt = path.withLastName { bytes -> Doubt? in
      let name = Name(bytes)
      guard !name.hasDigest else { return nil }
      if plain.isJudged, let doubt = settings.judgement?.doubts[path], doubt.isAboutFile { return doubt }
      return plain.doubt(aboutFile: name, of: kind(ofFileNamed: name))
    }
    guard let doubt, !isIncluded(path) else { return nil }
    return .doubted(doubt)
  }

  /// Why this file or folder in a directory entry keeps the whole directory; nil if it does not.
  /// `isOrdinary` is false for what a cleaning of single files cannot delete: links, special files and read-only folders.
  package func protection(
    ofPart path: FolderPath, of entry: Membership, isFolder: Bool, isOrdinary: Bool, has: (String) -> Bool
  ) -> Protection? {
    if isExcluded(path, isFolder: isFolder) { return .excluded }
    if entry.isOfRunner, !settings.cleansRunners, !settings.deletesCheckouts { return .ofRunner }
    let isCheckout = isFolder && Self.isCheckout(has)
    if isCheckout, !settings.deletesCheckouts, entry.unit?.holdsClones != true { return .holdsCheckout }
    if entry.tool == nil, isFolder {
      if FolderKind(ofFolder: path) == .personal, !settings.deletesCheckouts { return .holdsPersonalFolder }
      let isTagged = !hasDirectories
      if isTagged, knowsTools, ToolFolder(at: path, in: catalog, has: has) != nil { return .holdsCache }
    }
    if entry.tool == nil, hasDirectories { return nil }
    if entry.unit.map(awaitsConsent) == true { return .needsConsent }
    return needsConsent(entry.key, wasKept: isCheckout || !isOrdinary) ? .needsConsent : nil
  }

  /// The folder of this path, if that is one entry while it has few files.
  package func smallFolder(around path: FolderPath) -> FolderPath? {
    guard settings.groupsSmallFolders, classifies, !settings.hasExplicitUnit else { return nil }
    let folder = path.prefix(path.nameStart).dropLast()
    let name = folder[(folder.lastIndex(of: slash).map { $0 + 1 } ?? 0)...]
    return FolderSample.isDigest(name) ? FolderPath(folder) : nil
  }

  /// The folders that may be removed if the deletion of this entry leaves them empty. For `unit=uploads`, see
  /// `UploadFolders`.
  package func droppableFolders(of entry: FolderEntry) -> [FolderPath] {
    let isInPlainFolder = !entry.isDirectory || entry.membership?.isSmallFolder == true
    guard !settings.keepsFolders, !settings.takesEveryName else { return [] }
    guard entry.tool?.layout.dropsEmptyFolders ?? isInPlainFolder else { return [] }
    return entry.membership == nil ? [entry.path.parentPath] : entry.parts.map(\.path.parentPath)
  }

  /// Whether an empty folder or a dangling link at this path of a plain folder may go. An earlier release has kept both.
  package func dropsDebris(at path: FolderPath, isFolder: Bool) -> Bool {
    guard settings.adopts, !hasDirectories, settings.layout == "{key}", settings.dropsDebris else { return false }
    guard isFolder else { return true }
    return !settings.keepsFolders && !programFiles.contains(path) && !programFiles.contains(path + [slash])
  }

  private func awaitsConsent(_ unit: Unit) -> Bool { settings.awaitsConsent(since: unit.since) }

  /// Whether only a profile makes this entry deletable, and nobody has asked for that.
  private func needsConsent(_ key: FolderPath, wasKept: Bool) -> Bool {
    guard settings.tools == .auto else { return false }
    switch settings.unit {
    case .file: return settings.awaitsConsentToProfiles && wasKept
    case .depth(let depth): return settings.awaitsConsentToProfiles && key.names.count != depth
    case .marker: return true
    case .projects: return false
    }
  }

  package func isExcluded(_ path: FolderPath, isFolder: Bool) -> Bool {
    guard !settings.excluded.isEmpty, matches(settings.excluded, path, isFolder: isFolder) else { return false }
    return includeWins ? !isFolder && !isIncluded(path) : true
  }

  /// The patterns of `exclude` that match this path.
  package func exclusions(of path: FolderPath, isFolder: Bool) -> [String] {
    settings.excluded.filter { matches([$0], path, isFolder: isFolder) }
  }

  private func isIncluded(_ path: FolderPath) -> Bool { matches(settings.included, path, isFolder: false) }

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
