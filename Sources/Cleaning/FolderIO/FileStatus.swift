import FolderCore
import Glibc
import SystemCalls

struct FileIdentity: Hashable {
  var device: UInt64
  var inode: UInt64
}

extension stat {
  private static let maxAheadMilliseconds = 365 * FileTimes.dayMilliseconds

  /// Follows no link.
  init(_ name: UnsafePointer<CChar>, in folder: Int32) throws(SystemError) {
    self.init()
    guard fstatat(folder, name, &self, AT_SYMLINK_NOFOLLOW) == 0 else { throw SystemError() }
  }

  package var isFile: Bool { st_mode & S_IFMT == S_IFREG }
  /// Only the owner and root can read a file without setting its access time.
  var canBeReadWithoutTrace: Bool { st_uid == geteuid() || geteuid() == 0 }
  var isExecutable: Bool { st_mode & S_IXUSR != 0 }
  package var isFolder: Bool { st_mode & S_IFMT == S_IFDIR }
  var identity: FileIdentity { FileIdentity(device: UInt64(st_dev), inode: UInt64(st_ino)) }
  package var diskBytes: Int64 { Int64(st_blocks) * 512 }

  var times: FileTimes {
    func milliseconds(_ time: timespec) -> Int64 {
      // A time that was set by hand may be absurd.
      Int64(min(max(time.tv_sec, -1 << 40), 1 << 40)) * 1_000 + Int64(time.tv_nsec) / 1_000_000
    }
    func isRead(after time: timespec) -> Bool { (st_atim.tv_sec, st_atim.tv_nsec) > (time.tv_sec, time.tv_nsec) }
    var times = FileTimes(
      modified: milliseconds(st_mtim), accessed: milliseconds(st_atim), changed: milliseconds(st_ctim),
      isReadSinceChange: isRead(after: st_mtim) && isRead(after: st_ctim))
    // Bazel dates its files ten years ahead. A read would have replaced that time.
    if times.accessed - Self.maxAheadMilliseconds > times.changed,
      times.accessed - Self.maxAheadMilliseconds > wallMilliseconds()
    {
      times.accessed = times.changed
      times.isReadSinceChange = false
    }
    // The kernel records a write to the nanosecond, and a copy keeps that time. Archives have whole seconds.
    if st_mtim.tv_nsec == 0 { times.unpacked = times.changed }
    return times
  }
}

extension SystemError {
  /// The path is gone, or a folder on its way was replaced by a file or a link.
  package var isAbsence: Bool { code == ENOENT || code == ENOTDIR || code == ELOOP }
}

extension Collection<UInt8> {
  var cString: [CChar] {
    var text = [CChar](repeating: 0, count: count + 1)
    text.withUnsafeMutableBytes { $0.copyBytes(from: self) }
    return text
  }
}

extension UnsafePointer<CChar> {
  var nameBytes: UnsafeBufferPointer<UInt8> {
    UnsafeRawBufferPointer(start: self, count: strlen(self)).assumingMemoryBound(to: UInt8.self)
  }
}
