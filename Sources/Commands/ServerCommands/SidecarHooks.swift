import CacheSidecar
import Glibc
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import Primitives
import SidecarCore
import SidecarServer
import Synchronization

/// The hooks of a running sidecar: the syslog socket, the webhook and the logs that are followed. They can change to another plan
/// while the sidecar runs.
final class SidecarHooks: Sendable {
  /// A followed log.
  private struct Tail: Hashable {
    var path: String
    /// The file with the position.
    var statePath: String
    var mapping: HookMapping
  }

  private struct State {
    /// How lines are read, by cache.
    var mappings: [String: HookMapping] = [:]
    var tails: [Tail: Task<Void, Never>] = [:]
  }

  let webhook: LogWebhook
  private let sidecar: any HookTarget
  private let syslog: SyslogHook?
  private let dataDirectory: String
  private let logger: Logger
  private let state = Mutex(State())

  /// Opens the syslog socket.
  init(
    _ settings: NodeSettings.Sidecar, _ plan: SidecarPlan, _ sidecar: any HookTarget, dataDirectory: String,
    webhook: LogWebhook, logger: Logger
  ) throws {
    self.sidecar = sidecar
    self.dataDirectory = dataDirectory
    self.logger = logger
    let mappings = plan.policies.map { plan.mapping($0.name) }
    self.webhook = webhook
    webhook.use(mappings)
    syslog = try settings.syslogPath.map { path in
      try SyslogHook(
        path: path, mappings: mappings, sidecar: sidecar, mode: mode_t(settings.access.socketMode), logger: logger)
    }
    syslog?.start()
    state.withLock { $0.mappings = Dictionary(uniqueKeysWithValues: mappings.map { ($0.cache, $0) }) }
    for (number, tail) in tails(of: plan).enumerated() {
      // Version 1 of this program numbers the files with the positions.
      let numbered = "\(dataDirectory)/tail-\(tail.mapping.cache)-\(number).state"
      if access(tail.statePath, F_OK) != 0 { rename(numbered, tail.statePath) }
      follow(tail)
    }
  }

  /// Changes to the plan. Call it after the sidecar has taken the plan's policies, before it drops the other caches, and not
  /// concurrently.
  func take(_ plan: SidecarPlan) async throws {
    let wanted = plan.policies.map { plan.mapping($0.name) }
    let former = state.withLock { $0.mappings }
    try syslog?.use(wanted, changed: wanted.filter { former[$0.cache] != $0 })
    webhook.use(wanted)
    let tails = tails(of: plan)
    let ended = state.withLock { state in
      state.mappings = Dictionary(uniqueKeysWithValues: wanted.map { ($0.cache, $0) })
      let ended = state.tails.filter { !tails.contains($0.key) }
      for tail in ended.keys { state.tails[tail] = nil }
      return ended
    }
    // The next reader of a log begins where this one has stopped.
    await end(ended)
    for tail in ended.keys { sidecar.ears.unlisten(tail.mapping.cache, source: tail.path) }
    for tail in tails where state.withLock({ $0.tails[tail] }) == nil { follow(tail) }
  }

  /// Lines that have been read are still processed.
  func stop() async {
    do { try await syslog?.stop() } catch { preconditionFailure("the syslog hook's thread was stopped twice") }
    await end(state.withLock { $0.tails })
  }

  private func end(_ tails: [Tail: Task<Void, Never>]) async {
    for task in tails.values { task.cancel() }
    for task in tails.values { await task.value }
  }

  /// Each log once, in the order of the configuration.
  private func tails(of plan: SidecarPlan) -> [Tail] {
    var known: Set<Tail> = []
    return plan.tails.map { tail in
      // The order of the logs may change, their paths identify them.
      let id = String(CRC32C.checksum(Array(tail.path.utf8)), radix: 16)
      return Tail(
        path: tail.path, statePath: "\(dataDirectory)/tail-\(tail.cache)-x\(id).state",
        mapping: plan.mapping(tail.cache))
    }.filter { known.insert($0).inserted }
  }

  private func follow(_ tail: Tail) {
    let hook = LogTailHook(
      path: tail.path, statePath: tail.statePath, mapping: tail.mapping, sidecar: sidecar, logger: logger)
    hook.begin()
    let task = Task { await hook.run() }
    state.withLock { $0.tails[tail] = task }
  }
}
