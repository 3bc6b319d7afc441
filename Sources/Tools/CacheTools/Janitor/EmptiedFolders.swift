import Glibc
import PKI
import Primitives

/// Removes folders that have become empty because their files were moved into the trash. This happens after the grace
/// period, when no file can be put back any more. Folders above them that become empty are removed too.
///
/// Each folder is recorded as a link in the trash whose target is the folder's path, so that the next run knows about
/// it.
struct EmptiedFolders {
  private static let recordPrefix = "folder-"

  private struct Folder {
    var record: String
    /// The time when a file was last moved out of it, in milliseconds since 1970.
    var movedAtMilliseconds: Int64
  }

  private var folders: [[[UInt8]]: Folder] = [:]
  /// The time of the last look at all folders, and a time before which no file was moved out of any.
  private var looked: (at: Int64, earliest: Int64) = (.min, .min / 2)

  /// Takes over the records of earlier runs.
  init(in directory: CacheDirectory) {
    for (record, components, recordedAt) in directory.folderRecords(prefix: Self.recordPrefix) {
      folders[components] = Folder(record: record, movedAtMilliseconds: recordedAt)
    }
  }

  var isEmpty: Bool { folders.isEmpty }

  /// Records that a file has been moved out of this folder. The cache's own directory is never removed.
  mutating func note(_ components: [[UInt8]], in directory: CacheDirectory, now: Int64) {
    guard !components.isEmpty else { return }
    looked.earliest = min(looked.earliest, now)
    if folders[components] != nil {
      folders[components]?.movedAtMilliseconds = now
      return
    }
    let path = Array(components.joined(separator: [UInt8(ascii: "/")]))
    let record = Self.recordPrefix + String(decoding: MD5.hexDigest(of: path), as: UTF8.self)
    directory.recordFolder(path, as: record)
    folders[components] = Folder(record: record, movedAtMilliseconds: now)
  }

  /// Removes the empty folders whose grace period is over. Returns their number.
  mutating func remove(in directory: CacheDirectory, graceMilliseconds: Int64, now: Int64) -> Int {
    guard now < looked.at || now - looked.earliest >= graceMilliseconds else { return 0 }
    defer { looked = (now, folders.values.reduce(now) { min($0, $1.movedAtMilliseconds) }) }
    var count = 0
    for (components, folder) in folders {
      // A time in the future (the clock was set back) counts as now.
      guard now >= folder.movedAtMilliseconds else {
        folders[components]?.movedAtMilliseconds = now
        continue
      }
      guard now - folder.movedAtMilliseconds >= graceMilliseconds else { continue }
      count += directory.removeEmptyFolders(components)
      directory.removeRecord(folder.record)
      folders[components] = nil
    }
    return count
  }
}

extension CacheDirectory {
  /// If the record cannot be written (the path is too long, the disk is full), only this run knows about the folder.
  fileprivate func recordFolder(_ path: [UInt8], as record: String) {
    _ = withName(path) { symlinkat($0, trash, record) }
  }

  fileprivate func removeRecord(_ record: String) { unlinkat(trash, record, 0) }

  fileprivate func folderRecords(prefix: String) -> [(record: String, components: [[UInt8]], recordedAt: Int64)] {
    let copy = openat(trash, ".", Self.directoryFlags)
    guard copy >= 0, let stream = fdopendir(copy) else {
      if copy >= 0 { close(copy) }
      return []
    }
    defer { closedir(stream) }
    var records: [(record: String, components: [[UInt8]], recordedAt: Int64)] = []
    while let entry = readdir(stream) {
      let name = withUnsafeBytes(of: entry.pointee.d_name) { bytes in
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
      }
      guard name.hasPrefix(prefix), case .success(let status) = look(trash, name) else { continue }
      var path = [UInt8](repeating: 0, count: Int(PATH_MAX))
      let count = path.withUnsafeMutableBytes {
        readlinkat(trash, name, $0.baseAddress!.assumingMemoryBound(to: CChar.self), $0.count)
      }
      guard count > 0 else { continue }
      records.append((name, path[..<count].split(separator: UInt8(ascii: "/")).map(Array.init), status.times.changed))
    }
    return records
  }

  /// Removes this folder and those above it, as long as they are empty: the system does not remove others. Links are
  /// not followed.
  fileprivate func removeEmptyFolders(_ components: [[UInt8]]) -> Int {
    var rest = components[...]
    var count = 0
    while !rest.isEmpty {
      let isGone = withParent(of: Array(rest)) { parent, folder in
        unlinkat(parent, folder, AT_REMOVEDIR) == 0
      } orElse: { _ in
        false
      }
      guard isGone else { break }
      count += 1
      rest = rest.dropLast()
    }
    return count
  }
}
