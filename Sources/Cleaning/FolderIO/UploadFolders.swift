import CFolders
import FolderCore
import SystemCalls

/// Removes the emptied folders that uploads have made, under `unit=uploads`. All other folders stay: Apache makes none for
/// an upload, and nginx does not make its temporary folder again.
///
/// A server that makes folders does so after it has received the file. So a folder has come with an upload if one of its
/// files was written just before the folder's birth. The folders for which this proof is missed, as after a restart, are
/// bounded by `FolderRoot.surplus(ofEmptyFolders:)`.
package struct UploadFolders {
  /// A file that is older than its folder by more than this was moved or copied there.
  private static let maxLeadMilliseconds: Int64 = 10_000
  private static let maxProvenCount = 1 << 20
  private let root: FolderRoot
  /// For each folder that has lost files: the earliest time at which one was written, and when the last one went.
  private var waiting: [FolderPath: (writtenAt: Int64, movedAt: Int64)] = [:]
  /// The hashes of the folders that uploads have made, and that were not empty yet.
  private var proven: Set<UInt64> = []

  package init(in root: FolderRoot) { self.root = root }

  package var isEmpty: Bool { waiting.isEmpty }

  package mutating func note(deleted entry: FolderEntry, now: Int64) {
    let folder = entry.path.parentPath
    guard !folder.isEmpty else { return }
    waiting[folder] = (min(entry.times.modified, waiting[folder]?.writtenAt ?? .max), now)
  }

  /// Removes those folders whose grace period is over, if they are empty. Returns their number.
  package mutating func remove(graceMilliseconds: Int64, now: Int64) -> Int {
    let due = waiting.filter { abs(now - $0.value.movedAt) >= graceMilliseconds }
    guard !due.isEmpty else { return 0 }
    if proven.count > Self.maxProvenCount { proven = [] }
    let firstStart = root.firstStartMilliseconds
    for (folder, times) in due {
      waiting[folder] = nil
      let births = max(times.writtenAt, firstStart)..<max(times.writtenAt + Self.maxLeadMilliseconds, firstStart)
      for path in Self.enclosing(folder).prefix(while: { births.contains(root.birth(of: $0)) }) {
        proven.insert(pathHash(path))
      }
    }
    return due.keys.reduce(0) { $0 + removeUpwards(from: $1) }
  }

  private mutating func removeUpwards(from folder: FolderPath) -> Int {
    var count = 0
    for path in Self.enclosing(folder) {
      guard proven.contains(pathHash(path)), (try? EmptiedFolders.unlink(path, isFolder: true, in: root)) == true else {
        break
      }
      proven.remove(pathHash(path))
      count += 1
    }
    return count
  }

  /// The folder and those above it, without the root.
  private static func enclosing(_ folder: FolderPath) -> some Sequence<FolderPath> {
    sequence(first: folder, next: \.parentPath).prefix { !$0.isEmpty }
  }
}

extension FolderRoot {
  /// More than a server's administrator makes: sccache's three levels have 4,096 folders.
  private static let maxEmptyFolders = 10_000

  /// The empty folders beyond the number that may stay under `unit=uploads`. Names that people choose are short, so the
  /// longest paths go. A folder that was there at the first start never does.
  package func surplus(ofEmptyFolders folders: [FolderPath]) -> [Debris] {
    guard folders.count > Self.maxEmptyFolders else { return [] }
    let firstStart = firstStartMilliseconds
    let later = folders.filter { !(0..<firstStart).contains(birth(of: $0)) }
    let sorted = later.sorted { $0.count == $1.count ? $0.lexicographicallyPrecedes($1) : $0.count < $1.count }
    return sorted.dropFirst(Self.maxEmptyFolders).compactMap { Debris($0, in: self) }
  }

  /// When the trash was made; 0 if that is not known.
  fileprivate var firstStartMilliseconds: Int64 { max(0, birth(of: Trash.path)) }

  /// -1 if the file system does not record it.
  fileprivate func birth(of path: FolderPath) -> Int64 {
    Int64(leasehold_birth(Array(self.path.utf8).appending(name: path).cString))
  }
}
