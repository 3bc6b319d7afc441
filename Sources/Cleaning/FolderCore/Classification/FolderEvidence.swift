/// What a sample of a folder shows against cleaning it file by file. Nothing here speaks for a deletion: only a
/// profile, a tag or the user can. Each property answers one question, and `FolderClass` combines the answers.
struct FolderEvidence {
  /// One source file is a project among at most this many files: `hello.c` with its program and a note.
  private static let maxFilesAroundOneSource = 4
  /// An index has few folders beside it. Among more, it is a project that happens to be called `catalog`.
  private static let maxFoldersBesideIndex = 8
  /// Fewer odd files in a store of digests are strays, such as a README. More are a collection, such as logs.
  private static let minCollectionFiles = 8
  /// This many shards show a store of digests while most of them are still empty, as in a new ccache folder.
  private static let minShards = 16
  /// Less than this part of the files is chance: the scripts in a coverage report, or a few files with the same stem.
  private static let minShare = 10

  let sample: FolderSample
  private let subfolders: [FolderEvidence]
  /// The files of the whole sample.
  private(set) var tree: FolderSample.Counts<FileKind>
  /// The number of files in the sample that speak for a project or a package. A folder that does so counts twice.
  private(set) var codeSigns = 0
  private(set) var holdsTool = false
  /// The folder is a project or a program's data, or most of its subfolders are.
  private var isSomebodys = false

  init(_ sample: FolderSample) {
    self.sample = sample
    subfolders = sample.subfolders.map(FolderEvidence.init)
    tree = sample.files
    holdsTool = sample.identity == .buildFolder || sample.identity == .toolCache
    for subfolder in subfolders {
      tree += subfolder.tree
      codeSigns += subfolder.codeSigns + subfolder.dataSigns
      holdsTool = holdsTool || subfolder.holdsTool
    }
    codeSigns += ownCodeSigns
    let isProject = isCheckoutOrBuildFolder || project != nil && !isBlobsWithStray
    isSomebodys = isProject || dataSigns > 0 || holdsMostlyProjects
  }

  private var isCheckoutOrBuildFolder: Bool { sample.identity == .checkout || sample.identity == .buildFolder }

  private var ownCodeSigns: Int {
    var signs = ownSources
    if !describesArchives { signs += sample.files[.manifest] }
    if hasStamp { signs += 1 }
    if hasProgramWithLibraries { signs += sample.files[.sharedLibrary] }
    if packages != nil || installation != nil || isCheckoutOrBuildFolder { signs += 2 }
    return signs
  }

  /// One database may be a stray, but several subfolders with one each are the parts of a program.
  private var dataSigns: Int {
    if store != nil { return 2 }
    let hasOwnDatabase = sample.files[.database] > 0 && !sample.isOneOfMany && !isMostlyBlobs
    return hasOwnDatabase ? 1 : 0
  }

  // MARK: The names of subfolders

  private var label: String { sample.name.pathText + "/" }

  /// A folder of archives may have any name: GitLab stores `node_modules/cache.zip` and `catalog/default/cache.zip`.
  private var isMostlyArchives: Bool { tree[.archive] > 0 && 2 * tree[.archive] >= tree.total }

  /// The subfolders of these kinds whose content does not contradict their names.
  private func subfolders(_ kinds: FolderKind...) -> [FolderEvidence] {
    subfolders.filter { kinds.contains(kind(of: $0)) && !$0.isMostlyArchives }
  }

  private func kind(of subfolder: FolderEvidence) -> FolderKind {
    let isLoneShard = subfolder.sample.kind == .shard && sample.folders[.shard] == 1
    return isLoneShard && subfolder.label.lowercased() == "db/" ? .possibleIndex : subfolder.sample.kind
  }

  // MARK: A program's data

  /// The folder's own name says what it holds. `isInJob`: a `bin` there holds artifacts.
  func doubtByOwnName(isInJob: Bool) -> Doubt? {
    let holdsPrograms = sample.bareNames + ownSources > 0 && !isMostlyBlobs
    let holdsPlugins = blobs == 0 && tree[.other] + tree[.sharedLibrary] + codeSigns > 0
    let hasOnlyArchivesBelow = sample.files.total == 0 && isMostlyArchives
    switch sample.kind {
    case .credentials where !hasOnlyArchivesBelow: return Doubt(.credentials, [label])
    case .settings where !isMostlyBlobs && !isMostlyArchives: return Doubt(.store, [label])
    case .programs where holdsPrograms && !isInJob: return Doubt(.programs, [label])
    case .plugins where holdsPlugins: return Doubt(.programs, [label])
    case .packages where !isMostlyArchives: return Doubt(.programs, [label])
    default: return nil
    }
  }

  /// A program keeps a database, an index or settings here, and trusts the files around them.
  var store: Doubt? {
    if hasSeveralStateSigns { return anyState }
    if let index = indexFolder { return doubt(aboutState: [index.label]) }
    return sample.index.map { doubt(aboutState: [$0.pathText]) }
  }

