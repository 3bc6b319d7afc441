import CacheSidecar
import EtcdClient
import EtcdStore
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import Primitives
import SidecarCore

/// Runs a sidecar that keeps its entries in an external cluster, and replaces it with a new one when that cluster is restored.
/// Its callers must be on a thread that may block.
actor SidecarOnEtcd {
  private struct Run {
    let parts: SidecarHost.Running
    let store: ClusterStore
    let restoreGuard: RestoreGuard
    let status: SidecarStatus
  }

  private static let lookMilliseconds: Int64 = 1_000
  private static let busy = SettingsError("the sidecar is starting afresh after a restore of its store: reload again")

  private let settings: SidecarSettings
  private let backend: EtcdClientBackend
  private let reporter: ServiceReporter
  private let logger: Logger
  private var host: SidecarHost
  private var file: StoreMarksFile
  /// Nil during a start.
  private var run: Run?
  private var reloading: Task<Void, any Error>?

  init(_ process: ServiceProcess<SidecarSettings>, _ host: SidecarHost, _ client: EtcdClient) {
    settings = process.configuration.settings
    backend = EtcdClientBackend(client)
    reporter = process.reporter
    logger = process.log.logger
    self.host = host
    file = StoreMarksFile(dataDirectory: process.configuration.settings.dataDirectory, logger: process.log.logger)
  }

  /// Waits for the cluster.
  func start() async throws {
    let layout = host.layout
    try await start(after: file.load(for: layout).map { RestoreGuard(backend, layout: layout, marks: $0) })
  }

  private func start(after former: RestoreGuard?) async throws {
    host.restoredRevision = try await Self.restoredRevision(since: former, logger, reporter)
    if host.restoredRevision != nil {
      logger.warning("the store has gone back to an earlier state, so the sidecar treats it as restored from a backup")
    }
    let restoreGuard = RestoreGuard(backend, layout: host.layout)
    let store = ClusterStore(
      backend: restoreGuard, layout: host.layout,
      shortestWindowMilliseconds: host.plan.policies.map(\.shortestWindowMilliseconds).min() ?? 0, logger: logger)
    try await refuseEntriesOfOthers(in: store)
    let status = SidecarStatus(store, host.layout, reporter)
    let parts = try await host.start(
      on: store, name: settings.name, dataDirectory: settings.dataDirectory, certificates: CertificateFiles(settings),
      logger: logger, reporter: reporter)
    await identifyStore(by: restoreGuard)
    run = Run(parts: parts, store: store, restoreGuard: restoreGuard, status: status)
    logger.info("ready", metadata: ["sidecar": "\(settings.name)"])
    status.report(host.plan)
  }

  /// A store at its quota refuses a new ID, so each look tries again.
  private func identifyStore(by restoreGuard: RestoreGuard) async {
    let newID = Bytes(String(UInt64.random(in: 0 ... .max), radix: 16))
    do { try await restoreGuard.identifyStore(newID: newID) } catch {
      logger.debug("cannot read or write the store's ID", metadata: ["error": "\(error)"])
    }
  }

  /// A sidecar without caches may become the evictor, and would know neither the pins nor the limits of these entries.
  private func refuseEntriesOfOthers(in store: ClusterStore) async throws(SettingsError) {
    guard host.plan.policies.isEmpty else { return }
    do { guard try await store.hasEntries() else { return } } catch {
      return logger.debug("cannot check whether the store has entries", metadata: ["error": "\(error)"])
    }
    throw SettingsError(
      "other sidecars keep caches under \(settings.sidecar.prefix), and this one has none: give it the same caches")
  }

  private static func restoredRevision(since former: RestoreGuard?, _ logger: Logger, _ reporter: ServiceReporter)
    async throws -> Int64?
  {
    var revision: Int64?
    func wait(_ reason: String) async throws { try await SidecarHost.wait(reason, logger, reporter) }
    try await Sidecar.whenAvailable(wait) { () async throws(SidecarStoreError) in
      revision = try await former?.restoredRevision()
    }
    return revision
  }

  /// Runs until it is cancelled, or until a start fails.
  func followStore() async throws {
    while let present = run, !Task.isCancelled {
      do { try await present.restoreGuard.look() } catch {
        logger.debug("cannot check whether the store has been restored", metadata: ["error": "\(error)"])
      }
      if present.restoreGuard.isOver {
        logger.warning("the store has been restored, so the sidecar starts afresh")
        await stop()
        try await start(after: present.restoreGuard)
      } else {
        try await refuseEntriesOfOthers(in: present.store)
        await identifyStore(by: present.restoreGuard)
        file.store(present.restoreGuard.marks)
        await present.restoreGuard.endings.wait(atMostMilliseconds: Self.lookMilliseconds, on: .system)
      }
    }
  }

  /// Takes a configuration that was read again.
  func take(_ plan: SidecarPlan) async throws {
    guard let run else { throw Self.busy }
    let task = Task(executorPreference: BlockingThreads.shared) { try await self.apply(plan, to: run) }
    reloading = task
    do {
      try await withTaskCancellationHandler(operation: { try await task.value }, onCancel: { task.cancel() })
    } catch is CancellationError where !Task.isCancelled {
      throw Self.busy
    }
  }

  private func apply(_ plan: SidecarPlan, to run: Run) async throws {
    try await run.parts.take(plan, logger: logger)
    host.plan = plan
    run.status.report(plan)
  }

  func stop() async {
    guard let ended = run.take() else { return }
    reloading?.cancel()
    _ = await reloading?.result
    // This task does not inherit a cancellation, which would cut the parts' last writes short.
    await Task(executorPreference: BlockingThreads.shared) { await ended.parts.stop() }.value
    if !ended.restoreGuard.isOver { file.store(ended.restoreGuard.marks) }
  }
}
