import DeliveryCore
import FolderIO
import Glibc

extension JanitorReport.Disk {
  /// What an entry of unknown size is taken to hold, so that a shortage of inodes deletes one at a time.
  package static let unknownInodes: Int64 = 1 << 30

  /// Without a trash. `pool` is that of `Mount`.
  package init(_ space: statvfs, pool: String, inodesPerEntry: Int64) {
    self.init(id: pool, freeBytes: space.freeBytes, totalBytes: space.totalBytes, trashBytes: 0)
    reservedBytes = space.unusedBytes - space.freeBytes
    guard space.f_files > 0 else { return }
    inodes = JanitorReport.Inodes(
      free: Int64(clamping: space.f_favail), total: Int64(clamping: space.f_files), trash: 0, perEntry: inodesPerEntry)
  }
}
