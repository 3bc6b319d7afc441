/// What the names in a folder show. Each property answers one question, and `FolderClass` combines the answers.
struct FolderEvidence {
  /// Whether a folder holds mostly code. Each file and each subfolder has a vote.
  private struct Votes {
    /// A subfolder or an archive outweighs a few loose files.
    static let ofFolder = 4
    /// Code has to have at least this part of all votes.
    static let minCodeShare = 10

    var code = 0
    var against = 0
    /// Documents lie beside code as well as in stores of artifacts.
    var undecided = 0

    var areForCode: Bool { code > 0 && code >= against && Self.minCodeShare * code >= code + against + undecided }
  }

  /// Up to this many stamps or numbered databases belong to their folder. More of them are a series of files.
  static let maxOwnFiles = 2
  /// A folder with one source file is a project if it has at most this many files.
  private static let maxFilesAroundOneSource = 4
  /// An index has few folders beside it. Among more, it is a project that happens to have such a name.
  private static let maxFoldersBesideIndex = 8
  /// Fewer unusual files in a store of digests are strays, and more are a collection of their own.
  private static let minCollectionFiles = 8
  /// This many shards show a store of digests even while most of them are empty.
  private static let minShards = 16
  /// The files depend on each other if this part of them has a partner.
  private static let minPairedShare = 10

  let sample: FolderSample
  private let subfolders: [FolderEvidence]
  /// The files of the whole sample.
  private(set) var tree: FolderSample.Counts<FileKind>
  /// The number of files in the sample that speak for a project or a package. A folder that does so counts twice.
  private(set) var codeSigns = 0
  private(set) var holdsTool = false
  private var votes = Votes()

  init(_ sample: FolderSample) {
    self.sample = sample
    subfolders = sample.subfolders.map(FolderEvidence.init)
    tree = sample.files
    codeSigns = ownSources + sample.files[.manifest]
    if hasStamp { codeSigns += 1 }
    if hasProgramWithLibraries { codeSigns += sample.files[.sharedLibrary] }
    if sample.folders[.packages] > 0 || isInstallation || sample.identity == .checkout { codeSigns += 2 }
    if sample.identity == .buildFolder { codeSigns += 2 }
    holdsTool = sample.identity == .buildFolder || sample.identity == .toolCache
    for subfolder in subfolders {
      tree += subfolder.tree
      codeSigns += subfolder.codeSigns + (subfolder.store != nil ? 2 : subfolder.hasOwnDatabase ? 1 : 0)
      holdsTool = holdsTool || subfolder.holdsTool
    }
    votes = countVotes()
  }

  // MARK: Somebody's data

  /// The folder's own name says what it holds.
  var ownName: Doubt? {
    let name = sample.name.pathText + "/"
    switch sample.kind {
    case .credentials: return Doubt(.credentials, name)
    case .settings where !isMostlyBlobs: return Doubt(.store, name)
    case .programs where sample.bareNames + ownSources > 0 && !isMostlyBlobs: return Doubt(.programs, name)
    case .plugins where blobs == 0 && tree[.other] + tree[.sharedLibrary] + codeSigns > 0: return Doubt(.programs, name)
    case .packages: return Doubt(.programs, name)
    default: return nil
    }
  }

  /// A program keeps a database, an index or settings here, and trusts the files around them.
  var store: Doubt? {
    let hints = sample.files[.metadata] + sample.folders[.hidden]
    // The output of a job often has its settings and a description in one flat folder.
    let hintsCount = sample.folders.total > 0 || databaseSigns > 0 || sample.numberedState > 0
    let hasSeveralSigns = stateSigns >= 2 || stateSigns == 1 && hints > 0 && hintsCount
    if hasSeveralSigns || hasIndexFolder { return anyState }
    return sample.index.map { Doubt(.store, $0.pathText) }
  }

  /// The same by a single sign, which may be a stray file.
  var anyState: Doubt? {
    guard stateSigns > 0 else { return nil }
    let files = [.credentials, .database, .settings].map(sample.example(ofFiles:))
    let folders = [.credentials, .index, .possibleIndex, .settings, .programs].map(sample.example(ofFolders:))
    let names = (files + folders).compactMap(\.self).prefix(2).joined(separator: ", ")
    return Doubt(sample.files[.credentials] > 0 ? .credentials : .store, names)
  }

  /// One database may be a stray, but several subfolders with one each are the parts of a program.
  private var hasOwnDatabase: Bool { sample.files[.database] > 0 && !sample.isOneOfMany && !isMostlyBlobs }

  var databaseSigns: Int {
    let withArchives = subfolders.count { $0.sample.kind == .possibleIndex && $0.tree[.archive] > 0 }
    return sample.files[.database] + sample.folders[.index] + sample.folders[.possibleIndex] - withArchives
  }

  private var stateSigns: Int {
    let numbered = (1...Self.maxOwnFiles).contains(sample.numberedState) ? 1 : 0
    let files = sample.files[.settings] + sample.files[.credentials] + numbered
    let folders = sample.folders[.settings] + sample.folders[.credentials] + sample.folders[.programs]
    return databaseSigns + files + folders
  }

  private var hasIndexFolder: Bool {
    let others = sample.visibleFolders - sample.folders[.shard]
    guard sample.visibleFolders >= 2, others <= Self.maxFoldersBesideIndex else { return false }
    return subfolders.contains { $0.sample.kind == .index && $0.tree.total > 0 }
  }

