import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore
import SystemCalls
import Wire

/// Reads the actions in a janitor's folder. The folder's tracker knows these reads, and does not take them for uses.
struct ActionFiles {
  private static let smallFileBytes = 16 << 10

  let root: FolderRoot
  let layout: JanitorLayout

  /// Nil if the action has no file.
  func changedAt(_ key: Bytes) -> Int64? {
    guard let path = try? layout.path(of: key), let status = try? root.status(path), status.isFile else { return nil }
    return root.entry(path, status).times.changed
  }

  func reading(of key: Bytes) -> ActionReading {
    var walk = ActionWalk(key, .guessed) { CompressedMessage.unzipped($0, limit: ActionWalk.maxMessageBytes) }
    while true {
      switch walk.state {
      case .done(let reading): return reading
      case .needs(let next): walk.take(content(of: next))
      }
    }
  }

  func lacks(_ key: Bytes) -> Bool { (try? layout.path(of: key)).map(root.lacks) == true }

  /// A server may keep Bazel's outputs in another place than its results. A narinfo says where its archive is.
  func isPlaceOfBlobs(of action: Bytes) -> Bool {
    guard let result = BazelKey(action) else { return true }
    guard let blob = try? layout.path(of: result.blob(BazelDigest(hash: result.hash))) else { return false }
    return !root.lacks(blob.parentPath)
  }

  private func content(of key: Bytes) -> Result<[UInt8], ContentFailure> {
    // A key without a path has no file either.
    guard let path = try? layout.path(of: key) else { return .failure(.absent) }
    do {
      let status = try root.status(path)
      guard status.isFile else { return .failure(.absent) }
      guard status.st_size <= ActionWalk.maxMessageBytes else { return .failure(.tooLong) }
      if try isLargeLookalike(key, at: path, sizeBytes: status.st_size) { return .failure(.tooLong) }
      return .success(try root.head(of: path, maxBytes: status.st_size))
    } catch {
      return .failure(error.isAbsence ? .absent : .unusable("\(root.shown(path)) cannot be read: \(error)"))
    }
  }

  /// ccache can store its objects under the keys of Bazel's results. Reading all of those would take long.
  private func isLargeLookalike(_ key: Bytes, at path: FolderPath, sizeBytes: Int) throws(SystemError) -> Bool {
    guard sizeBytes > Self.smallFileBytes, ReferenceRole(key) == .action(.bazel) else { return false }
    return try root.head(of: path, maxBytes: 1).first.map(BazelReferences.mayBeResult) == false
  }
}
