import CacheSidecar
import ClusterNode
import Glibc
import Logging
import NIOCore
import NIOPosix
import Primitives
import Settings
import SidecarCore
import Wire

/// Starts the sidecar on a store, which belongs to a node or an external cluster: entries, event stream, hooks and the
/// HTTP API.
struct SidecarHost {
  /// How long open requests may take to finish when the sidecar stops.
  private static let stopGrace = TimeAmount.seconds(2)
  /// The pause between two attempts to read from a store without a quorum.
  private static let retryDelay = Duration.milliseconds(500)

  private let settings: NodeSettings.Sidecar
  let plan: SidecarPlan
  private let access: SidecarAccess

  /// All parts that were started, to be stopped together.
  struct Running {
    fileprivate let sidecar: Sidecar
    fileprivate let hub: EventHub
    /// A separate server, so that its connections are not counted with etcd's.
    fileprivate let server: WireServer
    fileprivate var hooks: SidecarHooks?
    fileprivate let access: NodeSettings.Sidecar.Access
    fileprivate var tasks: [Task<Void, Never>]

    /// Changes policies, caches and hooks without closing a connection. Waits for the store while it has no quorum.
    func take(_ plan: SidecarPlan, logger: Logger) async throws {
      sidecar.links.use(try ShareConnection.links(plan.shares, access))
      try await SidecarHost.whenAvailable(logger) { () async throws(SidecarStoreError) in
        try await sidecar.take(plan.policies)
      }
      sidecar.actions.use(plan.contents)
      try await hooks?.take(plan)
    }

    func stop() async {
      await server.stop(grace: SidecarHost.stopGrace)
      for task in tasks { task.cancel() }
      await hooks?.stop()
      hub.stop()
      for task in tasks { await task.value }
    }
  }

  /// Checks the files that the settings name before anything is opened. Nil without caches.
  static func checked<Settings>(
    _ configuration: Configuration<Settings>, _ choices: NodeSettings.TLSChoices, logger: Logger
  ) throws -> SidecarHost? {
    guard let settings = configuration.settings.hosted, let plan = configuration.plan else { return nil }
    return SidecarHost(
      settings: settings, plan: plan, access: try SidecarAccess(settings.access, choices: choices, logger: logger))
  }

  var layout: StoreLayout { StoreLayout(prefix: Bytes(settings.prefix)) }

