/// Which files of a plain folder are entries, and what its subfolders inherit.
package struct PlainFolder: Equatable, Sendable {
  package enum Entries: Sendable {
    /// All but sources, settings, databases and credentials.
    case any
    /// In a store of digests, a few files with other names are strays.
    case blobs
    /// The user has not named this tagged folder, so only the files count that have made it plain.
    case digests
  }

  /// A folder with a digest as its name goes whole if it has this many files. They are one result, as astropy's
  /// `contents` and `url` are. More files are a store of their own.
  package static let smallFolderFiles = 2...8

  private var entries = Entries.any
  /// What holds for its subfolders unless their own content says otherwise.
  private var entriesBelow = Entries.any
  /// The folder has a series of numbered databases or settings, such as nightly dumps.
  private let hasSeries: Bool
  private let describesArchives: Bool
  private var disguisedDatabases: [[UInt8]] = []
  /// It is one of many numbered folders, or lies in one.
  private(set) var isInJob = false
  /// Its sample had only numbered subfolders without any sign, so theirs are not worth the time.
  private var isUniform = false
  /// A `FolderJudgement` says what its subfolders are.
  private(set) var isJudged = false

  init(_ evidence: FolderEvidence, _ encounter: FolderClass.Encounter) {
    let sample = evidence.sample
    let parent = encounter.parent
    hasSeries = sample.numberedState > FolderSample.maxOwnFiles
    describesArchives = encounter != .named && evidence.describesArchives
    disguisedDatabases = sample.disguisedDatabases
    isInJob = parent?.isInJob == true || encounter != .named && sample.isOneOfMany
    let hasNumberedFolders = 2 * sample.numberedFolders > sample.visibleFolders
    isUniform = (parent?.isUniform == true || hasNumberedFolders) && !evidence.hasSignsBelow
    let inherited = encounter == .found ? .digests : parent?.entriesBelow ?? .any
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

  /// For a folder that was judged plain. Its present names can protect only the files that have them.
  init(judgedWith names: FolderSample, isRoot: Bool) {
    hasSeries = names.numberedState > FolderSample.maxOwnFiles
    describesArchives = !isRoot && names.files[.manifest] > 0 && FolderEvidence(names).describesArchives
    isJudged = true
  }

  /// Whether this subfolder's own names are enough to classify it.
  func needsNoTree(ofSubfolder names: FolderSample) -> Bool {
    let mayHoldCollection = entriesBelow != .any && !names.isOneOfMany
    return isUniform && !names.hasSigns && !mayHoldCollection
  }

  /// Whether this folder goes as one entry.
  func isSmallFolder(_ sample: FolderSample) -> Bool {
    let isSmall = sample.folders.total == 0 && Self.smallFolderFiles.contains(sample.files.total)
    return isSmall && entries == .any && !sample.hasPersonalFiles && FolderSample.isDigest(sample.name[...])
  }

  /// Why a file is not an entry; nil if it is one.
  func doubt(aboutFile name: Name, of kind: FileKind) -> Doubt? {
    if disguisedDatabases.contains(where: name.bytes.elementsEqual) { return Doubt(.database) }
    switch kind {
    case .digest: return nil
    case .archive where entries != .digests, .programFile where entries != .digests: return nil
    case .manifest where describesArchives: return nil
    case .settings, .database, .credentials:
      let isInSeries = hasSeries && entries == .any && name.withoutExtension.hasDigit
      return isInSeries ? nil : Doubt(.personalFile, hasCredentials: kind == .credentials)
    case .source, .manifest, .dotfile: return Doubt(.personalFile)
    default: return entries == .any ? nil : Doubt(.strayFile)
    }
  }
}
