import NIOCore

/// A deadline that moves with every request. Its timer is only replaced if it would fire too late, and set again if it
/// has fired too early. Requests with alternating short and long deadlines therefore leave it alone.
final class MovingTimeout {
  private let eventLoop: any EventLoop
  private var strike: (() -> Void)?
  private var deadline: NIODeadline?
  private var timer: Scheduled<Void>?
  /// When the timer fires; only valid while there is one.
  private var timerDeadline = NIODeadline.distantFuture

  init(on eventLoop: any EventLoop, strike: @escaping () -> Void) {
    self.eventLoop = eventLoop
    self.strike = strike
  }

  func set(_ deadline: NIODeadline) {
    self.deadline = deadline
    if timer != nil, timerDeadline <= deadline { return }
    timer?.cancel()
    schedule(deadline)
  }

  /// Removes the deadline. The timer is left to expire.
  func lift() { deadline = nil }

  /// Removes the deadline and releases the callback.
  func end() {
    deadline = nil
    strike = nil
  }

  private func schedule(_ deadline: NIODeadline) {
    timerDeadline = deadline
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(deadline: deadline) { self.look() }
  }

  private func look() {
    timer = nil
    guard let deadline else { return }
    if deadline > eventLoop.now { return schedule(deadline) }
    self.deadline = nil
    strike?()
  }
}
