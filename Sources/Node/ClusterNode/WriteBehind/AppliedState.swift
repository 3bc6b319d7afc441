import Glibc
import NIOCore
import StateMachine

/// The applied state and its watches, under one lock. A watch that starts "now" cannot interleave with an apply, so it
/// neither misses an event nor receives one twice.
///
/// The apply loop holds the lock for one batch, readers for one short read.
package final class AppliedState: @unchecked Sendable {
  package struct Contents {
    package var machine: StateMachine
    package var watches = WatchTable()
    /// See `NodeHandle.onDueKeys`.
    var onDueKeys: (@Sendable () -> Void)?
  }

  private let lock: UnsafeMutablePointer<pthread_mutex_t>
  private var contents: Contents

  package init(_ machine: consuming StateMachine) {
    lock = .allocate(capacity: 1)
    pthread_mutex_init(lock, nil)
    contents = Contents(machine: machine)
  }

  deinit {
    pthread_mutex_destroy(lock)
    lock.deallocate()
  }

  package func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession {
    NodeWatchSession(eventLoop: eventLoop, applied: self, sink: sink)
  }

  package func withLock<R: ~Copyable, E: Error>(_ body: (inout Contents) throws(E) -> R) throws(E) -> R {
    pthread_mutex_lock(lock)
    defer { pthread_mutex_unlock(lock) }
    return try body(&contents)
  }
}
