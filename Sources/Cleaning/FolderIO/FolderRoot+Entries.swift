import FolderCore
import Glibc
import SystemCalls

extension FolderRoot {
  /// All that is at or below this path, whatever the rules say of it.
  package func measure(_ path: FolderPath) -> FolderEntry? { measuringWalk(path).next() }

  /// The same in steps. The walk's only entry comes at its end.
  package func measuringWalk(_ path: FolderPath) -> FolderWalk {
    var settings = FolderSettings(root: self.path)
    settings.unit = .depth(1)
    settings.tools = .off
    return FolderWalk(self, FolderRules(settings), from: path, above: .inEntry(Membership(path)))
  }

  /// Judges by the times that this folder's mount records. It has no limits yet.
  package func retention(by settings: FolderSettings, at now: Int64 = wallMilliseconds()) -> Retention {
    Retention(now: now, recording: settings.ignoresTimes ? nil : mount.recording)
  }

  /// One file, or a folder without its content.
  package func entry(_ path: FolderPath, _ status: stat) -> FolderEntry {
    var entry = FolderEntry(path, times: times(of: status))
    entry.isDirectory = status.isFolder
    entry.diskBytes = status.diskBytes
    // The walk itself lists folders and reads tags, so their times count only as writes.
    let isTag = path.last == UInt8(ascii: "G") && path.lastName.elementsEqual(FolderRules.cacheTag.utf8)
    if !status.isFile || isTag {
      entry.times = FileTimes(modified: entry.times.written, accessed: 0, changed: entry.times.written)
      noteFutureTimes(in: &entry.times)
    }
    if !status.isFolder { entry.sizeBytes = Int64(status.st_size) }
    if status.isFile, status.st_nlink > 1 {
      entry.linked[status.identity.inode] = .init(
        links: Int(status.st_nlink), sizeBytes: entry.sizeBytes, diskBytes: status.diskBytes)
    }
    return entry
  }
}
