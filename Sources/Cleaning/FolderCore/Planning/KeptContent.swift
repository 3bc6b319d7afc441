/// What the names of all files in a kept folder show about the ways in which it could be cleaned.
struct KeptContent: Sendable {
  /// Where the files lie, compared with the folders that have a version or a number as their name.
  private enum Packages: Equatable {
    case noFile
    /// Each file lies in such a folder at this depth below the root. `shelf` is the hash of the first folder on the way.
    case whole(depth: Int, shelf: UInt64)
    /// Something else may list the packages or link into them.
    case scattered
  }

  private(set) var hasCode = false
  private(set) var hasCredentials = false
  private var blobBytes: Int64 = 0
  private var otherBytes: Int64 = 0
  private var packages = Packages.noFile

  /// Nil unless each file is in a package, and all packages lie at this depth below the root.
  var depthOfPackages: Int? { if case .whole(let depth, _) = packages { depth } else { nil } }

  /// Three quarters of the bytes are in archives or in files with a digest as their name.
  var isMostlyBlobs: Bool { blobBytes > 3 * otherBytes }

  /// `namedDepth` is the depth of the folder that the user would name.
  mutating func add(_ entry: FolderEntry, namedDepth: Int) {
    let kind = entry.path.withLastName { ProfileCatalog.all.fileNames.kind(of: Name($0)) { false } }
    switch kind {
    case .source, .manifest, .sharedLibrary, .stamp: hasCode = true
    case .credentials: hasCredentials = true
    default: break
    }
    if kind == .digest || kind == .archive { blobBytes += entry.diskBytes } else { otherBytes += entry.diskBytes }
    let isEmptyLock = entry.sizeBytes == 0 && entry.path.suffix("lock".count).elementsEqual("lock".utf8)
    guard packages != .scattered, !isEmptyLock else { return }
    let folders = entry.path.names.dropLast().dropFirst(namedDepth)
    guard let index = folders.firstIndex(where: Self.isNameOfPackage) else { return add(.scattered) }
    add(.whole(depth: index + 1, shelf: index > namedDepth ? pathHash(folders[namedDepth]) : 0))
  }

  mutating func add(_ other: KeptContent) {
    hasCode = hasCode || other.hasCode
    hasCredentials = hasCredentials || other.hasCredentials
    blobBytes += other.blobBytes
    otherBytes += other.otherBytes
    add(other.packages)
  }

  private mutating func add(_ more: Packages) {
    guard more != .noFile, more != packages else { return }
    packages = packages == .noFile ? more : .scattered
  }

  /// A short name such as `v1` or `ab` is the version of a layout, or a shard.
  private static func isNameOfPackage(_ name: [UInt8]) -> Bool { name.count > 2 && FolderSample.isOneOfMany(name) }
}
