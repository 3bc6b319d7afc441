import ToolProfiles

/// The role of a folder. A stored judgement decides first, then a profile, then the user's word, and last the folder's
/// class.
extension FolderRules {
  /// Why a folder need not even be opened; nil if its content decides.
  package func protection(ofFolder path: FolderPath, in parent: Role) -> Protection? {
    guard parent.protection == nil, parent.membership == nil else { return parent.protection }
    if path.begins(with: Self.leftoverPrefix) { return .leftover }
    if path.begins(with: Self.ownPrefix) { return .notAnEntry }
    if settings.mayHaveLostAndFound, path.elementsEqual("lost+found".utf8) { return .notAnEntry }
    if isExcluded(path, isFolder: true) { return .excluded }
    if parent.tool == nil, !settings.leads(through: path) { return .notAnEntry }
    // Without adoption, a program has reported each file that goes.
    guard settings.adopts || hasDirectories, !settings.takesEveryName else { return nil }
    if Self.checkoutMarks.contains(FolderPath(path.lastName).pathText) {
      return parent.isOpenOrPlain && !hasDirectories ? .checkout : .notAnEntry
    }
    return parent.tool == nil && FolderKind(ofFolder: path) == .personal ? .personalFolder : nil
  }

  package func role(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent) -> Role {
    if let protection = protection(ofFolder: path, in: parent) { return .leftOut(protection) }
    if settings.sparesKeptFolders, !path.isEmpty, content.has(Self.trashName) { return .leftOut(.keptElsewhere) }
    if let tool = parent.tool { return tool.role(of: path, isFolder: true, has: content.has) }
    guard parent.membership == nil, settings.adopts || hasDirectories, !settings.takesEveryName else { return parent }
    if let judged = judgedRole(ofFolder: path, in: parent, content) { return judged }
    let byUnit = roleByUnit(ofFolder: path, in: parent, content) { Self.isCheckout(content.has) }
    if let byUnit, byUnit.protection != nil { return byUnit }
    let byProfile = roleByProfile(ofFolder: path, content, in: catalog)
    if let byProfile, parent.kept != nil || !leavesToReferences(byProfile.tool) {
      let isLaterTool = byProfile.tool.map { settings.awaitsConsent(since: $0.profile.since) } == true
      return parent.kept != nil && isLaterTool ? .leftOut(.needsConsent) : byProfile
    }
    return byUnit ?? roleByContent(ofFolder: path, in: parent, content)
  }

  /// Whether the references in the store take the place of this profile, which would read all narinfo files again and
  /// again. In a folder that is kept, such as `~/.cache`, only the profile makes the files deletable.
  func leavesToReferences(_ tool: ToolFolder?) -> Bool {
    settings.hasNixReferences && tool?.profile.name == Profile.nix.name
  }

  package func role(of tool: ToolFolder) -> Role {
    if settings.unit == .projects, tool.layout.whole == nil { return .leftOut(.notAnEntry) }
    return tool.whole.flatMap { $0.isScattered ? nil : .inEntry($0) } ?? .inTool(tool)
  }

  /// Nil if the folder's content has to decide.
  func roleByUnit(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent, isCheckout: () -> Bool)
    -> Role?
  {
    switch settings.unit {
    case .projects: return .amongSources
    case .marker(let name): return !path.isEmpty && content.has(name) ? .inEntry(Membership(path)) : .open
    case .depth(let depth) where depth == path.names.count: return .inEntry(Membership(path))
    case _ where isCheckout(): return .leftOut(.checkout)
    case .depth: return parent
    case .file: return classifies ? nil : parent
    }
  }

  /// Nil if no profile knows the folder.
  func roleByProfile(ofFolder path: FolderPath, _ content: some FolderContent, in catalog: ProfileCatalog) -> Role? {
    guard knowsTools || classifies, let tool = ToolFolder(at: path, in: catalog, has: content.has) else { return nil }
    if tool.profile.isRunner, !appliesProfile(ofRunner: tool) { return nil }
    // `tools=off` is the user's word that the files of a known folder are independent.
    guard knowsTools else { return .open }
    let isJudgedRoot = path.isEmpty && settings.judgement != nil
    guard tool.layout.whole != nil, !isJudgedRoot else { return role(of: tool) }
    if Self.isCheckout(content.has) { return nil }
    // A build folder goes whole in any case, so the user's own unit may stand.
    switch settings.unit {
    case .marker where !path.isEmpty, .depth(path.names.count): return nil
    default: return role(of: tool)
    }
  }

  /// The user's unit stands in the folder of a CI runner, because earlier releases needed one there.
  private func appliesProfile(ofRunner tool: ToolFolder) -> Bool {
    knowsTools && (!hasDirectories || tool.hasNoEntries)
  }

  private func roleByContent(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent) -> Role {
    let hasWord = path.isEmpty ? settings.hasExplicitUnit : parent == .open
    if hasWord, !knowsTools { return .open }
    if content.isCacheHome { return .kept(.cacheHome) }
    let isInData = parent.kept?.admitsCaches == false
    let manifest = isInData && knowsTools ? nil : catalog.manifests.filter(content.has).min()
    if manifest != nil, !knowsTools { return .open }
    if isInData { return parent }
    if manifest == nil, hasWord { return .open }

    let encounter = encounter(of: path, in: parent)
    let sample = sample(of: content, encounter)
    let folderClass = FolderClass(of: sample, encounter, seesOnlyOpens: settings.seesOnlyOpens)
    switch (folderClass, manifest) {
    case (.plain, _) where hasWord: return .open
    case (.plain(let plain), _): return role(ofPlainFolder: path, plain, sample, in: parent)
    case (.tagged, nil): return .inEntry(Membership(path))
    case (.kept(let doubt), nil): return .kept(KeptFolder(doubt, at: path, in: parent.kept))
    case (_, let manifest?):
      let doubt = Doubt(.knownProject, [manifest], hasCredentials: sample.files[.credentials] > 0)
      return .kept(KeptFolder(doubt, at: path, in: parent.kept))
    }
  }

  /// A tagged folder is a cache of its own in a report.
  func role(ofPlainFolder path: FolderPath, _ plain: PlainFolder, _ sample: FolderSample, in parent: Role) -> Role {
    if sample.isTagged { return .plain(plain, placeLength: path.count) }
    if settings.groupsSmallFolders, !path.isEmpty, plain.isSmallFolder(sample) {
      return .inEntry(Membership(smallFolder: path))
    }
    return .plain(plain, placeLength: parent.placeLength(of: path))
  }

  /// Most folders of a large store are alike, and need no look into their subfolders.
  private func sample(of content: some FolderContent, _ encounter: FolderClass.Encounter) -> FolderSample {
    guard let parent = encounter.parent else { return content.sample(.tree) }
    let own = content.sample(.ownFiles)
    let hasEnough = own.subfolderCount == 0 || !own.isTagged && parent.needsNoTree(ofSubfolder: own)
    return hasEnough ? own : content.sample(.tree)
  }

  private func encounter(of path: FolderPath, in parent: Role) -> FolderClass.Encounter {
    if path.isEmpty { return .named }
    guard case .plain(let plain, _) = parent, !Self.belongsToOtherProgram(path) else { return .found }
    return .inPlainFolder(plain)
  }

  /// A hidden folder belongs to another program than the files around it.
  static func belongsToOtherProgram(_ folder: FolderPath) -> Bool { folder.lastName.first == UInt8(ascii: ".") }
}