  /// The folder is one project, one unpacked package or one installation.
  var project: Doubt? {
    if let manifest = sample.example(ofFiles: .manifest) { return Doubt(.sources, manifest) }
    if let packages = sample.example(ofFolders: .packages) { return Doubt(.programs, packages) }
    if hasStamp, tree.total > 1 { return Doubt(.programs, sample.example(ofFiles: .stamp)) }
    if hasProgramWithLibraries { return Doubt(.programs, sample.example(ofFiles: .sharedLibrary)) }
    if isInstallation {
      return Doubt(.programs, sample.example(ofFolders: .programs) ?? sample.example(ofFolders: .installation))
    }
    if let code = subfolders.first(where: { $0.sample.kind == .code && $0.tree[.source] > 0 }) {
      return Doubt(.sources, code.sample.name.pathText + "/")
    }
    if let license = sample.example(ofFiles: .license), tree[.source] > 0 { return Doubt(.sources, license) }
    guard ownSources > 0, isMostlyCode else { return nil }
    return Doubt(.sources, sample.example(ofFiles: .source) ?? sample.example(ofFiles: .note))
  }

  /// Most of what is in the folder is sources, projects or somebody's stores.
  var isMostlyCode: Bool {
    guard codeSigns == 1 else { return votes.areForCode }
    // One archive may be the project's input or its result. A hidden folder beside it shows a tool at work.
    let hasOwnArchive = tree[.digest] == 0 && tree[.archive] == 1 && ownSources == 1 && sample.folders[.hidden] > 0
    return tree.total <= Self.maxFilesAroundOneSource && (blobs == 0 || hasOwnArchive)
  }

  private var ownSources: Int {
    let notes = sample.files[.note]
    let isNotebook = notes >= 2 && 4 * notes >= 3 * sample.files.total
    return sample.files[.source] + (isNotebook ? notes : 0)
  }

  private var hasStamp: Bool { (1...Self.maxOwnFiles).contains(sample.files[.stamp]) }
  private var hasProgramWithLibraries: Bool { sample.files[.sharedLibrary] > 0 && sample.bareNames > 0 }

  private var isInstallation: Bool {
    let folders = sample.folders[.programs] + sample.folders[.installation]
    return folders > 0 && folders + sample.folders[.code] >= 2
  }

  private func countVotes() -> Votes {
    var ofSubfolders = Votes()
    for subfolder in subfolders { subfolder.vote(in: &ofSubfolders) }
    // The subfolders in the sample stand for all.
    let fileWeight = max(1, subfolders.count)
    let folderWeight = sample.visibleFolders
    let against = sample.files[.other] + sample.files[.digest] + Votes.ofFolder * sample.files[.archive]
    return Votes(
      code: fileWeight * ownSources + folderWeight * ofSubfolders.code,
      against: fileWeight * against + folderWeight * ofSubfolders.against,
      undecided: fileWeight * sample.files[.document] + folderWeight * ofSubfolders.undecided)
  }

  private func vote(in votes: inout Votes) {
    let isCode = project != nil || isMostlyCode
    if sample.identity == .checkout || sample.identity == .buildFolder || isCode && !isBlobsWithStray {
      votes.code += Votes.ofFolder
    } else if store != nil || hasOwnDatabase {
      votes.code += Votes.ofFolder / 2
    } else if blobs + tree[.other] > 0, ownName == nil {
      votes.against += Votes.ofFolder
    } else if tree.total > 0 {
      votes.undecided += Votes.ofFolder
    }
  }

  // MARK: Independent files

  private var blobs: Int { tree[.digest] + tree[.archive] }
  /// The files that could be entries.
  private var contentFiles: Int { tree.total - tree[.programFile] - tree[.dotfile] }
  private var isMostlyBlobs: Bool { blobs > 0 && 4 * blobs >= 3 * contentFiles }

  /// One file speaks for a project, among digests or archives.
  var isBlobsWithStray: Bool { codeSigns <= 1 && isMostlyBlobs }

  /// One file speaks for a project, among too many others for that.
  var isFilesWithStray: Bool {
    guard codeSigns <= 1 else { return false }
    return blobs + tree[.other] >= Self.maxFilesAroundOneSource - 1 || contentFiles >= 2 * Self.minCollectionFiles
  }

  /// The files come in pairs, such as `a.data` and `a.meta`, or in packages.
  var hasDependentFiles: Bool { hasPairs || codeSigns > 1 }

  private var hasPairs: Bool {
    let pairs = pairs
    return pairs.paired > 0 && Self.minPairedShare * pairs.paired >= pairs.compared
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
    return tree[.digest] > 0 && 10 * tree[.digest] >= 9 * contentFiles && descriptions == 0
  }

  var isSharded: Bool { sample.folders[.shard] >= 2 && 2 * sample.folders[.shard] > sample.visibleFolders }

  private var unusualFiles: Int { contentFiles - blobs }
  var hasFewUnusualFiles: Bool { unusualFiles < Self.minCollectionFiles }

  var isShardOfOtherNames: Bool { sample.kind == .shard && tree[.digest] == 0 && tree.total > 0 }

  /// A store has its files in the shards, whatever else is in those. So the few files beside them are not its own.
  var hasFewFilesBesideShards: Bool { isSharded && tree[.digest] >= 2 && sample.files.total < Self.minCollectionFiles }

  /// Digests are the rule here, so a file with another name was put there by somebody else.
  var isStoreOfDigests: Bool {
    let hasMostlyDigests = tree[.digest] >= 2 && tree[.digest] >= 2 * unusualFiles
    return hasMostlyDigests || sample.shardsWithLetters >= Self.minShards
  }
}
