import CMimalloc
import CommandSupport
import Glibc

/// mimalloc replaces glibc's allocator when it is linked. Requests are allocated on one thread and freed on another,
/// which causes lock contention and fragmentation in glibc's arenas. Measured in alternating runs, mimalloc needs a
/// quarter less CPU to deliver evictions (`Tests/Benchmarks/run --only callbacks`), and a tenth less for puts and
/// transactions (`--only cluster`).
package enum Allocator {
  /// mimalloc's `purge_delay`, which was called `decommit_delay` before 2.1.
  private static let purgeDelay: Int32 = 15
  private static let purgeDelayMilliseconds = 200

  /// Lets freed memory go back to the system a little later: 25 ms is less than the pause between two batches under load,
  /// so each batch had to get its large arrays from the system again. mimalloc's own variable overrides it.
  package static func keepFreedMemory() { mi_option_set_default(purgeDelay, purgeDelayMilliseconds) }

  /// Gives freed memory back at once, for a process that waits nearly all the time. After any delay, mimalloc does so only
  /// when the same thread allocates again.
  package static func returnFreedMemory() { mi_option_set_default(purgeDelay, 0) }

  /// Otherwise the process would crash wherever the memory was needed.
  package static func exitWhenMemoryRunsOut() {
    mi_register_error(
      { code, _ in
        guard code == ENOMEM else { return }
        let message: StaticString =
          "Error: the system gives this process no more memory; see `ulimit -v` and `ulimit -d`\n"
        _ = write(STDERR_FILENO, message.utf8Start, message.utf8CodeUnitCount)
        _exit(CommandFailure.Code.failed.rawValue)
      }, nil)
  }

  /// This call keeps the linker from omitting the library.
  package static var description: String {
    let version = Int(mi_version())
    return "mimalloc \(version / 100).\(version / 10 % 10).\(version % 10)"
  }
}
