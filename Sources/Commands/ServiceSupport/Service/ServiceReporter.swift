import ClusterNode
import FoundationEssentials
import Glibc
import InsightCore
import LeaseholdSettings
import LogStorage
import Logging
import Primitives
import Synchronization

/// Tells systemd how this service does, feeds systemd's watchdog, and mentions a long start in the log. It has a thread
/// of its own, because the start may block every other one.
package final class ServiceReporter: Sendable {
  private enum Order: Sendable {
    case look
    case reloading
    case reloaded(fault: String?)
    case stop
  }

  private struct Subject: Sendable {
    var activity: @Sendable () -> ServiceActivity
    var parts: [VitalPart] = []
    var refusedReload: String?
    var configDifference: @Sendable (_ hasRefused: Bool) -> Checkup.ConfigDifference? = { _ in nil }
  }

  private static let startLookMilliseconds: Int64 = 500
  private static let lookMilliseconds: Int64 = 5_000
  private static let idleMilliseconds: Int64 = 3_600_000

  private let socket: SystemdSocket?
  private let watchdogMilliseconds: Int64?
  private let logger: Logger
  private let subject = Mutex(Subject(activity: { .starting("starting") }))
  private let orders = Mailbox<Order>()
  private let thread = Mutex<DedicatedThread?>(nil)

  private init(_ environment: SystemdEnvironment, logger: Logger) {
    socket = environment.socketName.map { SystemdSocket(name: $0) }
    watchdogMilliseconds = environment.watchdogMilliseconds
    self.logger = logger
    thread.withLock { $0 = DedicatedThread(name: "service") { [self] in run() } }
  }

  /// Runs a service from its start to its end, and reports an error as its last status.
  package static func report(logger: Logger, _ body: (ServiceReporter) async throws -> Void) async throws {
    let environment = SystemdEnvironment(ProcessInfo.processInfo.environment, processID: getpid())
    let reporter = ServiceReporter(environment, logger: logger)
    do {
      try await body(reporter)
      reporter.stop()
    } catch {
      reporter.stop()
      reporter.send(.status("failed: \(error)"))
      throw error
    }
  }

  // MARK: Called by the service

  /// Sets what the service is doing until the next call. `activity` is called on the reporter's thread and must not
  /// block.
  package func follow(_ activity: @escaping @Sendable () -> ServiceActivity) {
    subject.withLock { $0.activity = activity }
    orders.post(.look)
  }

  package func note(_ activity: ServiceActivity) { follow { activity } }

  /// Reports a change of the activity at once.
  package func look() { orders.post(.look) }

  /// Sets the parts that must answer. Call it before the service is ready.
  package func watch(_ parts: [VitalPart]) { subject.withLock { $0.parts = parts } }

  func reloading() { orders.post(.reloading) }

  /// - Parameter fault: why nothing was changed; nil if the configuration is in use.
  func reloaded(fault: String? = nil) {
    subject.withLock { $0.refusedReload = fault }
    orders.post(.reloaded(fault: fault))
  }

  /// The fault of the last reload.
  package var refusedReload: String? { subject.withLock { $0.refusedReload } }

  func compareConfiguration(by difference: @escaping @Sendable (_ hasRefused: Bool) -> Checkup.ConfigDifference?) {
    subject.withLock { $0.configDifference = difference }
  }

  /// How the config file differs from the settings in force. It reads the file if that has changed.
  package var configDifference: Checkup.ConfigDifference? {
    let subject = subject.withLock { $0 }
    return subject.configDifference(subject.refusedReload != nil)
  }

  /// Reports that the service stops. Further calls have no effect.
  package func stop() {
    guard let thread = thread.withLock({ $0.take() }) else { return }
    orders.post(.stop)
    thread.join()
  }

  // MARK: The thread

  private func run() {
    var report = SystemdReport(at: .now)
    var pulse = watchdogMilliseconds.map { WatchdogPulse(milliseconds: $0, logger: logger) }
    while true {
      for order in orders.takeAll(until: nextLook(report, pulse?.nextLook), spare: []) {
        switch order {
        case .look: break
        case .reloading: report.reloading(at: .now).map(send)
        case .reloaded(let fault): report.reloaded(fault: fault)
        case .stop: return send(.stopping)
        }
      }
      let subject = subject.withLock { $0 }
      for output in report.look(at: subject.activity(), now: .now) {
        switch output {
        case .tell(let message): send(message)
        case .log(let text, let milliseconds):
          logger.info("still starting: \(text)", metadata: ["seconds": "\(milliseconds / 1_000)"])
        }
      }
      // Systemd's watchdog begins when the service is ready.
      if report.isReady, let next = pulse?.nextLook, next <= .now, pulse?.look(at: subject.parts) == true {
        send(.alive)
      }
    }
  }

  private func nextLook(_ report: SystemdReport, _ nextPulse: MonotonicTime?) -> MonotonicTime {
    let pause =
      !report.isReady ? Self.startLookMilliseconds : socket == nil ? Self.idleMilliseconds : Self.lookMilliseconds
    let next = MonotonicTime.now.advanced(byMilliseconds: pause)
    return report.isReady ? min(next, nextPulse ?? next) : next
  }

  private func send(_ message: SystemdMessage) {
    guard let reason = socket?.send(message) else { return }
    logger.warning("cannot report to systemd", metadata: ["reason": "\(reason)"])
  }
}
