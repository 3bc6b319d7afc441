/// The role of a folder. A profile decides first, then the user's word, and last the folder's class.
extension FolderRules {
  /// Why a folder need not even be opened; nil if its content decides.
  package func protection(ofFolder path: FolderPath, in parent: Role) -> Protection? {
    guard parent.protection == nil, parent.membership == nil else { return parent.protection }
    if path.begins(with: Self.leftoverPrefix) { return .leftover }
    if path.elementsEqual("lost+found".utf8) || path.begins(with: Self.ownPrefix) { return .notAnEntry }
    if isExcluded(path, isFolder: true) { return .excluded }
    if parent.tool == nil, !settings.leads(through: path) { return .notAnEntry }
    // Without adoption, a program has reported each file that goes.
    guard settings.adopts || hasDirectories else { return nil }
    if Self.checkoutMarks.contains(FolderPath(path.lastName).pathText) { return .notAnEntry }
    return parent.tool == nil && FolderKind(ofFolder: path) == .personal ? .personalFolder : nil
  }

  package func role(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent) -> Role {
    if let protection = protection(ofFolder: path, in: parent) { return .leftOut(protection) }
    if settings.sparesKeptFolders, !path.isEmpty, content.has(Self.trashName) { return .leftOut(.keptElsewhere) }
    if let tool = parent.tool { return tool.role(of: path, isFolder: true, has: content.has) }
    guard parent.membership == nil, settings.adopts || hasDirectories else { return parent }
    let byUnit = roleByUnit(ofFolder: path, in: parent, content)
    if let byUnit, byUnit.protection != nil { return byUnit }
    if let byProfile = roleByProfile(ofFolder: path, content) { return byProfile }
    return byUnit ?? roleByContent(ofFolder: path, in: parent, content)
  }

  package func role(of tool: ToolFolder) -> Role {
    if settings.unit == .projects, tool.layout.whole == nil { return .leftOut(.notAnEntry) }
    return tool.whole.flatMap { $0.isScattered ? nil : .inEntry($0) } ?? .inTool(tool)
  }

  /// Nil if the folder's content has to decide.
  private func roleByUnit(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent) -> Role? {
    switch settings.unit {
    case .projects: return .amongSources
    case .marker(let name): return !path.isEmpty && content.has(name) ? .inEntry(Membership(path)) : .open
    case .depth(let depth) where depth == path.names.count: return .inEntry(Membership(path))
    case _ where Self.isCheckout(content.has): return .leftOut(.checkout)
    case .depth: return parent
    case .file: return classifies ? nil : parent
    }
  }

  /// Nil if no profile knows the folder.
  private func roleByProfile(ofFolder path: FolderPath, _ content: some FolderContent) -> Role? {
    guard knowsTools || classifies, let tool = ToolFolder(at: path, in: catalog, has: content.has) else { return nil }
    // `tools=off` is the user's word that the files of a known folder are independent.
    guard knowsTools else { return .open }
    guard tool.layout.whole != nil else { return role(of: tool) }
    if Self.isCheckout(content.has) { return nil }
    // A build folder goes whole in any case, so the user's own unit may stand.
    switch settings.unit {
    case .marker where !path.isEmpty, .depth(path.names.count): return nil
    default: return role(of: tool)
    }
  }

  private func roleByContent(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent) -> Role {
    let hasWord = path.isEmpty ? settings.hasExplicitUnit : parent == .open
    if hasWord, !knowsTools { return .open }
    if content.isCacheHome { return .kept(.cacheHome) }
    let manifest = parent.kept?.admitsCaches == false && knowsTools ? nil : catalog.manifests.filter(content.has).min()
    if manifest != nil, !knowsTools { return .open }
    if parent.kept?.admitsCaches == false { return parent }
    if manifest == nil, hasWord { return .open }

    let encounter = encounter(of: path, in: parent)
    // A store of digests has many shards, and nothing else is expected in them.
    let isShardOfStore = FolderKind(ofFolder: path) == .shard && encounter.isInStoreOfDigests
    let sample = content.sample(withSubfolders: !isShardOfStore)
    switch FolderClass(of: sample, encounter, seesOnlyOpens: settings.seesOnlyOpens) {
    case .plain where hasWord: return .open
    case .plain(let plain):
      let isFound = if case .found = encounter { true } else { false }
      return .plain(plain, placeLength: isFound ? path.count : parent.placeLength(of: path))
    case .tagged where manifest == nil: return .inEntry(Membership(path))
    case .kept(let doubt) where manifest == nil: return .kept(KeptFolder(doubt, at: path, in: parent.kept))
    case .tagged, .kept: return .kept(KeptFolder(Doubt(.knownProject, manifest), at: path, in: parent.kept))
    }
  }

  private func encounter(of path: FolderPath, in parent: Role) -> FolderClass.Encounter {
    if path.isEmpty { return .named }
    // A hidden folder belongs to another program than the files around it.
    guard case .plain(let plain, _) = parent, path.lastName.first != UInt8(ascii: ".") else {
      return .found(inCacheHome: parent.kept?.isInCacheHome == true)
    }
    return .inPlainFolder(plain)
  }
}

extension FolderClass.Encounter {
  fileprivate var isInStoreOfDigests: Bool {
    if case .inPlainFolder(let parent) = self { parent.entriesBelow != .any } else { false }
  }
}
