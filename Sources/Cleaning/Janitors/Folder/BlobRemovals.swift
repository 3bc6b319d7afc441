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

  /// `deleted` are gone for certain. The `others` may be on their way to another place, and are merely absent.
  mutating func takeSettled(in files: ActionFiles, at now: Int64) -> (deleted: [Bytes], others: [Bytes]) {
    guard let last = keys.last else { return ([], []) }
    if now - lastAt < Self.calmMilliseconds {
      let isLongSeries = now - firstAt >= MissingFiles.patienceMilliseconds
      return ([], isLongSeries ? exchange(&keys, with: []) : [])
    }
    let lacksFolder = files.path(last).map { files.presence(at: $0.parentPath) } == .absent
    if lacksFolder, now - lastAt < MissingFiles.patienceMilliseconds { return ([], []) }
    var all = exchange(&keys, with: [])
    let firstOther = all.partition { files.presence(of: $0) != .absent }
    return (Array(all[..<firstOther]), Array(all[firstOther...]))
  }
}
