import CLinux

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#endif

/// How a woken thread treats the thread that is running on its processor. This matters only while all processors are
/// busy.
package enum WakePolicy: Int32, Sendable {
  /// Preempts it: SCHED_OTHER. Shortest latency, with many small batches.
  case interrupts = 0
  /// Waits for its turn: SCHED_BATCH, which needs no privileges. Work that arrives meanwhile is done together: fewer
  /// context switches, and fewer and larger writes to the log.
  case waits = 3

  /// If the process was started with another policy, keep that one.
  private static let isOurs = sched_getscheduler(0) & ~resetOnFork == interrupts.rawValue
  /// SCHED_RESET_ON_FORK: a part of the policy of threads with `ShortTurns`, which only a privileged process may remove.
  package static let resetOnFork: Int32 = 0x4000_0000

  /// Applies the policy to all threads of this process. Threads that cannot be changed, and all threads on systems
  /// without /proc, keep their policy: that is slower but harmless.
  package func adopt() {
    guard Self.isOurs, let threads = try? POSIXDisk().list("/proc/self/task") else { return }
    for thread in threads.compactMap({ pid_t($0) }) { _ = leasehold_set_policy(thread, rawValue) }
  }
}
