import CacheSidecar
import ClusterNode
import CommandSupport
import EmbeddedStore
import HostSupport
import InsightCore
import LeaseholdGateway
import LeaseholdServiceSupport
import LeaseholdSettings
import LogStorage
import Logging
import NIOCore
import NIOPosix
import PKI
import PeerTransport
import Primitives
import SidecarServer
import Wire

/// A running member: the node, etcd's API on its client ports, and the sidecar if caches are configured. Starts the
/// parts in the order of their dependencies and stops them in reverse.
package struct NodeProgram {
  /// How long open requests may take to finish when the process stops.
  private static let stopGrace = TimeAmount.seconds(2)
  /// How long a new member without a quorum waits for the cluster to list it. Afterwards it serves what it can. The
  /// default is etcd's.
  private static let listingPatience = Duration.seconds(5)
  /// How long the host of a peer URL may be unknown at the first start.
  private static let namePatience = Duration.seconds(30)
  /// How long a member without data asks whether it replaces a lost one.
  private static let successionPatience = Duration.seconds(3)
  private static let maxRestoreNoteBytes = 64
  private static let namePause = Duration.seconds(1)

  package let process: ServiceProcess<NodeSettings>
  /// Set by `leasehold watch`, which runs a node for each folder and handles the signals itself.
  package var watch: (any NodeWatch)?
  let metricsRelay = SidecarMetricsRelay()
  let visitors = ClientPortVisitors()

  package init(process: ServiceProcess<NodeSettings>, watch: (any NodeWatch)? = nil) {
    self.process = process
    self.watch = watch
  }

  private var settings: NodeSettings { process.configuration.settings }
  private var logger: Logger { process.log.logger }

  /// One event loop for each processor except one, which is left to the raft thread and the threads that write to the
  /// disk. With one more, the same requests would arrive in smaller batches and cause more thread switches: on two
  /// processors a put then costs a sixth more.
  private static let chooseEventLoops: Void = {
    NIOSingletons.groupLoopCountSuggestion = max(1, System.coreCount - 1)
  }()
  /// A workstation has less memory to spare than a server, so `watch` stores changes in smaller commits.
  private static let watchCommitBytes = 16 << 20

  package func run() async throws {
    // This must happen before an event loop is used.
    Self.chooseEventLoops
    let tls = try ClientTLS.load(settings, visitors: visitors, logger: logger)
    let auth = try Credentials.load(settings)
    let isNew = !DataDirectory.isEstablished(at: settings.dataDirectory)
    if isNew { try await checkFirstStart() }
    var host = try SidecarHost.checked(process.configuration, settings.tls, logger: logger)
    host?.hasNewStore = isNew
    try checkPorts()
    let reserve = host == nil ? nil : StartReserve(dataDirectory: settings.dataDirectory)
    reserve?.freeIfNeeded()
    let group = MultiThreadedEventLoopGroup.singleton
    let access = try PeerAccess(settings, group: group, logger: logger)
    let reloads = watch == nil ? await ReloadRequests.listen() : nil
    var peers: PeerTransport?
    let node = try await openNode(access) { identity, receiver in
      let transport = access.transport(identity, receiver)
      peers = transport
      return TransportLink(transport)
    }
    logger.info("Leasehold \(Version.own) is starting")
    if host == nil {
      logger.info("this node has no sidecar, and serves only etcd's API: give --cache or --sidecar-api")
    }
    let reserving = reserve?.keep()
    let termination = if let watch { watch.termination } else { await Termination.listen() }
    node.milestones.end.whenReached { termination.request() }
    let witnesses = WitnessRound(node, access, peers)
    let questions = SidecarQuestions(node, access, on: peers)
    let server = WireServer(group: group, logger: logger)
    let files = TLSReload((tls.map { [$0] } ?? []) + (access.trust?.materials ?? []), logger: logger)
    let followingFiles = Task { await files.run() }
    defer { followingFiles.cancel() }
    let status = MemberStatus(node, process.reporter)
    let start = { [peers] in
      if let peers { try await access.listen(peers) }
      if settings.cluster.listenPeerURLs.isEmpty, node.members.count > 1 {
        logger.error(
          "the cluster has other members, but --listen-peer-urls is not given: they cannot reach this member")
      }
      async let admission: Void = witnesses.run()
      await node.milestones.listing.reached(within: Self.listingPatience)
      try Task.checkCancellation()
      let attachments = try await serveClients(node, peers, on: server, tls: tls?.settings, auth)
      var host = host
      host?.attachments = attachments
      host?.questions = questions
      if !node.takesPart { process.reporter.note(.waiting("waits for other members to confirm its data")) }
      await admission
      try Task.checkCancellation()
      let sidecar = try await startSidecar(host, node, witnesses, on: group.any())
      status.report(host?.plan)
      let reloading = reloads.map { [reload(node, sidecar, status, on: $0)] } ?? []
      return (sidecar: sidecar, tasks: reloading + [announceReadiness(of: node)])
    }
    let result = await termination.signalled(starting: start, logger, process.reporter)
    let started = try? result.get()
    for task in started?.tasks ?? [] {
      task.cancel()
      await task.value
    }
    await stop(node, server, started?.sidecar, peers)
    questions.stopAnswering()
    reserving?.cancel()
    await reserving?.value
    if let loss = node.milestones.loss { throw await witnesses.announce(loss) }
    if case .failure(let error) = result, !(error is CancellationError) { throw error }
  }

  /// Compares this member's URLs with `--initial-cluster`. In a new pod its name may not be in DNS yet, so a name
  /// without addresses is looked up again for some time.
  private func checkFirstStart() async throws {
    let end = ContinuousClock.now + Self.namePatience
    while true {
      var unknownHost: String?
      do {
        return try settings.checkFirstStart { host in
          let addresses = HostAddresses.of(host)
          if addresses.isEmpty { unknownHost = host }
          return addresses
        }
      } catch {
        guard let unknownHost, .now < end else { throw error }
        logger.warning("the host of a peer URL has no address yet", metadata: ["host": "\(unknownHost)"])
        try await Task.sleep(for: Self.namePause)
      }
    }
  }

  /// Opens the data, which may take long, and starts the raft thread.
  private func openNode(_ access: PeerAccess, connect: PeerConnector) async throws -> Node {
    var configuration = Self.configuration(of: settings)
    if watch != nil { (configuration.commitAfterLogBytes, configuration.savesSpace) = (Self.watchCommitBytes, true) }
    if configuration.joinsExisting, !DataDirectory.isEstablished(at: settings.dataDirectory) {
      process.reporter.note(.starting("asking the cluster's members for this member's identity"))
      configuration.joiningAs = try await access.joiningIdentity()
    } else if !DataDirectory.isEstablished(at: settings.dataDirectory) {
      configuration.joiningAs = await within(Self.successionPatience) { await access.successorIdentity() } ?? nil
    }
    let progress = OpeningProgress { [logger] count in
      guard let need = MemoryNeed(entries: count, limitBytes: MemoryLimit.bytes) else { return }
      logger.warning("\(need.text); \(need.remedy(isInImage: ContainerImage.isPresent))")
    }
    configuration.progress = progress
    process.reporter.follow { .starting(progress.snapshot.text) }
    let node = try Node(configuration: configuration, logger: logger, connect: connect)
    let threads = [
      VitalPart(name: "raft thread") { answer in node.inquire { _ in answer() } },
      VitalPart(name: "log thread") { node.inquireOfLog($0) },
    ]
    process.reporter.watch(VitalPart.common(.singleton) + threads)
    return node
  }

  /// Starts the sidecar while the member already serves etcd's clients. The sidecar needs a quorum, which may take some
  /// time.
  private func startSidecar(
    _ host: SidecarHost?, _ node: Node, _ witnesses: WitnessRound, on eventLoop: any EventLoop
  ) async throws -> SidecarHost.Running? {
    guard var host else { return nil }
    (host.watch, host.metricsRelay, host.witnesses) = (watch, metricsRelay, witnesses)
    host.restoredRevision = settings.cluster.isForcedNew ? .max : try restoredRevision()
    if case .tcp(let name, _)? = settings.advertiseClientURLs.first?.address, name != "localhost" {
      host.publicHost = name.contains(":") ? "[\(name)]" : name
    }
    let gate = IdleGate { [weak node] in node?.members.count == 1 }
    node.published.onChange(gate.wake)
    host.clock.gate = gate
    host.watch?.node = node
    host.hasStoreInMemory = true
    host.isAPIWiderThanClientPort = settings.isAPIWiderThanClientPort
    // The folder of a watch is on a workstation's disk, which its janitor measures.
    if watch == nil { host.dataFolders = [settings.dataDirectory, settings.walDirectory].compactMap(\.self) }
    let store = NodeStore(node: node, layout: host.layout, eventLoop: eventLoop, clock: host.clock)
    // Only one process can use a member's data, so after a restart it is the same candidate.
    return try await host.start(
      on: store, local: store, candidate: "member-\(node.identity.memberID)",
      name: settings.name, dataDirectory: settings.dataDirectory, certificates: CertificateFiles(settings),
      logger: logger, reporter: process.reporter,
      openURLs: { [urls = settings.clientURLsWithoutCertificates] in node.auth.isEnabled ? [] : urls })
  }

  private func restoredRevision() throws -> Int64? {
    let path = DataDirectory.restoreNotePath(in: settings.dataDirectory)
    guard realPath(path) != nil else { return nil }
    guard let revision = Int64(try WholeFile.text(path, maxBytes: Self.maxRestoreNoteBytes).trimmed) else {
      throw SettingsError(
        "file \(path), which records the revision of a restore, is damaged: restore the snapshot again")
    }
    return revision
  }

  /// Logs the end of the start when the member has a leader and has caught up.
  private func announceReadiness(of node: Node) -> Task<Void, Never> {
    Task { [logger, name = settings.name] in
      // It fails only if the process stops first.
      guard (try? await node.catchUp(on: MultiThreadedEventLoopGroup.singleton.any())) != nil else { return }
      logger.info("ready to serve client requests", metadata: ["member": "\(name)"])
    }
  }

  /// Changes what can change in a running member. See `SettingsChange.changeable`.
  private func reload(
    _ node: Node, _ sidecar: SidecarHost.Running?, _ status: MemberStatus, on requests: ReloadRequests
  ) -> Task<Void, Never> {
    process.reload(on: requests) { [logger] configuration in
      node.adjust(to: Self.configuration(of: configuration.settings))
      guard let sidecar else { return }
      let plan: SidecarPlan = configuration.plan ?? SidecarPlan()
      try await sidecar.take(plan, logger: logger)
      status.report(plan)
    }
  }

  /// Checks the ports before the state is read. That may take long, and a port in use would be noticed only afterwards.
  private func checkPorts() throws {
    let givenURLs: [ListenURL] = settings.hasDefaultClientSocket ? [] : settings.listenClientURLs
    let clients = givenURLs + settings.listenClientHTTPURLs
    for url in settings.cluster.listenPeerURLs + clients + settings.listenMetricsURLs {
      switch url.address {
      case .tcp(let host, let port): try WireServer.checkFree(host: host, port: port)
      case .unix(let path): try WireServer.checkFree(path: path)
      }
    }
  }

  private func stop(_ node: Node, _ server: WireServer, _ sidecar: SidecarHost.Running?, _ peers: PeerTransport?) async
  {
    await node.handOver()
    async let clients: Void = server.stop(grace: Self.stopGrace)
    await sidecar?.stop()
    await clients
    await node.stop()
    await peers?.close()
  }

  private static func configuration(of settings: NodeSettings) -> NodeConfiguration {
    var configuration = NodeConfiguration(
      name: settings.name, dataDirectory: settings.dataDirectory, clusterToken: settings.cluster.initial.token,
      peerURLs: settings.advertisePeerURLs.map(\.description),
      clientURLs: settings.advertiseClientURLs.map(\.description))
    configuration.walDirectory = settings.walDirectory
    configuration.initialCluster = settings.cluster.initial
    configuration.joinsExisting = settings.cluster.state == .existing
    configuration.checksReconfiguration = settings.cluster.strictReconfigurationCheck
    configuration.promotesLearners = settings.cluster.promotesLearners
    configuration.forcesNewCluster = settings.cluster.isForcedNew
    configuration.keptEntries = settings.cluster.keptEntries
    configuration.heartbeatIntervalMilliseconds = settings.heartbeatIntervalMilliseconds
    configuration.electionTimeoutMilliseconds = settings.electionTimeoutMilliseconds
    configuration.unsafeNoFsync = settings.unsafeNoFsync
    configuration.preVote = settings.preVote
    configuration.autoCompaction = settings.autoCompaction
    configuration.authTokenTTLSeconds = settings.auth.tokenTTLSeconds
    configuration.quotaBackendBytes = settings.quotaBackendBytes
    configuration.keepsDiskReserve = settings.hosted != nil
    configuration.disarmsAlarmsByHand = settings.disarmsAlarmsByHand
    return configuration
  }

  private func etcdSettings(_ node: Node, _ auth: AuthSettings) -> EtcdSettings {
    var etcd = EtcdSettings()
    etcd.maxRequestBytes = settings.maxRequestBytes
    etcd.maxTxnOperations = settings.maxTransactionOperations
    etcd.minLeaseTTLSeconds = node.configuration.minLeaseTTLSeconds
    etcd.electionTimeoutMilliseconds = node.configuration.electionTimeoutMilliseconds
    etcd.watchProgressInterval = .milliseconds(settings.watchProgressIntervalMilliseconds)
    etcd.serverVersion = Version.etcdServer
    etcd.auth = auth
    etcd.auth.audit = AuthAudit { [logger] refusal in
      var metadata: Logger.Metadata = [
        "method": "\(refusal.method)", "user": "\(refusal.user ?? "")", "reason": "\(refusal.reason)",
      ]
      if refusal.untold > 0 { metadata["untold"] = "\(refusal.untold)" }
      logger.warning("request refused", metadata: metadata)
    }
    return etcd
  }

  /// Returns the service for attached sidecars; nil without caches.
  private func serveClients(
    _ node: Node, _ peers: PeerTransport?, on server: WireServer, tls: TLSSettings?, _ auth: AuthSettings
  ) async throws -> AttachmentService? {
    let etcd = etcdSettings(node, auth)
    let metrics = EtcdMetrics()
    node.observe(with: metrics)
    peers?.observe(in: metrics.registry, memberID: node.identity.memberID)
    await CertificateFiles(settings).observe(in: metrics.registry)
    var grpc = GRPCRegistry()
    EtcdServices.register(into: &grpc, node: node, settings: etcd, metrics: metrics)
    let attachments = settings.hosted.map { sidecar in
      let access = PrefixAccess(Bytes(sidecar.prefix), node: node, settings: etcd, metrics: metrics)
      return AttachmentService(
        prefix: Bytes(sidecar.prefix), logger: logger, member: attachmentMember(node),
        admission: { access.check(of: $0) })
    }
    attachments?.register(into: &grpc)
    grpc = grpc.behind(FirstLeaderGate(node, on: MultiThreadedEventLoopGroup.singleton.any()))
    var http = HTTPRouter()
    EtcdHTTP.register(into: &http, node: node, settings: etcd, metrics: metrics)
    let limits = wireLimits
    let observer = GRPCServerMetrics(
      methods: grpc.methods, metrics: metrics, isExtensive: settings.hasExtensiveMetrics)
    var clientHTTP = http
    Gateway(grpc: grpc, observer: observer, limits: limits).register(into: &clientHTTP)
    if settings.clientTLS?.trustedCAFile != nil {
      grpc = ClientPortRoles.guarding(grpc)
      clientHTTP = ClientPortRoles.guarding(clientHTTP)
    }
    var services = WireServices(grpc: grpc, http: clientHTTP, observer: observer, limits: limits)
    if !settings.listenClientHTTPURLs.isEmpty {
      let web = WireServices(http: clientHTTP, limits: limits)
      try await listen(settings.listenClientHTTPURLs, web, on: server, tls: tls)
      services.http = HTTPRouter()
    }
    do {
      try await listen(settings.listenClientURLs, services, on: server, tls: tls)
    } catch let error as WireError where settings.hasDefaultClientSocket {
      // The sidecar does not need this socket, and the path of a data directory may be too long for one.
      logger.warning("etcd's API has no socket: give --listen-client-urls", metadata: ["reason": "\(error)"])
    }
    if settings.hosted != nil { http = metricsRelay.added(to: http, ofNode: metrics.registry) }
    for url in settings.listenMetricsURLs {
      let router = NodePage(settings).added(to: http, isSecure: url.isSecure)
      try await listen(url, WireServices(http: router, limits: limits), on: server, tls: tls)
    }
    return attachments
  }

  private func attachmentMember(_ node: Node) -> AttachmentService.Member {
    var member = AttachmentService.Member { node.status.leaderID != 0 }
    member.clientURLs = { node.members.filter { !$0.isLearner }.flatMap(\.clientURLs) }
    member.revocations = { [visitors] in visitors.revocationLists }
    member.certificate = { [visitors] in visitors.certificate(of: $0) }
    member.refusedClients = { [visitors] in visitors.refusedClients }
    return member
  }

  /// Listens for clients, which may be browsers.
  private func listen(
    _ urls: [ListenURL], _ services: WireServices, on server: WireServer, tls: TLSSettings?
  ) async throws {
    for url in urls {
      var services = services
      // A port for gRPC alone has no routes.
      if !services.http.routes.isEmpty {
        services.http = NodePage(settings).added(to: services.http, isSecure: url.isSecure, hasEtcdClients: true)
      }
      services.access = BrowserAccess(browsers: settings.browsers, logger: logger).toClientPort(at: url, of: settings)
      try await listen(url, services, on: server, tls: tls)
    }
  }

  private var wireLimits: WireLimits {
    var limits = WireLimits()
    limits.maxMessageBytes = settings.maxRequestBytes + WireLimits.grpcOverheadBytes
    limits.maxConnections = DescriptorLimit.connections
    // The same message as JSON: base64, with some room for names and numbers.
    limits.maxBodyBytes = max(limits.maxBodyBytes, 2 * limits.maxMessageBytes)
    let connections = settings.connections
    limits.maxConcurrentStreams = connections.maxStreams
    limits.keepaliveMinimum = .milliseconds(connections.keepaliveMinimumMilliseconds)
    limits.keepaliveInterval = connections.keepaliveIntervalMilliseconds.map { .milliseconds($0) }
    limits.keepaliveTimeout = .milliseconds(connections.keepaliveTimeoutMilliseconds)
    return limits
  }

  private func listen(
    _ url: ListenURL, _ services: WireServices, on server: WireServer, tls: TLSSettings?
  ) async throws {
    switch url.address {
    case .tcp(let host, let port):
      try await server.listen(host: host, port: port, services: services, tls: url.isSecure ? tls : nil)
    case .unix(let path):
      guard !url.isSecure else { throw SettingsError("\(url): TLS on a Unix socket is not offered; use unix://") }
      try await server.listenUnix(path: path, services: services)
    }
    logger.info("listening", metadata: ["url": "\(url)"])
  }
}

extension NodeSettings {
  /// Whether the sidecar's API lets in certificates with names that the client port refuses.
  fileprivate var isAPIWiderThanClientPort: Bool {
    guard let allowed = clientTLS?.allowedHostnames, !allowed.isEmpty, let sidecar, case .tcp = sidecar.api,
      sidecar.access.trustedCAFile != nil
    else { return false }
    return sidecar.access.allowedHostnames.isEmpty || !Set(sidecar.access.allowedHostnames).isSubset(of: allowed)
  }

  /// The client URLs on TCP that accept a connection from anybody.
  fileprivate var clientURLsWithoutCertificates: [String] {
    (listenClientURLs + listenClientHTTPURLs).filter(acceptsAnybody).map(\.description)
  }
}
