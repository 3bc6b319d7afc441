import Glibc

extension Mount {
  /// Btrfs counts data as free space until it has written it, up to 30 seconds later. This is the sum of such data on all
  /// its disks. It is 0 for other file systems, and without /sys.
  package var maxHiddenBytes: Int64 {
    guard type == "BTRFS", let disks = try? FolderListing(open("/sys/fs/btrfs", FolderRoot.folderFlags)) else {
      return 0
    }
    var bytes: Int64 = 0
    while let name = try? disks.next() {
      let lines = Self.table("/sys/fs/btrfs/\(String(cString: name))/allocation/data/bytes_may_use")
      bytes += lines?.first?.first.flatMap { Int64($0) } ?? 0
    }
    return bytes
  }
}
