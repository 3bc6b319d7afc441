import ClusterNode
import CommandSupport
import FoundationEssentials
import Glibc
import LeaseholdServiceSupport
import LeaseholdSettings
import Primitives

/// Tells systemd how a janitor does. The janitor has one thread, which calls `look` several times a second; so the
/// watchdog also hears whether that thread makes progress.
final class JanitorStatus {
  private static let lookMilliseconds: Int64 = 1_000

  private let socket: SystemdSocket
  private var report = SystemdReport(at: .now)
  private var watchdog: Watchdog?
  private var nextLook = MonotonicTime.now
  private var lastLine = "starting"
  private var isConnected = false
  private var isStopping = false
  private var hasComplained = false

  /// Nil if systemd does not listen.
  init?() {
    let environment = SystemdEnvironment(ProcessInfo.processInfo.environment, processID: getpid())
    guard let name = environment.socketName else { return nil }
    socket = SystemdSocket(name: name)
    watchdog = environment.watchdogMilliseconds.map { Watchdog(milliseconds: $0, at: .now) }
  }

  /// The janitor has subscribed at its sidecar.
  func connected() {
    isConnected = true
    nextLook = .now
  }

  /// - Parameter line: the last line that the janitor has printed.
  func note(_ line: String) { lastLine = line }

  func look() {
    let now = MonotonicTime.now
    if let next = watchdog?.nextLook, next <= now {
      _ = watchdog?.look(silent: [], waitsForDisk: false, at: now)
      send(.alive)
    }
    guard now >= nextLook, !isStopping else { return }
    nextLook = now.advanced(byMilliseconds: Self.lookMilliseconds)
    for output in report.look(at: isConnected ? .serving(lastLine) : .waiting(lastLine), now: now) {
      // The janitor itself prints why it waits.
      if case .tell(let message) = output { send(message) }
    }
  }

  func stop() {
    guard !isStopping else { return }
    isStopping = true
    send(.stopping)
  }

  func fail(_ error: any Error) { send(.status("failed: \(error)")) }

  private func send(_ message: SystemdMessage) {
    guard let reason = socket.send(message), !hasComplained else { return }
    hasComplained = true
    Console.complain("cannot report to systemd: \(reason)")
  }
}
