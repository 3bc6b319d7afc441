import CLinux

/// Lets the threads that callers wait for run as soon as they wake up, although background work keeps all processors
/// busy.
///
/// Linux lets a running thread finish its turn of 1.4 ms or more before one that has just woken up, and a niceness does
/// not change that. A request wakes three or four threads, one after the other. But a thread whose turns are shorter
/// than those of the running one interrupts it. Its share of the processor stays the same.
package enum ShortTurns {
  /// Longer than most turns of the raft thread and of an event loop, so that these do not interrupt each other.
  private static let turnNanoseconds: UInt64 = 500_000

  /// Changes the calling thread, not those that it starts. On systems that do not support it, the thread waits for its
  /// turn, which is harmless.
  package static func take() { _ = leasehold_set_turn(turnNanoseconds) }
}