  /// The same by a single sign, which may be a stray file.
  var anyState: Doubt? {
    let files = [.credentials, .database, .settings].compactMap(sample.example(ofFiles:))
    let names = files + stateFolders.map(\.label).sorted()
    guard !names.isEmpty || hasNumberedState else { return nil }
    return doubt(aboutState: Array(names.prefix(2)))
  }

  private func doubt(aboutState names: [String]) -> Doubt { Doubt(.store, names, hasCredentials: hasCredentials) }

  var hasCredentials: Bool { tree[.credentials] + sample.folders[.credentials] + sample.folders[.personal] > 0 }

  private var hasNumberedState: Bool { (1...FolderSample.maxOwnFiles).contains(sample.numberedState) }

  private var stateFolders: [FolderEvidence] {
    let programs = sample.isOneOfMany ? [] : subfolders(.programs)
    return subfolders(.index, .possibleIndex, .settings, .credentials) + programs
  }

  /// An empty folder is only a second sign, as Kubo's `keystore/` is beside its `config`.
  private var hasSeveralStateSigns: Bool {
    let files = sample.files[.database] + sample.files[.settings] + sample.files[.credentials]
    let fileSigns = files + (hasNumberedState ? 1 : 0)
    let folders = stateFolders
    guard fileSigns > 0 || folders.contains(where: { $0.tree.total > 0 }) else { return false }
    if fileSigns + folders.count >= 2 { return true }
    // A file that describes the folder confirms a single sign, as the manifest of Redis's log does. But the output of a
    // job has its settings and a description too.
    let isDescribed = sample.files[.metadata] + sample.folders[.hidden] > 0
    let hasDatabase = sample.files[.database] > 0 || hasNumberedState
    let hasOwnLayout = sample.folders.total > 0 && !sample.isOneOfMany
    return isDescribed && fileSigns > 0 && (hasDatabase || hasOwnLayout)
  }

  /// One file in a folder called `meta` is not an index, unless `IndexProbe` finds that it names the other files.
  private var indexFolder: FolderEvidence? {
    let others = sample.visibleFolders - sample.folders[.shard]
    guard sample.visibleFolders >= 2, others <= Self.maxFoldersBesideIndex else { return nil }
    let byOwnName = subfolders(.index).first { $0.tree.total > 1 || $0.tree.total > $0.sample.files.total }
    return byOwnName
      ?? subfolders.first { one in
        one.tree.total > 0 && subfolders.contains { FolderKind.isIndex(one.sample.name, of: $0.sample.name) }
      }
  }

  /// Whether the folder has an index and a second sign of a database, as the top of a backup repository has.
  var coversFoldersBelow: Bool {
    let folders = subfolders(.index, .possibleIndex)
    let hasIndex = sample.files[.database] > 0 || folders.contains { $0.sample.kind == .index && $0.tree.total > 0 }
    return hasIndex && sample.files[.database] + folders.count >= 2
  }

  // MARK: Projects and programs

  /// The folder is one project, one unpacked package or one installation.
  var project: Doubt? {
    if let manifest = sample.example(ofFiles: .manifest), !describesArchives { return Doubt(.sources, [manifest]) }
    if let packages { return Doubt(.programs, [packages.label]) }
    if hasStamp, tree.total > 1 { return doubt(.programs, byFiles: .stamp) }
    if hasProgramWithLibraries { return doubt(.programs, byFiles: .sharedLibrary) }
    if let installation { return Doubt(.programs, [installation.label]) }
    if let code = subfolders(.code).first(where: { $0.tree[.source] > 0 }) { return Doubt(.sources, [code.label]) }
    if sample.files[.license] > 0, tree[.source] > 0 { return doubt(.sources, byFiles: .license) }
    guard ownSources > 0, isMostlySources else { return nil }
    return doubt(.sources, byFiles: sample.files[.source] > 0 ? .source : .note)
  }

  private func doubt(_ kind: Doubt.Kind, byFiles fileKind: FileKind) -> Doubt {
    Doubt(kind, sample.example(ofFiles: fileKind).map { [$0] } ?? [])
  }

  /// A manifest with nothing but archives, their checksums and reports describes the archives, as `pom.xml` beside a
  /// jar does.
  var describesArchives: Bool {
    guard sample.files[.archive] > 0, sample.folders.total == 0 else { return false }
    let harmless = blobs + sample.files[.manifest] + sample.files[.document]
    return sample.files.total - harmless <= min(sample.files[.other], sample.pairedFiles)
  }

  private var packages: FolderEvidence? {
    isMostlyBlobs ? nil : subfolders(.packages).first { $0.tree.total + $0.sample.folders.total > 0 }
  }

  private var installation: FolderEvidence? {
    let own = subfolders(.programs, .installation)
    guard own.count + subfolders(.code).count >= 2 else { return nil }
    return own.first { $0.tree.total > 0 }
  }

