/// What a folder is that no profile knows. The class follows from the folder's content alone, apart from `Encounter`.
package enum FolderClass: Equatable, Sendable {
  /// How Leasehold has come to a folder, which decides who has to give evidence.
  package enum Encounter: Equatable, Sendable {
    /// The user has named it. It is plain unless its content speaks against that.
    case named
    /// It lies in a plain folder, and the same holds.
    case inPlainFolder(PlainFolder)
    /// Leasehold has found it among other programs' folders or projects. It is plain only if its content shows that.
    case found(inCacheHome: Bool)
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
    let isIndependent = { !(sample.isTagged || seesOnlyOpens) || !evidence.hasDependentFiles }
    var doubt = Self.doubt(about: evidence, encounter)
    if doubt == nil, !isIndependent() { doubt = Doubt(.dependentFiles) }
    guard let doubt else {
      self = .plain(PlainFolder(evidence, encounter))
      return
    }
    // A root never goes itself. A known cache inside has its own entries.
    let mayGoWhole = sample.isTagged && encounter != .named && !evidence.holdsTool && sample.files[.credentials] == 0
    self = mayGoWhole ? .tagged : .kept(doubt)
  }

  /// Why the files are not known to be independent; nil if they are.
  private static func doubt(about evidence: FolderEvidence, _ encounter: Encounter) -> Doubt? {
    if let data = evidence.ownName ?? evidence.store { return data }
    let isStray = evidence.isBlobsWithStray || encounter == .named && evidence.isFilesWithStray
    if !isStray, let project = evidence.project { return project }
    if case .found = encounter, let state = evidence.anyState { return state }
    if !isStray, evidence.isMostlyCode { return Doubt(.projects) }
    guard case .found(let isInCacheHome) = encounter else { return nil }
    // Backups and uploads have digests as names too, so something else has to say that this is a cache.
    let isCalledCache = evidence.sample.isTagged || evidence.sample.hasCacheInName
    let isPlacedAsCache = isInCacheHome && evidence.isSharded
    let isEvident = (isCalledCache || isPlacedAsCache) && evidence.hasOnlyDigests && !evidence.hasDependentFiles
    return isEvident ? nil : Doubt(.unknown)
  }

  /// Whether a folder above the root is a store whose index covers the root too, as for the `data` of a backup. It takes more
  /// than for the folder's own class, because the user has named the root.
  package static func doubt(fromAncestor sample: FolderSample) -> Doubt? {
    let evidence = FolderEvidence(sample)
    guard evidence.databaseSigns >= 2 || sample.index != nil, evidence.project == nil else { return nil }
    return Doubt(.partOfStore, evidence.anyState?.evidence)
  }
}

/// Which files of a plain folder are entries.
package struct PlainFolder: Equatable, Sendable {
  package enum Entries: Sendable {
    /// All but sources, settings, databases and credentials.
    case any
    /// In a store of digests, a few files with other names are strays.
    case blobs
    /// The user has not named the folder, so only the files count that have made it plain.
    case digests
  }

  package let entries: Entries
  /// What holds for its subfolders unless their own content says otherwise.
  let entriesBelow: Entries
  /// The folder has a series of numbered databases or settings, such as nightly dumps.
  private let hasSeries: Bool

  fileprivate init(_ evidence: FolderEvidence, _ encounter: FolderClass.Encounter) {
    hasSeries = evidence.sample.numberedState > FolderEvidence.maxOwnFiles
    let inherited: Entries =
      switch encounter {
      case .named: .any
      case .inPlainFolder(let parent): parent.entriesBelow
      case .found: .digests
      }
    if inherited == .digests {
      entries = .digests
      entriesBelow = .digests
      return
    }
    let isInStoreOfDigests = inherited == .blobs && !evidence.isShardOfOtherNames
    let hasStrays = (isInStoreOfDigests || evidence.isStoreOfDigests) && evidence.hasFewUnusualFiles
    entriesBelow = hasStrays ? .blobs : .any
    entries = hasStrays || evidence.hasFewFilesBesideShards ? .blobs : .any
  }

  /// Why a file is not an entry; nil if it is one.
  func doubt(aboutFile name: Name, of kind: FileKind) -> Doubt? {
    switch kind {
    case .digest: return nil
    case .archive where entries != .digests, .programFile where entries != .digests: return nil
    case .settings, .database, .credentials:
      let isInSeries = hasSeries && entries == .any && name.withoutExtension.hasDigit
      return isInSeries ? nil : Doubt(.personalFile)
    case .source, .manifest, .dotfile: return Doubt(.personalFile)
    default: return entries == .any ? nil : Doubt(.strayFile)
    }
  }
}
