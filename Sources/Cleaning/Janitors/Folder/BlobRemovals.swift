import FolderCore
import FolderIO
import Primitives
import References

/// The outputs and archives that another program has just deleted. Their reports end the actions that name them, so they wait
/// until it is clear that this is not `mv` to another disk, which deletes each file and is followed by a link.
struct BlobRemovals {
  /// `mv` pauses for less than this between two files.
  private static let calmMilliseconds: Int64 = 2_000

  private var keys: [Bytes] = []
  private var firstAt: Int64 = 0
  private var lastAt: Int64 = 0

  var isEmpty: Bool { keys.isEmpty }

  mutating func note(_ key: Bytes, at now: Int64) {
    if keys.isEmpty { firstAt = now }
    lastAt = now
    keys.append(key)
  }

  /// Returns the blobs that are gone for certain.
  mutating func takeSettled(in files: ActionFiles, at now: Int64) -> [Bytes] {
    guard let last = keys.last else { return [] }
    let goesOn = now - lastAt < Self.calmMilliseconds
    let lacksFolder = files.path(last).map { files.presence(at: $0.parentPath) } == .absent
    let mayWait = now - firstAt < MissingFiles.patienceMilliseconds
    if mayWait, goesOn || lacksFolder { return [] }
    return exchange(&keys, with: []).filter { files.presence(of: $0) == .absent }
  }
}
