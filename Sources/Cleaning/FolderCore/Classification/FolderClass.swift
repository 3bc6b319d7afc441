/// What a folder is that no profile knows. Only the user or a tag can make it deletable, and its content can object.
package enum FolderClass: Equatable, Sendable {
  /// How Leasehold has come to a folder.
  package enum Encounter: Equatable, Sendable {
    /// The user has named it. It is plain unless its content speaks against that.
    case named
    /// It lies in a plain folder, and the same holds.
    case inPlainFolder(PlainFolder)
    /// Leasehold has found it among other programs' folders or projects. It stays unless it has a tag.
    case found

    var parent: PlainFolder? { if case .inPlainFolder(let parent) = self { parent } else { nil } }
  }

  /// Each file is an entry.
  case plain(PlainFolder)
  /// It is tagged as a cache, but its files may depend on each other. It is one entry.
  case tagged
  /// It is somebody's data, or nothing shows what it is.
  case kept(Doubt)

  /// `seesOnlyOpens` is set for a job, which would take a file for unused that its tool only asks for with `stat`.
  package init(of sample: FolderSample, _ encounter: Encounter, seesOnlyOpens: Bool = false) {
    let evidence = FolderEvidence(sample)
    var doubt = Self.veto(by: evidence, encounter)
    if doubt == nil, encounter == .found { doubt = Self.doubt(aboutFound: evidence) }
    let needsIndependentFiles = sample.isTagged || seesOnlyOpens
    if doubt == nil, needsIndependentFiles, evidence.hasDependentFiles { doubt = Doubt(.dependentFiles) }
    guard var doubt else {
      self = .plain(PlainFolder(evidence, encounter))
      return
    }
    // A root never goes itself. A known cache inside has its own entries.
    let isSeparate = encounter != .named && !evidence.holdsTool
    if sample.isTagged, isSeparate, sample.files[.credentials] == 0 {
      self = .tagged
      return
    }
    doubt.hasCredentials = doubt.hasCredentials || evidence.hasCredentials
    self = .kept(doubt)
  }

  /// What shows that the folder is somebody's data; nil if nothing does.
  private static func veto(by evidence: FolderEvidence, _ encounter: Encounter) -> Doubt? {
    let isInJob = encounter.parent?.isInJob == true
    if let data = evidence.doubtByOwnName(isInJob: isInJob) ?? evidence.store { return data }
    let isStray = evidence.isBlobsWithStray || encounter == .named && evidence.isFilesWithStray
    if isStray { return nil }
    if let project = evidence.project { return project }
    return evidence.holdsMostlyProjects ? Doubt(.projects) : nil
  }

  /// Nil for a tagged folder whose files can go one by one.
  private static func doubt(aboutFound evidence: FolderEvidence) -> Doubt? {
    if let state = evidence.anyState { return Doubt(.unknownWithState, state.signs) }
    return evidence.sample.isTagged && evidence.hasOnlyDigests ? nil : Doubt(.unknown)
  }

  /// Whether a folder above the root is a store whose index covers the root too, as for the `data` of a backup. It
  /// takes more than for the folder's own class, because the user has named the root.
  package static func doubt(fromAncestor sample: FolderSample) -> Doubt? {
    let evidence = FolderEvidence(sample)
    guard evidence.coversFoldersBelow || sample.index != nil, evidence.project == nil else { return nil }
    return Doubt(.partOfStore, evidence.anyState?.signs ?? [], hasCredentials: evidence.hasCredentials)
  }
}
