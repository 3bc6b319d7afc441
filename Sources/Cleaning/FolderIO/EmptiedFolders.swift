import FolderCore
import Glibc
import SystemCalls

/// Removes folders that have become empty because their files were moved into the trash. This happens after the grace
/// period, when no file can be put back any more. Folders above them that become empty are removed too.
///
/// Each folder is recorded as a link in the trash whose target is the folder's path, so that the next run knows about it.
package struct EmptiedFolders {
  static let recordPrefix = "folder-"

  package let trash: Trash
  /// The name of each folder's record, and the wall time at which a file was last moved out of it.
  private var folders: [FolderPath: (record: String, movedAt: Int64)] = [:]
  /// The time of the last look at all folders, and a time before which no file was moved out of any.
  private var looked: (at: Int64, earliest: Int64) = (.min, .min / 2)

  /// Takes over the records of earlier runs.
  package init(in trash: Trash) {
    self.trash = trash
    guard let folder = trash.folder, let listing = try? trash.root.list(Trash.path) else { return }
    var target = [CChar](repeating: 0, count: Int(PATH_MAX))
    while let name = try? listing.next() {
      guard name.nameBytes.starts(with: Self.recordPrefix.utf8), let status = try? stat(name, in: folder),
        case let count = readlinkat(folder, name, &target, Int(PATH_MAX)), count > 0
      else { continue }
      folders[target[..<count].map { UInt8(truncatingIfNeeded: $0) }] = (String(cString: name), status.times.changed)
    }
  }

  package var isEmpty: Bool { folders.isEmpty }

  /// Records that a file has been moved out of this folder. The root is never removed.
  package mutating func note(_ path: FolderPath, now: Int64) {
    guard !path.isEmpty else { return }
    looked.earliest = min(looked.earliest, now)
    let record = folders[path]?.record ?? Self.recordPrefix + String(pathHash(path), radix: 16)
    // If the record cannot be written (the path is too long, the disk is full), only this run knows about the folder.
    let isNew = folders.updateValue((record, now), forKey: path) == nil
    if isNew, let folder = trash.folder { _ = symlinkat(path.cString, folder, record) }
  }

  package mutating func forgetAll() {
    for folder in exchange(&folders, with: [:]).values {
      if let records = trash.folder { unlinkat(records, folder.record, 0) }
    }
  }

  /// Removes the empty folders whose grace period is over. Returns their number.
  package mutating func remove(graceMilliseconds: Int64, now: Int64) -> Int {
    guard now < looked.at || now - looked.earliest >= graceMilliseconds else { return 0 }
    var count = 0
    for (path, folder) in folders {
      // A time in the future (the clock was set back) counts as now.
      folders[path]?.movedAt = min(now, folder.movedAt)
      guard now - folder.movedAt >= graceMilliseconds else { continue }
      count += Self.remove(path, in: trash.root)
      if let records = trash.folder { unlinkat(records, folder.record, 0) }
      folders[path] = nil
    }
    looked = (now, folders.values.reduce(now) { min($0, $1.movedAt) })
    return count
  }

  /// Removes this folder and those above it, as long as they are empty. Returns their number.
  @discardableResult
  package static func remove(_ path: FolderPath, in root: FolderRoot) -> Int {
    sequence(first: path, next: \.parentPath).prefix { (try? unlink($0, isFolder: true, in: root)) == true }.count
  }

  /// Returns false for a path that must stay.
  static func unlink(_ path: FolderPath, isFolder: Bool, in root: FolderRoot) throws(SystemError) -> Bool {
    guard !path.isEmpty, !root.mayBeSign(path) else { return false }
    let place = try root.place(path)
    defer { extendLifetime(place) }
    guard unlinkat(place.folder, place.name, isFolder ? AT_REMOVEDIR : 0) == 0 else { throw SystemError() }
    return true
  }
}
