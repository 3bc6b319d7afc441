import Glibc

/// How a woken thread treats the thread that is running on its processor. This matters only while all processors are
/// busy.
package enum WakePolicy: Int32, Sendable {
  /// Preempts it: SCHED_OTHER. Shortest latency, with many small batches.
  case interrupts = 0
  /// Waits for its turn: SCHED_BATCH, which needs no privileges. Work that arrives meanwhile is done together: fewer
  /// context switches, and fewer and larger writes to the log.
  case waits = 3

  /// If the process was started with another policy, keep that one.
  private static let isOurs = sched_getscheduler(0) == interrupts.rawValue

  /// Applies the policy to all threads of this process. Threads that cannot be changed, and all threads on systems
  /// without /proc, keep their policy: that is slower but harmless.
  package func adopt() {
    guard Self.isOurs, let threads = try? POSIXDisk().list("/proc/self/task") else { return }
    var parameters = sched_param()
    for thread in threads.compactMap({ pid_t($0) }) { _ = sched_setscheduler(thread, rawValue, &parameters) }
  }
}
