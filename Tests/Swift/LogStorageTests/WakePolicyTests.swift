import Glibc
import LogStorage
import Testing

private func threads() throws -> [pid_t] {
  let threads = try POSIXDisk().list("/proc/self/task").compactMap { pid_t($0) }
  precondition(!threads.isEmpty)
  return threads
}

/// Sets the policy explicitly: a process inherits it from the thread that created it, and other tests may have changed
/// that.
private func begin(under policy: WakePolicy) throws {
  var parameters = sched_param()
  for thread in try threads() { _ = sched_setscheduler(thread, policy.rawValue, &parameters) }
}

private func requireEverywhere(_ policy: WakePolicy) throws {
  // A thread that has ended meanwhile has no policy.
  let areAlike = try threads().allSatisfy { [policy.rawValue, -1].contains(sched_getscheduler($0)) }
  precondition(areAlike)
}

@Suite struct WakePolicyTests {
  // Runs in separate processes, because members in other tests also set the policy of all threads.

  @Test("All threads change their scheduling policy together")
  func allThreads() async {
    await #expect(processExitsWith: .success) {
      let (start, end) = (Latch(), Latch())
      let other = DedicatedThread(name: "other") {
        start.come()
        end.wait()
      }
      start.wait()
      try begin(under: .interrupts)
      WakePolicy.waits.adopt()
      try requireEverywhere(.waits)
      WakePolicy.interrupts.adopt()
      try requireEverywhere(.interrupts)
      end.come()
      other.join()
    }
  }

  @Test("A policy that the process has inherited is kept")
  func inherited() async {
    await #expect(processExitsWith: .success) {
      try begin(under: .waits)
      WakePolicy.interrupts.adopt()
      try requireEverywhere(.waits)
    }
  }
}
