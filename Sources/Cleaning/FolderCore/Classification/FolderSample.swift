/// The names in a folder and in some of its subfolders, sorted into kinds. The classification looks at nothing else.
package struct FolderSample: Sendable {
  /// How much a sample has.
  package enum Extent: Sendable {
    /// The folder's own names, without a look into any file.
    case names
    /// The same, and what the first bytes of a few files show.
    case ownFiles
    /// The same, with some subfolders.
    case tree
  }

  /// What is known of a subfolder without a look at its files.
  package enum Identity: Sendable { case unknown, checkout, buildFolder, toolCache }

  /// A number for each kind of file or folder.
  struct Counts<Kind: RawRepresentable<Int>>: Sendable {
    private var counts = SIMD16<Int32>()

    var total: Int { Int(counts.wrappedSum()) }

    subscript(kind: Kind) -> Int {
      get { Int(counts[kind.rawValue]) }
      set { counts[kind.rawValue] = Int32(newValue) }
    }

    static func += (sum: inout Counts, more: Counts) { sum.counts &+= more.counts }
  }

  /// A file whose content decides whether it is an index or a stray.
  package struct IndexCandidate: Sendable {
    /// The subfolder that holds it; empty if it lies in the folder itself. It then has to name files outside of that
    /// subfolder.
    package let subfolder: [UInt8]
    package let name: [UInt8]
    /// Only the folder's own database is also searched for names that are not digests. Reports mention such names too.
    package let isOwnDatabase: Bool
  }

  /// Up to this many files of a kind belong to their folder, as Redis's two numbered files or one `index.json` do. More
  /// of them are its content, such as nightly dumps.
  static let maxOwnFiles = 2
  /// These three bound the work for one folder.
  private static let maxIndexCandidates = 6
  private static let maxDatabaseCandidates = 8
  private static let maxStems = 512

  package var identity = Identity.unknown
  /// It has a valid `CACHEDIR.TAG`.
  package var isTagged = false
  /// The path of the one among `indexCandidates` that names other files.
  package var index: FolderPath?
  package var subfolders: [FolderSample] = []
  package let name: [UInt8]
  let kind: FolderKind
  private(set) var files = Counts<FileKind>()
  private(set) var folders = Counts<FolderKind>()
  /// Databases, settings and credentials with a number in their names. They count as `other`, since they may be a
  /// series of dumps.
  private(set) var numberedState = 0
  /// Files without an extension whose names say nothing, as those of programs do.
  private(set) var bareNames = 0
  /// The shards that cannot be numbered jobs.
  private(set) var shardsWithLetters = 0
  /// The files and the subfolders that are `isOneOfMany`.
  private(set) var numberedFiles = 0
  private(set) var numberedFolders = 0
  /// The files that only their first bytes have shown to be databases.
  private(set) var disguisedDatabases: [[UInt8]] = []
  private var digestFolders = 0
  /// Each list has at most one name more than its limit.
  private var listFiles: [[UInt8]] = []
  private var unknownFiles: [(name: [UInt8], kind: FileKind)] = []
  private var numberedUnknownFiles: [(name: [UInt8], kind: FileKind)] = []
  private var firstFile: [UInt8]?
  private var stems: [UInt64] = []
  private var fileExamples: [FileKind: [UInt8]] = [:]

  package init(name: some Collection<UInt8>) {
    self.name = Array(name)
    kind = FolderKind(ofFolder: self.name)
  }

  package mutating func addFile(named bytes: UnsafeBufferPointer<UInt8>, _ rules: FolderRules) {
    let name = Name(bytes)
    // Nearly all files of a large store end here.
    if stems.count == Self.maxStems, name.hasDigest {
      files[.digest] += 1
      numberedFiles += 1
      return
    }
    var kind = rules.kind(ofFileNamed: name)
    let isNumbered = kind == .digest || name.withoutExtension.hasDigit
    if kind == .other || kind == .metadata { noteUnknownFile(bytes, kind, isNumbered: isNumbered) }
    let mayBeInSeries = isNumbered && (kind.isState || kind == .stamp)
    if mayBeInSeries {
      numberedState += kind.isState ? 1 : 0
      kind = .other
    }
    files[kind] += 1
    if isNumbered { numberedFiles += 1 }
    if kind == .other, name.fileExtension == nil { bareNames += 1 }
    if stems.count < Self.maxStems, kind != .programFile { stems.append(name.stem.hash) }
    if self.kind == .index, firstFile == nil { firstFile = Array(bytes) }
    let mayBeList = kind != .digest && kind != .database && name.ends(with: ".json")
    if mayBeList, listFiles.count <= Self.maxOwnFiles { listFiles.append(Array(bytes)) }
    switch kind {
    case .digest, .archive, .document, .programFile, .other: break
    default: keepExample(Array(bytes), of: kind)
    }
  }

  private mutating func noteUnknownFile(_ name: UnsafeBufferPointer<UInt8>, _ kind: FileKind, isNumbered: Bool) {
    if isNumbered {
      if numberedUnknownFiles.count <= Self.maxOwnFiles { numberedUnknownFiles.append((Array(name), kind)) }
    } else if unknownFiles.count <= Self.maxDatabaseCandidates {
      unknownFiles.append((Array(name), kind))
    }
  }

  /// Returns the folder's kind.
  package mutating func addFolder(named bytes: UnsafeBufferPointer<UInt8>) -> FolderKind {
    let name = Name(bytes)
    let kind = FolderKind(name)
    folders[kind] += 1
    if name.hasDigest { digestFolders += 1 }
    if Self.isOneOfMany(name, kind) { numberedFolders += 1 }
    if kind == .shard, !bytes.allSatisfy(\.isDigit) { shardsWithLetters += 1 }
    return kind
  }

  /// Counts the files as databases whose first bytes say so, whatever they are called.
  package mutating func findDatabases(isDatabase: (_ name: [UInt8]) -> Bool) {
    let plain = unknownFiles.count > Self.maxDatabaseCandidates ? [] : unknownFiles
    let numbered = numberedUnknownFiles.count > Self.maxOwnFiles ? [] : numberedUnknownFiles
    for file in plain + numbered where isDatabase(file.name) {
      files[file.kind] -= 1
      files[.database] += 1
      disguisedDatabases.append(file.name)
      keepExample(file.name, of: .database)
    }
  }

  /// The example is the first name in the alphabet, so it does not depend on the order of a listing.
  private mutating func keepExample(_ name: [UInt8], of kind: FileKind) {
    if let known = fileExamples[kind], known.lexicographicallyPrecedes(name) { return }
    fileExamples[kind] = name
  }

  package var indexCandidates: [IndexCandidate] {
    var candidates = loneDatabase.map { [IndexCandidate(subfolder: [], name: $0, isOwnDatabase: true)] } ?? []
    guard hasDigests else { return candidates }
    candidates += loneLists.map { IndexCandidate(subfolder: [], name: $0, isOwnDatabase: false) }
    for subfolder in subfolders where !subfolder.isOneOfMany {
      var names = [subfolder.loneDatabase].compactMap(\.self) + subfolder.loneLists
      if names.isEmpty, let first = subfolder.firstFile { names = [first] }
      candidates += names.map { IndexCandidate(subfolder: subfolder.name, name: $0, isOwnDatabase: false) }
    }
    return Array(candidates.prefix(Self.maxIndexCandidates))
  }

  package var loneDatabase: [UInt8]? { files[.database] == 1 ? fileExamples[.database] : nil }

  private var loneLists: [[UInt8]] {
    listFiles.count > Self.maxOwnFiles ? [] : listFiles.sorted { $0.lexicographicallyPrecedes($1) }
  }

  private var hasDigests: Bool { files[.digest] + digestFolders > 0 || subfolders.contains(where: \.hasDigests) }

  /// Whether one of the folder's own names may make it somebody's data.
  var hasSigns: Bool {
    let harmlessFiles = files[.digest] + files[.archive] + files[.document] + files[.other] + files[.programFile]
    let harmlessFolders = folders[.shard] + folders[.other]
    let hasTellingFile = files.total > harmlessFiles || numberedState > 0 || !loneLists.isEmpty
    return hasTellingFile || folders.total > harmlessFolders || kind.isTelling
  }

  /// Whether a file of this folder looks like something that a person has written or that a program relies on.
  var hasPersonalFiles: Bool {
    let state = files[.settings] + files[.database] + files[.credentials] + numberedState
    return state + files[.source] + files[.manifest] + files[.dotfile] > 0
  }

  /// Its name ends with a number or is a hash, as the folders of a store or of numbered jobs do.
  var isOneOfMany: Bool { Self.isOneOfMany(name) }

  static func isOneOfMany(_ name: [UInt8]) -> Bool {
    name.withUnsafeBufferPointer { isOneOfMany(Name($0), FolderKind(Name($0))) }
  }

  private static func isOneOfMany(_ name: Name, _ kind: FolderKind) -> Bool {
    kind == .shard || name.bytes.last?.isDigit == true || name.lastWord.bytes.isEmpty || name.hasDigest
  }

  package static func isDigest(_ name: ArraySlice<UInt8>) -> Bool {
    name.withUnsafeBufferPointer { Name($0).hasDigest }
  }

  func example(ofFiles kind: FileKind) -> String? { fileExamples[kind]?.pathText }

  /// The files that share their name with an earlier one, apart from the extensions.
  var pairedFiles: Int { stems.count - Set(stems).count }
  var comparedFiles: Int { stems.count }

  package var showsCode: Bool { FolderEvidence(self).codeSigns > 0 }

  package var subfolderCount: Int { folders.total }

  /// Hidden subfolders belong to other programs.
  var visibleFolders: Int { folders.total - folders[.hidden] - folders[.personal] - folders[.shared] }
}
