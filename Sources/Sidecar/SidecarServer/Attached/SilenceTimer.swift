import CLinux
import Dispatch
import NIOCore

/// Calls back when it has not been restarted in time. A restart wakes no thread, while an event loop would wake at each deadline
/// that it once had. That would be a fifth of an idle sidecar's wake-ups.
final class SilenceTimer {
  private let descriptor: Int32
  private let source: any DispatchSourceRead

  /// Nil if the process has no descriptor left. `body` runs on the event loop. The first `restart` starts the timer.
  init?(on eventLoop: any EventLoop, _ body: @escaping () -> Void) {
    let descriptor = timerfd_create(CLOCK_MONOTONIC, Int32(TFD_NONBLOCK | TFD_CLOEXEC))
    guard descriptor >= 0 else { return nil }
    self.descriptor = descriptor
    source = DispatchSource.makeReadSource(fileDescriptor: descriptor)
    let bound = NIOLoopBound(body, eventLoop: eventLoop)
    source.setEventHandler { @Sendable in
      var count: UInt64 = 0
      let hasExpired = read(descriptor, &count, MemoryLayout<UInt64>.size) > 0
      if hasExpired { eventLoop.execute { bound.value() } }
    }
    source.setCancelHandler { @Sendable in close(descriptor) }
    source.activate()
  }

  deinit { source.cancel() }

  /// The time must be above 0. A call of `body` that already waits for the event loop still comes.
  func restart(milliseconds: Int64) {
    var setting = itimerspec()
    setting.it_value = timespec(tv_sec: Int(milliseconds / 1_000), tv_nsec: Int(milliseconds % 1_000) * 1_000_000)
    timerfd_settime(descriptor, 0, &setting, nil)
  }
}
