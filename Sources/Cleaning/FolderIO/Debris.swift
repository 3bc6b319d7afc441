import FolderCore
import Glibc
import SystemCalls

/// An empty folder, or a symbolic link to a missing path in the cache. Neither is an entry. They go when they are older than the TTL.
package struct Debris: Sendable {
  package let path: FolderPath
  /// Where a link leads; nil for a folder.
  package private(set) var target: FolderPath?
  package let times: FileTimes
  /// See `FolderEntry.obstacle`.
  var obstacle: String?

  /// Nil for a link that works, or leads out of the folder: its target may be on a disk that is not mounted.
  init?(_ path: FolderPath, in root: FolderRoot) {
    guard let place = try? root.place(path), let status = try? stat(place.name, in: place.folder) else { return nil }
    defer { extendLifetime(place) }
    (self.path, times) = (path, status.times)
    if status.isFolder { return }
    var (text, end) = ([CChar](repeating: 0, count: Int(PATH_MAX)), stat())
    guard fstatat(place.folder, place.name, &end, 0) != 0, errno == ENOENT,
      case let count = readlinkat(place.folder, place.name, &text, text.count), count > 0
    else { return nil }
    let link = text[..<count].map { UInt8(truncatingIfNeeded: $0) }
    let base = Array(root.path.utf8).split(separator: slash)
    var names = link.first == slash ? [] : base + path.split(separator: slash).dropLast()
    for name in link.split(separator: slash) where !name.elementsEqual(".".utf8) {
      if name.elementsEqual("..".utf8) { _ = names.popLast() } else { names.append(name) }
    }
    guard names.starts(with: base) else { return nil }
    let inner = FolderPath(names.dropFirst(base.count).joined(separator: [slash]))
    // Another link on the way may lead anywhere.
    do { _ = try root.status(inner) } catch { if error.code == ENOENT { target = inner } }
    if target == nil { return nil }
  }

  /// Why it cannot be deleted, as far as that shows without an attempt.
  package var reasonToKeep: KeepReason? { obstacle.map(KeepReason.undeletableDebris) }

  /// Does nothing if it has changed since it was found. Returns whether it has gone.
  package func remove(from root: FolderRoot) throws(SystemError) -> Bool {
    guard Debris(path, in: root)?.times.changed == times.changed else { return false }
    do { return try EmptiedFolders.unlink(path, isFolder: target == nil, in: root) } catch {
      if error.isAbsence || error.code == ENOTEMPTY { return false }
      throw error
    }
  }
}
