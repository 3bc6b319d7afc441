import CFolders
import CacheToolsCore
import Glibc
import HostSupport

/// An open folder, whose names are read one by one. Its access time stays as it is, if that is permitted.
final class FolderStream {
  struct Failure: Error { var code: Int32 }

  let descriptor: Int32
  private let stream: OpaquePointer

  /// Follows no link.
  init(_ name: UnsafePointer<CChar>, in parent: Int32) throws(Failure) {
    var descriptor = openat(parent, name, CacheDirectory.directoryFlags | keepsAccessTime)
    if descriptor < 0, errno == EPERM { descriptor = openat(parent, name, CacheDirectory.directoryFlags) }
    guard descriptor >= 0 else { throw Failure(code: errno) }
    guard let stream = fdopendir(descriptor) else {
      let code = errno
      close(descriptor)
      throw Failure(code: code)
    }
    (self.descriptor, self.stream) = (descriptor, stream)
  }

  deinit { closedir(stream) }

  /// The next name other than `.` and `..`; nil at the end. It is valid until the next call.
  func next() throws(Failure) -> UnsafePointer<CChar>? {
    errno = 0
    while let entry = readdir(stream) {
      let name = (UnsafeRawPointer(entry) + Self.nameOffset).assumingMemoryBound(to: CChar.self)
      let dot = CChar(UInt8(ascii: "."))
      if name[0] != dot || name[1] != 0 && (name[1] != dot || name[2] != 0) { return name }
    }
    guard errno == 0 else { throw Failure(code: errno) }
    return nil
  }

  private static let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
}

extension UnsafePointer<CChar> {
  var nameBytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: self, count: strlen(self)) }
}

extension stat {
  var isFile: Bool { st_mode & S_IFMT == S_IFREG }
  var isFolder: Bool { st_mode & S_IFMT == S_IFDIR }

  var times: FileTimes {
    func milliseconds(_ time: timespec) -> Int64 {
      // A time that was set by hand may be absurd.
      Int64(min(max(time.tv_sec, -1 << 40), 1 << 40)) * 1_000 + Int64(time.tv_nsec) / 1_000_000
    }
    let isRead = [st_mtim, st_ctim].allSatisfy { (st_atim.tv_sec, st_atim.tv_nsec) > ($0.tv_sec, $0.tv_nsec) }
    return FileTimes(
      modified: milliseconds(st_mtim), accessed: milliseconds(st_atim), changed: milliseconds(st_ctim),
      isReadSinceChange: isRead)
  }
}

extension FileTimes.Recording {
  /// Linux's ST_NOATIME and ST_RELATIME, which the C library defines for GNU sources only.
  private static let (withoutAccessTimes, relative): (UInt, UInt) = (1_024, 4_096)

  init(ofFolder descriptor: Int32) {
    var mount = statvfs()
    let flags = fstatvfs(descriptor, &mount) == 0 ? UInt(mount.f_flag) : 0
    self = flags & Self.withoutAccessTimes != 0 ? .never : flags & Self.relative != 0 ? .daily : .always
  }
}

extension CacheDirectory {
  /// Whether this folder belongs to another mount than the cache's directory.
  func isMount(_ parent: Int32, _ name: UnsafePointer<CChar>, _ status: stat) -> Bool {
    status.st_dev != device || leasehold_is_mount(parent, name) != 0
  }

  /// Opens a folder at or below the cache's directory.
  func stream(_ path: [UInt8]) -> Result<FolderStream, FolderStream.Failure> {
    withParent(of: path.isEmpty ? [Array(".".utf8)] : path.names) { parent, name in
      Result { () throws(FolderStream.Failure) in try FolderStream(name, in: parent) }
    } orElse: {
      .failure(FolderStream.Failure(code: $0))
    }
  }

  func status(_ path: [UInt8]) -> Look { withParent(of: path.names, look) { .failure($0) } }

  func shown(_ path: [UInt8]) -> String {
    path.isEmpty ? self.path : "\(self.path)/\(String(decoding: path, as: UTF8.self))"
  }
}