  private var ownSources: Int {
    let notes = sample.files[.note]
    let isNotebook = notes >= 2 && Self.isMost(notes, of: sample.files.total)
    return sample.files[.source] + (isNotebook ? notes : 0)
  }

  private var hasStamp: Bool { (1...FolderSample.maxOwnFiles).contains(sample.files[.stamp]) }
  private var hasProgramWithLibraries: Bool { sample.files[.sharedLibrary] > 0 && sample.bareNames > 0 }

  private var isMostlySources: Bool {
    let sources = tree[.source] - sample.files[.source] + ownSources
    guard sources == 1 else {
      return sources > blobs && sources >= tree[.other] && Self.minShare * sources >= tree.total
    }
    // One archive may be the project's input or its result. A hidden folder beside it shows a tool at work.
    let hasOwnArchive = blobs == 1 && tree[.archive] == 1 && sample.folders[.hidden] > 0
    return tree.total <= Self.maxFilesAroundOneSource && (blobs == 0 || hasOwnArchive)
  }

  /// At least half of the subfolders are projects or the data of programs, so the others are not a cache either.
  /// A few loose files count as one more subfolder. Many of them are a store.
  var holdsMostlyProjects: Bool {
    let owned = subfolders.filter(\.isSomebodys)
    guard let first = owned.first else { return false }
    let isOneStrayFile = owned.count == 1 && first.tree.total == 1
    let looseFiles = sample.files[.digest] + sample.files[.archive] + sample.files[.other]
    let parts = subfolders.count { $0.isSomebodys || $0.tree.total > 0 } + (looseFiles > 0 ? 1 : 0)
    let hasFewLooseFiles = looseFiles <= sample.visibleFolders + 1
    return !isOneStrayFile && hasFewLooseFiles && 2 * owned.count >= parts
  }

  /// Whether any subfolder in the sample has a name that may make it somebody's data.
  var hasSignsBelow: Bool {
    subfolders.contains { $0.sample.hasSigns || $0.sample.identity != .unknown || $0.hasSignsBelow }
  }

  // MARK: Independent files

  private static func isMost(_ count: Int, of total: Int) -> Bool { 4 * count >= 3 * total }

  private var blobs: Int { tree[.digest] + tree[.archive] }
  /// The files that could be entries.
  private var contentFiles: Int { tree.total - tree[.programFile] - tree[.dotfile] }
  private var isMostlyBlobs: Bool { blobs > 0 && Self.isMost(blobs, of: contentFiles) }

  /// One file speaks for a project, among digests or archives.
  var isBlobsWithStray: Bool { codeSigns <= 1 && isMostlyBlobs }

  /// One file speaks for a project, among too many others for that. Or it is the only file so far.
  var isFilesWithStray: Bool {
    guard codeSigns <= 1 else { return false }
    let hasManyFiles = contentFiles >= 2 * Self.minCollectionFiles
    return tree.total == 1 || hasManyFiles || blobs + tree[.other] >= Self.maxFilesAroundOneSource - 1
  }

  /// The files come in pairs, such as `a.data` and `a.meta`, or in packages.
  var hasDependentFiles: Bool {
    let pairs = pairs
    let hasPairs = pairs.paired > 0 && Self.minShare * pairs.paired >= pairs.compared
    return hasPairs || codeSigns > 1
  }

  private var pairs: (paired: Int, compared: Int) {
    var sum = (paired: sample.pairedFiles, compared: sample.comparedFiles)
    for pairs in subfolders.map(\.pairs) {
      sum.paired += pairs.paired
      sum.compared += pairs.compared
    }
    return sum
  }

  /// The files have digests as names, and nothing describes or lists them.
  var hasOnlyDigests: Bool {
    let descriptions = tree[.metadata] + tree[.settings] + tree[.database] + tree[.credentials] + codeSigns
    let others = contentFiles - tree[.digest]
    return tree[.digest] > 0 && Self.minShare * others <= contentFiles && descriptions == 0
  }

  private var unusualFiles: Int { contentFiles - blobs }
  var hasFewUnusualFiles: Bool { unusualFiles < Self.minCollectionFiles }

  var isShardOfOtherNames: Bool { sample.kind == .shard && tree[.digest] == 0 && tree.total > 0 }

  /// A store has its files in the shards, whatever else is in those. So the few files beside them are not its own.
  var hasFewFilesBesideShards: Bool {
    let isSharded = sample.folders[.shard] >= 2 && 2 * sample.folders[.shard] > sample.visibleFolders
    return isSharded && tree[.digest] >= 2 && sample.files.total < Self.minCollectionFiles
  }

  /// Digests are the rule here, so a file with another name was put there by somebody else.
  var isStoreOfDigests: Bool {
    let hasMostlyDigests = tree[.digest] >= 2 && tree[.digest] >= 2 * unusualFiles
    return hasMostlyDigests || sample.shardsWithLetters >= Self.minShards
  }
}
