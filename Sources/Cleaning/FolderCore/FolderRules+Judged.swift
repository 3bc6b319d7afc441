import ToolProfiles

/// The role of a folder under a `FolderJudgement`. What has arrived since the judgement protects at most itself.
extension FolderRules {
  /// What a version control system has beside its mark. One uploaded name is not a checkout.
  private static let provenCheckouts = [
    [".git/HEAD", ".git/objects"], [".hg/requires"], [".svn/wc.db"], [".jj/repo"], [".bzr/branch-format"],
    [".sl/requires"], [".pijul/pristine"], ["_darcs/format"], ["CVS/Root", "CVS/Entries"], ["HEAD", "objects", "refs"],
  ]
  /// The marks that are files, with their first bytes.
  private static let provenMarkFiles = [
    (".git", "gitdir: "), (".fslckout", "SQLite format 3"), ("_FOSSIL_", "SQLite format 3"), (".p4config", "P4"),
  ]

  /// Nil if the folder's present content decides.
  func judgedRole(ofFolder path: FolderPath, in parent: Role, _ content: some FolderContent) -> Role? {
    guard let judgement = settings.judgement else { return nil }
    guard !path.isEmpty else { return roleOfRoot(by: judgement, content) }
    if judgement.isBesidePrograms { return judgement.doubts[path].map { .kept(KeptFolder($0, at: path, in: nil)) } }
    guard parent.isOpenOrJudged, judgement.covers(path) else { return nil }
    if let doubt = judgement.doubts[path], !doubt.isAboutFile { return .kept(KeptFolder(doubt, at: path, in: nil)) }
    if Self.isProvenCheckout(content) || isOfLaterTool(path, content) { return nil }
    if let byUnit = roleByUnit(ofFolder: path, in: parent, content, isCheckout: { false }) { return byUnit }
    if content.isCacheHome { return nil }
    guard parent != .open else { return .open }
    if Self.belongsToOtherProgram(path) || content.has(Self.cacheTag) { return nil }
    let names = content.sample(.names)
    return role(ofPlainFolder: path, PlainFolder(judgedWith: names, isRoot: false), names, in: parent)
  }

  private func roleOfRoot(by judgement: FolderJudgement, _ content: some FolderContent) -> Role? {
    switch judgement.root {
    case .kept(let doubt) where doubt.kind == .cacheHome: return .kept(.cacheHome)
    case .kept(let doubt): return .kept(KeptFolder(doubt, at: [], in: nil))
    case .tool: return roleByProfile(ofFolder: [], content, in: catalogOfRoot) ?? roleOfEmptiedRunner(content)
    case .plain, .open:
      let tool = judgement.mayBecomeTools ? ToolFolder(at: [], in: catalog, has: content.has) : nil
      if let tool, !leavesToReferences(tool), Self.isConfirmed(tool, content) {
        return roleByProfile(ofFolder: [], content, in: catalog)
      }
      guard judgement.root == .plain else { return .open }
      return .plain(PlainFolder(judgedWith: content.sample(.names), isRoot: true), placeLength: 0)
    }
  }

  /// The only signs of a runner's folder may have been in its workspaces. Its name is enough after they have gone.
  private func roleOfEmptiedRunner(_ content: some FolderContent) -> Role? {
    let tool = ToolFolder(at: [], in: catalogOfRoot) { !$0.hasPrefix("=") || content.has($0) }
    guard let tool, tool.layout.runner?.fittingDepth != nil else { return nil }
    return role(of: tool)
  }

  private static func isProvenCheckout(_ content: some FolderContent) -> Bool {
    guard isCheckout(content.has) else { return false }
    let hasFolder = provenCheckouts.contains { $0.allSatisfy(content.has) }
    return hasFolder || provenMarkFiles.contains { content.hasFile($0, beginningWith: $1) }
  }

  /// One name such as `pyvenv.cfg` among the numbered files of a store is an upload, and not a tool's folder.
  private func isOfLaterTool(_ path: FolderPath, _ content: some FolderContent) -> Bool {
    guard knowsTools || classifies, let tool = ToolFolder(at: path, in: catalog, has: content.has) else { return false }
    if leavesToReferences(tool) { return false }
    if Self.isConfirmed(tool, content) { return true }
    // Beside the unproven mark of a checkout, the name would keep the whole folder.
    if Self.isCheckout(content.has) { return false }
    let names = content.sample(.names)
    let numbered = names.numberedFiles + names.numberedFolders
    let isStore = numbered > FolderSample.maxOwnFiles && 2 * numbered > names.files.total + names.folders.total
    return !isStore
  }

  /// Whether more than one name in the folder speaks for the tool: a second sign, or the folders of its entries.
  private static func isConfirmed(_ tool: ToolFolder, _ content: some FolderContent) -> Bool {
    let hasSeveralSigns = tool.layout.signs.contains { signs in
      let isOneName = signs.count == 1 && !signs[0].hasPrefix("=") && !signs[0].contains("/")
      return !isOneName && signs.allSatisfy(content.has)
    }
    return hasSeveralSigns || tool.layout.units.contains { $0.parts.contains { content.has(beginning(of: $0)) } }
  }

  /// The first two names of a pattern, as a sign.
  private static func beginning(of pattern: PathPattern) -> String {
    let star = UInt8(ascii: "*")
    let names = pattern.starred(with: [:]).names.prefix(2).map { name in
      name.firstIndex(of: star).map { Array(name[...$0]) } ?? name
    }
    return FolderPath(names: names).pathText
  }
}
