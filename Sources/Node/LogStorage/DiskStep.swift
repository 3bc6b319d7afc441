import Glibc

/// A small step of background work on the disk. After it, the work rests for as long as the step has taken, so that the
/// log finds an idle disk half of the time.
struct DiskStep {
  /// A shorter step has only looked into the page cache.
  private static let leastNanoseconds: Int64 = 50_000
  private static let longestRestNanoseconds: Int64 = 10_000_000

  private let start = Self.nanoseconds

  /// Call it when the step has ended.
  /// - Parameter share: a shorter rest, as a share of the step's duration.
  func rest(share: Double = 1) {
    let spent = Self.nanoseconds - start
    guard spent >= Self.leastNanoseconds, share > 0 else { return }
    let nanoseconds = min(Int64(Double(spent) * min(share, 1)), Self.longestRestNanoseconds)
    var rest = timespec(tv_sec: 0, tv_nsec: Int(nanoseconds))
    // A signal only shortens the rest.
    nanosleep(&rest, nil)
  }

  private static var nanoseconds: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
  }
}
