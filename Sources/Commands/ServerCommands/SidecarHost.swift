import CacheSidecar
import CommandSupport
import Glibc
import HostSupport
import InsightCore
import LeaseholdCallbacks
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOCore
import NIOPosix
import Primitives
import SidecarCore
import SidecarServer
import Wire

/// Starts the sidecar on a store, which belongs to a node or an external cluster: entries, event stream, hooks and the
/// HTTP API.
struct SidecarHost {
  /// How long open requests may take to finish when the sidecar stops.
  static let stopGrace = TimeAmount.seconds(2)
  /// The pause between two attempts to read from a store without a quorum.
  private static let retryDelay = Duration.milliseconds(500)
  private static let ownerSocketMode: UInt16 = 0o600

  private let settings: NodeSettings.Sidecar
  var plan: SidecarPlan
  let access: SidecarAccess
  /// Set by `leasehold watch`.
  var watch: (any NodeWatch)?
  /// Set by a node.
  var metricsRelay: SidecarMetricsRelay?
  var witnesses: WitnessRound?
  var questions: SidecarQuestions?
  var attachments: AttachmentService?
  var restoredRevision: Int64?
  var hasNewStore = false
  var isAPIWiderThanClientPort = false
  var hasStoreInMemory = false
  var dataFolders: [String] = []
  /// How others reach an API that listens on all addresses.
  var publicHost = machineName()
  var clock = SidecarClock.system

  /// All parts that were started, to be stopped together.
  struct Running {
    fileprivate let sidecar: Sidecar
    fileprivate let links: ShareLinks
    fileprivate let attachments: AttachmentService?
    fileprivate let watch: (any NodeWatch)?
    /// A separate server, so that its connections are not counted with etcd's.
    fileprivate let server: WireServer
    fileprivate var hooks: SidecarHooks?
    fileprivate let folders: any CacheJanitors
    fileprivate let access: NodeSettings.Sidecar.Access
    fileprivate var tasks: [Task<Void, Never>]
    /// Nil unless this is a member's sidecar.
    fileprivate var checkup: CheckupAPI?
    fileprivate var callbacks: HostedCallbacks?
    fileprivate var identity: JanitorIdentity?

    /// Logs where the config files of the other members differ. It does not wait for them.
    fileprivate func compareSettings(_ logger: Logger) {
      guard let checkup else { return }
      Task {
        for finding in await checkup.disagreements() {
          logger.warning("\(finding.text): \(finding.remedy ?? "")", metadata: ["cache": "\(finding.cache ?? "")"])
        }
      }
    }

    /// Changes policies, caches and hooks without closing a connection. Waits for the store while it has no quorum.
    func take(_ plan: SidecarPlan, logger: Logger) async throws {
      links.use(try ShareConnection.links(plan.shares, access))
      try await Sidecar.whenAvailable({ try await SidecarHost.wait($0, logger) }) {
        () async throws(SidecarStoreError) in
        try await sidecar.take(plan.policies)
      }
      for (name, cache) in sidecar.caches {
        for finding in Finding.overrides(hiding: cache.hiddenSettings, in: name) {
          logger.warning("\(finding.text): \(finding.remedy ?? "")", metadata: ["cache": "\(name)"])
        }
      }
      try await identity?.nameJanitors(of: plan, in: sidecar, logger: logger)
      sidecar.actions.use(plan.contents)
      try await hooks?.take(plan)
      await identity?.subscribeJanitors(of: plan, in: sidecar, logger: logger)
      await folders.take(plan)
      await callbacks?.take(plan.callbacks)
      sidecar.dropCaches(except: Set(plan.policies.map(\.name)))
      compareSettings(logger)
    }

    func stop() async {
      attachments?.stop()
      await callbacks?.stop()
      await folders.stop()
      await watch?.end(sidecar)
      await server.stop(grace: SidecarHost.stopGrace)
      for task in tasks { task.cancel() }
      await hooks?.stop()
      for task in tasks { await task.value }
      await sidecar.finish()
    }
  }