  /// See `Sidecar` for `candidate`. `name` is the node's name in the event stream's `hello`.
  func start(
    on store: any SidecarStore, candidate: String = Sidecar.anonymousCandidate(), name: String, dataDirectory: String,
    certificates: CertificateFiles, logger: Logger, reporter: ServiceReporter,
    openURLs: @escaping @Sendable () -> [String] = { [] }
  ) async throws -> Running {
    let sidecar = Sidecar(
      store: store, policies: plan.policies, layout: layout, cancelPrefix: Bytes(settings.cancelPrefix),
      candidate: candidate, hearer: Hearer(name: name, host: ElectCommand.hostName, isUnique: store is EmbeddedStore),
      logger: logger)
    sidecar.actions.use(plan.contents)
    await sidecar.remember(in: dataDirectory)
    try await Self.whenAvailable(logger, reporter) { () async throws(SidecarStoreError) in try await sidecar.open() }
    let hub = try await Self.whenAvailable(logger, reporter) { () async throws(SidecarStoreError) in
      try await loadHub(sidecar, store, node: name, logger: logger)
    }
    try await Self.whenAvailable(logger, reporter) { () async throws(SidecarStoreError) in
      try await sidecar.takeBackEvictions()
    }
    sidecar.setDirectory { [weak hub] in hub?.directory }
    sidecar.follow(by: hub)
    sidecar.links.use(try ShareConnection.links(plan.shares, settings.access))
    hub.start()
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: logger)
    let access = access
    let beats = beats(on: store, name: name, logger)
    var running = Running(
      sidecar: sidecar, hub: hub, server: server, hooks: nil, access: settings.access,
      tasks: [Task { await access.follow() }, Task { await beats.run() }])
    do {
      running.hooks = try SidecarHooks(settings, plan, sidecar, dataDirectory: dataDirectory, logger: logger)
      // Its background work gives way to callers.
      running.tasks.append(Task(priority: .utility) { await sidecar.run() })
      try await EventSocket.listen(
        hub, on: server, path: settings.eventsPath, mode: settings.access.socketMode, limits: SidecarAccess.limits)
      var checkup = CheckupAPI(sidecar, hub, eventsPath: settings.eventsPath) { await certificates.read() }
      checkup.openURLs = openURLs
      try await listenAPI(sidecar, hub, beats, checkup, on: server, logger)
    } catch {
      await running.stop()
      throw error
    }
    return running
  }

  /// Repeats a read while the store has no quorum, because a member may start before the others. Ends when the task is
  /// cancelled.
  private static func whenAvailable<Value: Sendable>(
    _ logger: Logger, _ reporter: ServiceReporter? = nil, _ read: () async throws(SidecarStoreError) -> Value
  ) async throws -> Value {
    reporter?.note(.starting("reading the caches"))
    while true {
      do {
        return try await read()
      } catch {
        guard case .unavailable(let why) = error else { throw error }
        logger.warning("the sidecar waits for the cluster", metadata: ["reason": "\(why)"])
        reporter?.note(.waiting("the sidecar waits for the cluster: \(why)"))
      }
      try await Task.sleep(for: Self.retryDelay)
    }
  }

  private func loadHub(
    _ sidecar: Sidecar, _ store: any SidecarStore, node: String, logger: Logger
  ) async throws(SidecarStoreError) -> EventHub {
    var options = EventHub.Options()
    options.node = node
    options.isSweeper = { sidecar.metrics.snapshot.isEvictor }
    options.policyNames = Dictionary(uniqueKeysWithValues: plan.policies.map { ($0.name, Set($0.subscribers)) })
    return try await EventHub.load(
      store: store, layout: layout, journal: sidecar.journal, outcomes: sidecar.outcomes, trimming: sidecar.journal,
      options: options, logger: logger)
  }

  /// The heartbeat that shows this process as a node in `/v1/cluster`.
  private func beats(on store: any SidecarStore, name: String, _ logger: Logger) -> NodeBeats {
    let address =
      switch settings.api {
      case .tcp(let host, let port)?: "\(host):\(port)"
      case .unix(let path)?: "unix:\(path)"
      case nil: ""
      }
    return NodeBeats(
      store: store, layout: layout, name: name, address: address,
      metadata: ["process": ElectCommand.ownName, "version": Version.own],
      intervalMilliseconds: settings.beatIntervalMilliseconds, logger: logger)
  }

  // MARK: API

  private func listenAPI(
    _ sidecar: Sidecar, _ hub: EventHub, _ beats: NodeBeats, _ checkup: CheckupAPI, on server: WireServer,
    _ logger: Logger
  ) async throws {
    guard let api = settings.api else { return }
    var router = HTTPRouter()
    sidecar.addRoutes(to: &router, hub: hub, checkup: checkup)
    EventHTTP.register(hub, on: &router)
    ClusterAPI(beats).addRoutes(to: &router)
    checkup.addRoutes(to: &router)
    let limits = SidecarAccess.limits
    switch api {
    case .tcp(let host, let port):
      let services = WireServices(
        http: StatusPage.added(to: access.gate.guarding(router)), limits: limits, access: access.pages(on: host))
      try await server.listen(host: host, port: port, services: services, tls: access.tls)
    case .unix(let path):
      try await server.listenUnix(
        path: path, mode: settings.access.socketMode,
        services: WireServices(http: StatusPage.added(to: router), limits: limits))
    }
    logger.info("sidecar listening", metadata: ["api": "\(api)", "events": "\(settings.eventsPath)"])
  }
}
