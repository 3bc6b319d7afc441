import DeliveryCore
import FolderIO
import Glibc
import HostSupport
import Janitors

/// The disk that has an engine's images. Measuring it needs no right to the engine's folder.
struct EngineDisk {
  let path: String
  /// See `Mount.pool`.
  private let pool: String
  let mount: Mount?
  private let readablePath: String?

  /// Nil if there is no such folder.
  init?(path: String) {
    guard let device = Self.device(of: path) else { return nil }
    self.path = path
    let places = [path, resolvedPath(path + "/..")].filter { Self.device(of: $0) == device }
    let root = places.lazy.compactMap { try? FolderRoot(path: $0) }.first
    readablePath = root?.path
    mount = root?.mount
    pool = mount?.pool ?? String(device, radix: 16)
  }

  /// Nil unless the disk shows changes of its free space late. It is not kept open, which would prevent an unmount.
  var rootForSync: FolderRoot? {
    guard let mount, mount.releaseMilliseconds > 0 else { return nil }
    return readablePath.flatMap { try? FolderRoot(path: $0) }
  }

  private static func device(of path: String) -> UInt64? {
    var status = stat()
    return stat(path, &status) == 0 ? UInt64(status.st_dev) : nil
  }

  /// What the engine can still write. If root owns its folder, that includes the blocks that are reserved for root.
  var writableBytes: Int64? {
    var status = stat()
    var space = statvfs()
    guard stat(path, &status) == 0, statvfs(path, &space) == 0 else { return nil }
    return status.st_uid == 0 ? space.unusedBytes : space.freeBytes
  }

  func measure() -> JanitorReport.Disk? {
    var space = statvfs()
    guard statvfs(path, &space) == 0 else { return nil }
    return JanitorReport.Disk(space, pool: pool, inodesPerEntry: JanitorReport.Disk.unknownInodes)
  }
}
