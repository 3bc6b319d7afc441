import CacheToolsCore
import DeliveryCore
import Glibc

extension CacheDirectory {
  /// False if another directory has taken the path (a disk was mounted, the cache was set up again), or if the trash
  /// has been removed. All files would then seem to be absent.
  package var isCurrent: Bool {
    var there = stat()
    var here = stat()
    var trash = stat()
    guard stat(path, &there) == 0, fstat(root, &here) == 0 else { return false }
    let hasTrash = self.trash < 0 || fstat(self.trash, &trash) == 0 && trash.st_nlink > 0
    return there.st_dev == here.st_dev && there.st_ino == here.st_ino && hasTrash
  }

  /// The space that the cache's owner may still write to, and the size of the disk.
  package func disk(trash: TrashQueue, inodesPerEntry: Int64) -> JanitorReport.Disk? {
    var space = statvfs()
    guard fstatvfs(root, &space) == 0 else { return nil }
    let unit = Int64(space.f_frsize)
    var disk = JanitorReport.Disk(
      id: String(device, radix: 16), freeBytes: Int64(space.f_bavail) * unit, totalBytes: Int64(space.f_blocks) * unit,
      trashBytes: trash.bytes)
    guard space.f_files > 0 else { return disk }
    disk.inodes = JanitorReport.Inodes(
      free: Int64(clamping: space.f_favail), total: Int64(clamping: space.f_files), trash: trash.inodes,
      perEntry: inodesPerEntry)
    return disk
  }

  /// Returns a message if this folder belongs to bazel-remote, otherwise nil. bazel-remote keeps an index of its files
  /// in memory, so it would still promise deleted files to clients. It also does not start if it finds an unknown
  /// folder beside its own, such as the janitor's trash.
  package static func refusal(of path: String) -> String? {
    let folders = ["cas.v2", "ac.v2"]
    let resolved = realpath(path, nil)
    defer { free(resolved) }
    let name = resolved.map { String(cString: $0) }?.split(separator: "/").last.map(String.init)
    var status = stat()
    let isWithin = folders.contains { stat("\(path)/\($0)", &status) == 0 && status.st_mode & S_IFMT == S_IFDIR }
    guard isWithin || folders.contains(name ?? "") else { return nil }
    let leftover =
      stat("\(path)/\(trashName)", &status) == 0 ? "; remove \(trashName) from it, or it will not start" : ""
    return "this is bazel-remote's cache, which keeps an index of its files in memory and must not lose any behind its "
      + "back: let it delete by itself (--max_size), and only listen to its log\(leftover)"
  }
}
