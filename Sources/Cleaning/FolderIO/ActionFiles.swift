import FolderCore
import Glibc
import Primitives
import References
import SystemCalls

/// Reads the results of Bazel and the narinfo files in a folder. The folder's tracker does not take these reads for uses.
package struct ActionFiles: Sendable {
  package enum Presence: Sendable {
    case present
    case absent
    /// The way to it leads through a link, or through a folder that cannot be read.
    case unknown
  }

  private static let smallFileBytes = 16 << 10

  package let root: FolderRoot
  /// Nil for a key that can have no file.
  package let path: @Sendable (Bytes) -> FolderPath?
  /// Set where the files' times decide alone, so that no client's read could repair a mistake.
  var goesByTimes = false
  /// The folders in the root that were opened by themselves, by their names.
  var subfolders: [FolderPath: FolderRoot] = [:]
  private let unzip: ActionWalk.Unzip

  package init(_ root: FolderRoot, unzip: @escaping ActionWalk.Unzip, path: @escaping @Sendable (Bytes) -> FolderPath?)
  {
    self.root = root
    self.unzip = unzip
    self.path = path
  }

  /// `unreadTree` is one whose files the reading may lack.
  package func read(_ key: Bytes) -> (reading: ActionReading, unreadTree: Bytes?) {
    var walk = ActionWalk(key, goesByTimes ? .cautious : .guessed, unzip: unzip)
    while true {
      switch walk.state {
      case .done(let reading): return (reading, walk.absentTree ?? walk.shortTree)
      case .needs(let next): walk.take(content(of: next))
      }
    }
  }

  package func presence(of key: Bytes) -> Presence { path(key).map(presence(at:)) ?? .unknown }

  package func presence(at path: FolderPath) -> Presence {
    do { _ = try status(path) } catch { return error.code == ENOENT ? .absent : .unknown }
    return .present
  }

  package func isLink(_ path: FolderPath) -> Bool { (try? status(path).st_mode).map { $0 & S_IFMT } == S_IFLNK }

  /// Why nothing is known of the results of Bazel in this scope; nil unless they lie behind a link.
  package func linkedResults(in scope: ReferenceScope) -> String? {
    guard scope.kind == .bazel, isLink(scope.actionFolder.array) else { return nil }
    return "\(root.shown(scope.actionFolder.array)) is a symbolic link, whose results cannot be read"
  }

  /// Visits the actions in one folder, whatever the rules say of them.
  package func forEachAction(in folder: FolderPath, _ body: (Bytes, stat) -> Void) throws(SystemError) {
    try forEachFile(in: folder, where: { if case .action? = ReferenceRole($0) { true } else { false } }, body)
  }

  func forEachFile(
    in folder: FolderPath, where isWanted: (Bytes) -> Bool = { _ in true }, _ body: (Bytes, stat) -> Void
  )
    throws(SystemError)
  {
    let place = locate(folder)
    let listing = try place.root.list(place.path)
    while let name = try listing.next() {
      let key = Bytes(folder.appending(name: name.nameBytes))
      guard isWanted(key) else { continue }
      do { body(key, try stat(name, in: listing.descriptor)) } catch { if !error.isAbsence { throw error } }
    }
  }

  func status(_ path: FolderPath) throws(SystemError) -> stat {
    let place = locate(path)
    return try place.root.status(place.path)
  }

  func entry(_ path: FolderPath, _ status: stat) -> FolderEntry { locate(path).root.entry(path, status) }

  func wouldTraceRead(of path: FolderPath, _ status: stat) -> Bool {
    let place = locate(path)
    return place.root.wouldTraceRead(of: place.path, status)
  }

  private func locate(_ path: FolderPath) -> (root: FolderRoot, path: FolderPath) {
    for (name, folder) in subfolders where path.isAtOrBelow(name) {
      return (folder, FolderPath(path.dropFirst(name.count + 1)))
    }
    return (root, path)
  }

  private func content(of key: Bytes) -> Result<[UInt8], ContentFailure> {
    guard let (root, path) = path(key).map(locate) else { return .failure(.absent) }
    do {
      let status = try root.status(path)
      guard status.isFile else { return .failure(.absent) }
      guard status.st_size <= ActionWalk.maxMessageBytes else { return .failure(.tooLong) }
      defer { if !status.canBeReadWithoutTrace { root.didRead(path, before: status) } }
      if try isLargeLookalike(key, at: path, in: root, sizeBytes: status.st_size) { return .failure(.tooLong) }
      return .success(try root.head(of: path, maxBytes: status.st_size))
    } catch {
      return .failure(error.isAbsence ? .absent : .unusable("\(root.shown(path)) cannot be read: \(error)"))
    }
  }

  /// ccache can store its objects under the keys of Bazel's results. Reading all of those would take long.
  private func isLargeLookalike(_ key: Bytes, at path: FolderPath, in root: FolderRoot, sizeBytes: Int)
    throws(SystemError) -> Bool
  {
    guard sizeBytes > Self.smallFileBytes, ReferenceRole(key) == .action(.bazel) else { return false }
    return try root.head(of: path, maxBytes: 1).first.map(BazelReferences.mayBeResult) == false
  }
}
