import CLinux
import Glibc
import Primitives

extension Environment {
  private static let (reserveShare, smallReserveShare) = (4, 16)
  private static let leastReserveBytes = 1 << 20

  /// Allocates blocks behind the file's end. Returns false if the disk has no room for them. A file system that cannot do it
  /// at all only leaves the state without a reserve.
  func reserveRoom(isSmall: Bool) -> Bool {
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { return true }
    let size = Int(status.st_size)
    // A commit may write every page of a small file again.
    let least = min(isSmall ? max(2 * size, Self.leastReserveBytes) : .max, Limits.diskReserveBytes)
    let reserve = min(
      max(size / (isSmall ? Self.smallReserveShare : Self.reserveShare), least), Limits.maxStateReserveBytes)
    return leasehold_reserve(descriptor, size, reserve) == 0 || (errno != ENOSPC && errno != EDQUOT)
  }
}