  /// Checks the files that the settings name before anything is opened. Nil without caches.
  static func checked<Settings>(
    _ configuration: Configuration<Settings>, _ choices: NodeSettings.TLSChoices, logger: Logger
  ) throws -> SidecarHost? {
    guard let settings = configuration.settings.hosted, let plan = configuration.plan else { return nil }
    let members: MemberFiles? = (configuration.settings as? NodeSettings).flatMap(MemberFiles.init(of:))
    let access: SidecarAccess = try SidecarAccess(settings.access, choices: choices, members: members, logger: logger)
    return SidecarHost(settings: settings, plan: plan, access: access)
  }

  var layout: StoreLayout { StoreLayout(prefix: Bytes(settings.prefix)) }

  /// See `Sidecar.Setup` for `candidate`. `local` is the store again if it runs in this process.
  func start(
    on store: any SidecarStore, local: (any LocalStore)? = nil, candidate: String? = nil, name: String,
    dataDirectory: String, certificates: CertificateFiles, logger: Logger, reporter: ServiceReporter,
    openURLs: @escaping @Sendable () -> [String] = { [] }
  ) async throws -> Running {
    var setup = Sidecar.Setup(policies: plan.policies)
    setup.contents = plan.contents
    setup.cancelPrefix = Bytes(settings.cancelPrefix)
    setup.candidate = candidate
    setup.nodeName = name
    setup.restoredRevision = restoredRevision
    setup.hearer = Hearer(name: name, host: machineName(), isUnique: local != nil)
    (setup.dataFolder, setup.clock) = (dataDirectory, clock)
    watch?.complete(&setup)
    reporter.note(.starting("reading the caches"))
    let sidecar = try await whileAnswering(name: name, certificates, logger) {
      try await Sidecar.open(setup, on: store, logger: logger) { try await Self.wait($0, logger, reporter) }
    }
    let machine = local == nil ? SidecarSettings.uniqueName(name, dataDirectory: dataDirectory) : name
    let own: JanitorIdentity =
      if let local { .member(name: name, store: local) } else { .machine(name: machine, dataDirectory: dataDirectory) }
    // A watch shares its store with no other machine.
    let identity: JanitorIdentity? = watch == nil ? own : nil
    try await identity?.nameJanitors(of: plan, in: sidecar, logger: logger)
    try await watch?.begin(sidecar)
    for (name, cache) in sidecar.caches { logger.info("\(cache.rules.summary)", metadata: ["cache": "\(name)"]) }
    let links = ShareLinks(try ShareConnection.links(plan.shares, settings.access))
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: logger)
    let access = access
    let folders = InstalledTools.present.janitors(
      for: plan, sidecar, eventsPath: settings.eventsPath, dataDirectory: dataDirectory, watch: watch,
      hasEarlierData: !hasNewStore, logger: logger)
    let beats = beats(of: sidecar, name: name, certificates, logger)
    // Evictions and their delivery give way to callers, who wait for an answer.
    let hub = Task(priority: .utility) { await sidecar.hub.run() }
    var running = Running(
      sidecar: sidecar, links: links, attachments: attachments, watch: watch, server: server, hooks: nil,
      folders: folders, access: settings.access,
      tasks: [hub, Task { await access.follow() }, Task { await beats.run() }])
    running.identity = identity
    do {
      let hooks = try SidecarHooks(
        settings, plan, sidecar, dataDirectory: dataDirectory, webhook: LogWebhook(sidecar), logger: logger)
      running.hooks = hooks
      running.tasks.append(Task(priority: .utility) { await sidecar.run() })
      try await EventSocket.listen(
        sidecar.hub, on: server, path: settings.eventsPath, mode: settings.access.socketMode,
        limits: SidecarAccess.limits, folders: FolderAPI(sidecar))
      var checkup = CheckupAPI(sidecar, eventsPath: settings.eventsPath) { await certificates.read() }
      checkup.openURLs = openURLs
      checkup.isAPIWiderThanClientPort = isAPIWiderThanClientPort
      checkup.dataDisks = { [dataFolders] in dataFolders.compactMap(Checkup.DataDisk.init(measuring:)) }
      if hasStoreInMemory { checkup.memoryLimitBytes = { MemoryLimit.bytes } }
      checkup.oldReleases = { beats.oldReleases }
      checkup.nameOfOwner = { beats.name(ofOwner: $0) }
      sidecar.context.isSidecarRunning.withLock { $0 = { beats.name(ofOwner: $0) != nil } }
      checkup.revocationFiles = { await certificates.readRevocations() }
      if let attachments { checkup.attachments = attachments.attachments }
      checkup.refusedClients = { [atClientPort = attachments?.member.refusedClients] in
        Set(access.visitors.refusedClients + (atClientPort?() ?? [])).sorted { $0.name < $1.name }
      }
      if let questions {
        checkup.name = name
        checkup.otherMembers = questions.otherMembers
        sidecar.context.hitsElsewhere.withLock { $0 = questions.otherMembers.coalescedHits }
      }
      checkup.cluster = { [witnesses] in (await witnesses?.survey() ?? [], beats.certificatesOfOthers) }
      checkup.shortQueue = shortQueue
      checkup.isInImage = ContainerImage.isPresent
      checkup.refusedReload = { reporter.refusedReload }
      checkup.configDifference = { reporter.configDifference }
      let router = SidecarAPI.router(
        sidecar, checkup: checkup, beats: beats, links: links, webhook: hooks.webhook, local: local)
      let site: CallbackSite = CallbackSite(
        DirectLink(sidecar, shares: links), on: MultiThreadedEventLoopGroup.singleton.any(),
        dataDirectory: dataDirectory)
      let callbacks = HostedCallbacks(site, machine: machine, logger: logger)
      running.callbacks = callbacks
      try await listen(callbacks.completingNames(in: router), on: server, logger)
      metricsRelay?.serve { [checkup] in await SidecarAPI.metricsText(sidecar, checkup) }
      attachments?.serve(sidecar, router)
      if let questions {
        questions.answer(by: checkup)
        running.checkup = checkup
        running.compareSettings(logger)
      }
      await identity?.subscribeJanitors(of: plan, in: sidecar, logger: logger)
      await folders.take(plan)
      await callbacks.take(plan.callbacks)
    } catch {
      await running.stop()
      throw error
    }
    return running
  }

  /// See `Checkup.shortQueue`.
  var shortQueue: Int? {
    guard settings.syslogPath != nil, let length = SyslogHook.queueLength(upTo: Checkup.enoughDatagrams) else {
      return nil
    }
    return length < Checkup.enoughDatagrams ? length : nil
  }

  /// Pauses while the store has no quorum, because a member may start before the others.
  static func wait(_ why: String, _ logger: Logger, _ reporter: ServiceReporter? = nil) async throws {
    logger.warning("the sidecar waits for the cluster", metadata: ["reason": "\(why)"])
    reporter?.note(.waiting("the sidecar waits for the cluster: \(why)"))
    try await Task.sleep(for: Self.retryDelay)
  }

  /// The heartbeat that shows this process as a node in `/v1/cluster`.
  private func beats(of sidecar: Sidecar, name: String, _ certificates: CertificateFiles, _ logger: Logger)
    -> NodeBeats
  {
    let address =
      switch settings.api {
      case .tcp(let host, let port): "\(["0.0.0.0", "::"].contains(host) ? publicHost : host):\(port)"
      case .unix(let path): "unix:\(path)"
      }
    return NodeBeats(
      store: sidecar.context.store, layout: layout, name: name, address: address,
      metadata: [
        NodeBeats.processName: processName(), NodeBeats.versionName: Version.own, "prefix": settings.prefix,
        NodeBeats.ownerName: String(sidecar.hub.owner, radix: 16),
      ],
      intervalMilliseconds: settings.beatIntervalMilliseconds, clock: clock, logger: logger,
      certificates: { await certificates.read() })
  }

  // MARK: API

  /// The API's socket beside its port. Unless the settings name one, a port with TLS gets one for root and the service's
  /// user, who can read its key anyway.
  private var secondSocket: (path: String, mode: UInt16)? {
    if let path = settings.secondAPIPath { return (path, settings.access.socketMode) }
    let events = "/events.sock"
    guard case .tcp = settings.api, access.tls != nil, settings.eventsPath.hasSuffix(events) else { return nil }
    return (settings.eventsPath.dropLast(events.count) + "/api.sock", Self.ownerSocketMode)
  }

  /// Returns the socket's path. The port serves the API in any case, so a failure is only logged.
  @discardableResult
  private func listenBesidePort(_ router: HTTPRouter, on server: WireServer, _ logger: Logger) async -> String? {
    guard let (path, mode) = secondSocket else { return nil }
    let services = WireServices(http: StatusPage.added(to: router), limits: SidecarAccess.limits)
    do { try await server.listenUnix(path: path, mode: mode, services: services) } catch {
      logger.warning("the API has no socket beside its port", metadata: ["reason": "\(error)"])
      return nil
    }
    return path
  }

  /// Lets `doctor` examine a member whose sidecar waits for a quorum, which expired certificates may prevent.
  private func whileAnswering(
    name: String, _ certificates: CertificateFiles, _ logger: Logger, _ open: () async throws -> Sidecar
  ) async throws -> Sidecar {
    guard let witnesses, secondSocket != nil else { return try await open() }
    let waiting = WaitingAPI(name: name, eventsPath: settings.eventsPath) { checkup in
      checkup.isInImage = ContainerImage.isPresent
      checkup.members = await witnesses.survey()
      checkup.certificates = await certificates.read()
      checkup.revocationFiles = await certificates.readRevocations()
    }
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: logger)
    await listenBesidePort(waiting.router, on: server, logger)
    let result: Result<Sidecar, any Error>
    do { result = .success(try await open()) } catch { result = .failure(error) }
    await server.stop(grace: Self.stopGrace)
    return try result.get()
  }

  func listen(_ router: HTTPRouter, on server: WireServer, _ logger: Logger) async throws {
    let api = settings.api
    let limits = SidecarAccess.limits
    var router = ConnectionReserve(of: server, limits).guarding(PlainBodies.guarding(router))
    router.adviceForUnknownPaths = SidecarAPI.adviceForUnknownPaths
    var addresses: Logger.Metadata = ["api": "\(api)", "events": "\(settings.eventsPath)"]
    switch api {
    case .tcp(let host, let port):
      var services = WireServices(
        http: StatusPage.added(to: access.gate.guarding(RoleGate.guarding(router))), limits: limits,
        access: access.pages(on: host))
      services.answerWithoutTLS =
        "this port has TLS, but the request was plain HTTP: use https:// with the certificates (--cacert, --cert and --key)"
      try await server.listen(host: host, port: port, services: services, tls: access.tls)
      if access.tls != nil { addresses["api"] = "https://\(api)" }
      if let path = await listenBesidePort(router, on: server, logger) { addresses["api-socket"] = "\(path)" }
      if settings.secondAPIPath == nil, let path = secondSocket?.path {
        logger.info(
          "only root and this user may use \(path); to give it socket-mode, set the API to \(api),unix:\(path)")
      }
    case .unix(let path):
      do {
        try await server.listenUnix(
          path: path, mode: settings.access.socketMode,
          services: WireServices(http: StatusPage.added(to: router), limits: limits))
      } catch  where !settings.isAPIGiven {
        // A set-up that has not asked for an API must start without one.
        return logger.warning("the sidecar has no API: give --sidecar-api", metadata: ["reason": "\(error)"])
      }
    }
    logger.info("sidecar listening", metadata: addresses)
  }
}

extension Checkup.DataDisk {
  /// Nil if the system does not tell. A node whose folder cannot be reached fails at its next write.
  fileprivate init?(measuring folder: String) {
    var space = statvfs()
    guard statvfs(folder, &space) == 0 else { return nil }
    self.init(folder: folder, freeBytes: space.freeBytes, totalBytes: space.totalBytes)
  }
}
