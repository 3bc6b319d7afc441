import CLinux
import Glibc

/// State under a mutex with a condition to wait on.
package final class Monitor<State>: @unchecked Sendable {
  // Sendable, because the state is accessed only under the mutex. Both are on the heap, since their addresses must not
  // change.
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  private let changed = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
  private var state: State

  package init(_ state: sending State) {
    self.state = state
    precondition(pthread_mutex_init(mutex, nil) == 0 && pthread_cond_init(changed, nil) == 0)
  }

  deinit {
    pthread_cond_destroy(changed)
    pthread_mutex_destroy(mutex)
    changed.deallocate()
    mutex.deallocate()
  }

  package func withLock<R>(_ body: (inout State) throws -> R) rethrows -> R {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    return try body(&state)
  }

  /// Changes the state. Wakes all waiters if `body` returns true.
  package func change(_ body: (inout State) -> Bool) {
    pthread_mutex_lock(mutex)
    if body(&state) { pthread_cond_broadcast(changed) }
    pthread_mutex_unlock(mutex)
  }

  /// Waits until `body` returns a value.
  package func wait<R>(for body: (inout State) -> R?) -> R {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    while true {
      if let result = body(&state) { return result }
      pthread_cond_wait(changed, mutex)
    }
  }
}

/// An event that happens once, and for which threads can wait.
package final class Latch: Sendable {
  private let hasCome = Monitor(false)

  package init() {}

  package func come() {
    hasCome.change { state in
      state = true
      return true
    }
  }

  package func wait() { hasCome.wait { $0 ? () : nil } }
}

/// A thread that may block on the disk, outside of every thread pool. Join it exactly once.
package final class DedicatedThread: Sendable {
  private let handle: pthread_t

  /// - Parameters:
  ///   - name: at most 15 bytes; shown by `top -H`.
  ///   - niceness: as for `nice`, 0 to 19. A higher value gives way to other threads when all cores are busy.
  package init(name: String, niceness: Int32 = 0, _ body: @escaping @Sendable () -> Void) {
    let start = Unmanaged.passRetained(Start(name: name, niceness: niceness, body: body))
    var thread = pthread_t()
    let code = pthread_create(
      &thread, nil,
      { argument in
        let start = Unmanaged<Start>.fromOpaque(argument!).takeRetainedValue()
        start.nameThread()
        start.standBack()
        start.body()
        return nil
      }, start.toOpaque())
    guard code == 0 else { fatalError("cannot start thread \(name): \(String(cString: strerror(code)))") }
    handle = thread
  }

  package func join() { pthread_join(handle, nil) }

  private final class Start: Sendable {
    let name: String
    let niceness: Int32
    let body: @Sendable () -> Void
    init(name: String, niceness: Int32, body: @escaping @Sendable () -> Void) {
      self.name = name
      self.niceness = niceness
      self.body = body
    }

    /// Changes only the calling thread: Linux has a niceness per thread, and 0 means the caller. Without permission the
    /// thread keeps the default, which is harmless.
    func standBack() {
      if niceness > 0 { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness) }
    }

    /// Only for operators, so a failure does not matter. Not through /proc/thread-self/comm: a parent that waits for the
    /// end of a process whose threads were looked up in /proc may keep a processor busy for 50 ms.
    func nameThread() { _ = leasehold_name_thread(name) }
  }
}

/// Runs jobs one after another on its own thread.
package final class SerialWorker: Sendable {
  private struct State {
    var jobs: [@Sendable () -> Void] = []
    var lateJobs: [@Sendable () -> Void] = []
    var isClosed = false
  }

  private let monitor: Monitor<State>
  private let thread: DedicatedThread

  package init(name: String) {
    let monitor = Monitor(State())
    self.monitor = monitor
    thread = DedicatedThread(name: name) {
      while let jobs = monitor.wait(for: Self.take) { for job in jobs { job() } }
    }
  }

  private static func take(_ state: inout State) -> [@Sendable () -> Void]?? {
    if !state.jobs.isEmpty {
      defer { state.jobs = [] }
      return .some(state.jobs)
    }
    if !state.lateJobs.isEmpty { return .some([state.lateJobs.removeFirst()]) }
    return state.isClosed ? .some(nil) : nil
  }

  package func run(_ job: @escaping @Sendable () -> Void) {
    monitor.change { state in
      state.jobs.append(job)
      return state.jobs.count == 1
    }
  }

  /// Runs the job when no other one waits. Such jobs run in their order.
  package func runLate(_ job: @escaping @Sendable () -> Void) {
    monitor.change { state in
      state.lateJobs.append(job)
      return state.lateJobs.count == 1
    }
  }

  /// Finishes the queued jobs and ends the thread.
  package func close() {
    monitor.change { state in
      state.isClosed = true
      return true
    }
    thread.join()
  }
}
