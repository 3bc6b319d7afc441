/// The names in a folder and in some of its subfolders, sorted into kinds. The classification looks at nothing else.
package struct FolderSample: Sendable {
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
    /// The subfolder that holds it; empty if it lies in the folder itself. It then has to name files outside of that subfolder.
    package let subfolder: [UInt8]
    package let name: [UInt8]
    /// Only the folder's own database is also searched for names that are not digests. Reports mention such names too.
    package let isOwnDatabase: Bool
  }

  /// More JSON files in one folder are its content.
  private static let maxListFiles = 2
  private static let maxIndexCandidates = 6
  /// Pairs among this many files show whether the files of a folder belong together.
  private static let maxStems = 512

  package var identity = Identity.unknown
  /// It has a valid `CACHEDIR.TAG`.
  package var isTagged = false
  /// The path of the one among `indexCandidates` that names other files.
  package var index: FolderPath?
  /// It has all subfolders that a sample of this folder would have by itself, so it can stand for that one.
  package var isComplete = false
  package var subfolders: [FolderSample] = []
  package let name: [UInt8]
  let kind: FolderKind
  private(set) var files = Counts<FileKind>()
  private(set) var folders = Counts<FolderKind>()
  /// Databases, settings and credentials with a number in their names. They count as `other`, since they may be a series of dumps.
  private(set) var numberedState = 0
  /// Files without an extension whose names say nothing, as those of programs do.
  private(set) var bareNames = 0
  /// The shards that cannot be numbered jobs.
  private(set) var shardsWithLetters = 0
  private var digestFolders = 0
  /// The JSON files, or one more than `maxListFiles` of them.
  private var listFiles: [[UInt8]] = []
  private var stems: [UInt64] = []
  private var fileExamples: [FileKind: [UInt8]] = [:]
  private var folderExamples: [FolderKind: [UInt8]] = [:]

  package init(name: some Collection<UInt8>) {
    self.name = Array(name)
    kind = FolderKind(ofFolder: self.name)
  }

  package mutating func addFile(named bytes: UnsafeBufferPointer<UInt8>, _ rules: FolderRules) {
    let name = Name(bytes)
    // Nearly all files of a large store end here.
    if stems.count == Self.maxStems, name.hasDigest { return files[.digest] += 1 }
    var kind = rules.kind(ofFileNamed: name)
    let mayBeInSeries = (kind.isState || kind == .stamp) && name.withoutExtension.hasDigit
    if mayBeInSeries {
      numberedState += kind.isState ? 1 : 0
      kind = .other
    }
    files[kind] += 1
    if kind == .other, name.fileExtension == nil { bareNames += 1 }
    if stems.count < Self.maxStems, kind != .programFile { stems.append(name.stem.hash) }
    if kind != .digest, kind != .database, listFiles.count <= Self.maxListFiles, name.ends(with: ".json") {
      listFiles.append(Array(bytes))
    }
    switch kind {
    case .digest, .archive, .document, .programFile, .other: break
    default: Self.keepFirst(bytes, in: &fileExamples[kind])
    }
  }

  /// Returns the folder's kind.
  package mutating func addFolder(named bytes: UnsafeBufferPointer<UInt8>) -> FolderKind {
    let kind = FolderKind(Name(bytes))
    folders[kind] += 1
    if Name(bytes).hasDigest { digestFolders += 1 }
    if kind == .shard, !bytes.allSatisfy(\.isDigit) { shardsWithLetters += 1 }
    if kind != .shard, kind != .other { Self.keepFirst(bytes, in: &folderExamples[kind]) }
    return kind
  }

  /// The example is the first name in the alphabet, so it does not depend on the order of a listing.
  private static func keepFirst(_ name: UnsafeBufferPointer<UInt8>, in example: inout [UInt8]?) {
    if example.map({ name.lexicographicallyPrecedes($0) }) ?? true { example = Array(name) }
  }

  package var indexCandidates: [IndexCandidate] {
    var candidates = loneDatabase.map { [IndexCandidate(subfolder: [], name: $0, isOwnDatabase: true)] } ?? []
    guard hasDigests else { return candidates }
    candidates += loneLists.map { IndexCandidate(subfolder: [], name: $0, isOwnDatabase: false) }
    for subfolder in subfolders where !subfolder.isOneOfMany {
      let names = [subfolder.loneDatabase].compactMap(\.self) + subfolder.loneLists
      candidates += names.map { IndexCandidate(subfolder: subfolder.name, name: $0, isOwnDatabase: false) }
    }
    return Array(candidates.prefix(Self.maxIndexCandidates))
  }

  package var loneDatabase: [UInt8]? { files[.database] == 1 ? fileExamples[.database] : nil }

  private var loneLists: [[UInt8]] {
    listFiles.count > Self.maxListFiles ? [] : listFiles.sorted { $0.lexicographicallyPrecedes($1) }
  }

  private var hasDigests: Bool { files[.digest] + digestFolders > 0 || subfolders.contains(where: \.hasDigests) }

  /// Its name ends with a number or has a digest, as the folders of a store or of numbered jobs do.
  var isOneOfMany: Bool { kind == .shard || name.last?.isDigit == true || Self.isDigest(name) }

  package static func isDigest(_ name: [UInt8]) -> Bool { name.withUnsafeBufferPointer { Name($0).hasDigest } }

  func example(ofFiles kind: FileKind) -> String? { fileExamples[kind]?.pathText }
  func example(ofFolders kind: FolderKind) -> String? { folderExamples[kind].map { $0.pathText + "/" } }

  var hasCacheInName: Bool { name.withUnsafeBufferPointer { Name($0).contains("cache") } }

  /// The files that share their name with an earlier one, apart from the extensions.
  var pairedFiles: Int { stems.count - Set(stems).count }
  var comparedFiles: Int { stems.count }

  /// The subfolders that may have a vote. Hidden ones belong to other programs.
  var visibleFolders: Int { folders.total - folders[.hidden] - folders[.personal] - folders[.shared] }
}
