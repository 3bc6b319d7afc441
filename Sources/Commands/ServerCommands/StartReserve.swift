import CFolders
import Glibc
import HostSupport
import Primitives

/// Inodes and blocks in a data directory that a start frees if the disk is full.
///
/// Stored data is overwritten in place, but each socket needs a new inode. XFS wants free blocks for that too, and Btrfs for the
/// files that it copies on write. ext4 needs no block, and would keep a freed one for root.
package struct StartReserve: Sendable {
  /// Enough for all sockets, and for the drafts of the files that a start replaces.
  private static let inodeCount = 8
  /// By the magic numbers of XFS and Btrfs.
  private static let bytesByFileSystem: [UInt32: Int64] = [0x5846_5342: 512 << 10, 0x9123_683e: 2 << 20]
  /// The reserve is made only while the disk has room for so many of its size.
  private static let roomFactor = 3
  private static let pauses = Backoff(firstMilliseconds: 100, longestMilliseconds: 10_000)

  package let dataDirectory: String

  package init(dataDirectory: String) {
    self.dataDirectory = dataDirectory
  }

  package var paths: [String] { [pathOfBlocks] + emptyFiles }
  private var pathOfBlocks: String { "\(dataDirectory)/reserve" }
  private var emptyFiles: [String] { (1..<Self.inodeCount).map { "\(dataDirectory)/.reserve-\($0)" } }
  /// Nil before the first start has made it.
  private var folder: OpenFolder? { OpenFolder(path: dataDirectory) }

  /// Call it before the first write of a start.
  func freeIfNeeded() {
    guard let folder, !Self.hasRoom(in: folder, forReserves: 1) else { return }
    let freedCount = paths.count { unlink($0) == 0 }
    if freedCount > 0 { folder.syncDisk() }
  }

  /// Makes what is missing of the reserve: at once, as soon as there is room, or at last when the task is cancelled.
  func keep() -> Task<Void, Never> {
    let isWhole = refill()
    return Task(executorPreference: BlockingThreads.shared) {
      var pauses = Self.pauses
      while !isWhole, !refill(), !Task.isCancelled {
        // A cancellation only ends the pause.
        try? await Task.sleep(for: .milliseconds(pauses.nextMilliseconds()))
      }
    }
  }

  /// Returns whether the reserve is whole.
  private func refill() -> Bool {
    guard let folder, Self.hasRoom(in: folder, forReserves: Self.roomFactor) else { return false }
    return Self.make(pathOfBlocks, bytes: Self.bytes(in: folder)) && emptyFiles.allSatisfy { Self.make($0, bytes: 0) }
  }

  private static func make(_ path: String, bytes: Int64) -> Bool {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    return bytes == 0 || posix_fallocate(descriptor, 0, off_t(bytes)) == 0
  }

  private static func bytes(in folder: OpenFolder) -> Int64 { bytesByFileSystem[folder.fileSystem] ?? 0 }

  private static func hasRoom(in folder: OpenFolder, forReserves count: Int) -> Bool {
    folder.space?.hasRoom(bytes: Int64(count) * bytes(in: folder), inodes: count * inodeCount) ?? true
  }
}

private final class OpenFolder: Sendable {
  private let path: String
  private let descriptor: Int32

  init?(path: String) {
    let opened = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard opened >= 0 else { return nil }
    self.path = path
    descriptor = opened
  }

  deinit { close(descriptor) }

  var fileSystem: UInt32 { leasehold_file_system(descriptor) }

  var space: statvfs? {
    var space = statvfs()
    return fstatvfs(descriptor, &space) == 0 ? space : nil
  }

  /// Makes Btrfs and XFS release the blocks of deleted files now. If it fails, they do so later.
  func syncDisk() { DiskSyncs.shared.run(on: path) { leasehold_sync_disk(self.descriptor) } }
}

extension statvfs {
  /// A file system without a fixed number of inodes lacks none.
  package func hasRoom(bytes: Int64, inodes: Int) -> Bool { freeBytes >= bytes && (f_files == 0 || f_favail >= inodes) }
}
