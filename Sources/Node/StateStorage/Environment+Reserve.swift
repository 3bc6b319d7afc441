import CLinux
import Glibc
import Primitives

extension Environment {
  private static let reserveShare = 4

  /// Allocates blocks behind the file's end. Returns false if the disk has no room for them. A file system that cannot do it
  /// at all only leaves the state without a reserve.
  func reserveRoom() -> Bool {
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { return true }
    let size = Int(status.st_size)
    let reserve = min(max(size / Self.reserveShare, Limits.diskReserveBytes), Limits.maxStateReserveBytes)
    return leasehold_reserve(descriptor, size, reserve) == 0 || (errno != ENOSPC && errno != EDQUOT)
  }
}
