import AttachedSidecars
import AttachmentCore
import CacheSidecar
import CommandSupport
import DeliveryCore
import EtcdClient
import HostSupport
import LeaseholdCallbacks
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOCore
import NIOPosix
import PKI
import Primitives
import SidecarCore
import SidecarServer
import Synchronization
import Wire

/// `leasehold sidecar` on a Leasehold cluster: the link to a member, and the sockets, hooks and folders of this machine.
final class AttachedProgram: Sendable {
  private let settings: SidecarSettings
  private let host: SidecarHost
  private let reporter: ServiceReporter
  private let logger: Logger
  private let sidecar: AttachedSidecar
  private let link: NIOLoopBoundBox<MemberLink>
  private let api: AttachedAPI
  private let certificates: OwnCertificates
  private let cluster: LearntCluster
  private let server: WireServer
  private let callbacks: HostedCallbacks
  private let hooks = Mutex<SidecarHooks?>(nil)
  private let folders = Mutex<(any CacheJanitors)?>(nil)
  private let isListening = Atomic(false)
  private let tasks = Mutex<[Task<Void, Never>]>([])
  /// The plan of the configuration. The caches and their policies are the cluster's.
  private let ownPlan: Mutex<SidecarPlan>
  private let changes = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  init(_ process: ServiceProcess<SidecarSettings>, _ host: SidecarHost) throws {
    let settings = process.configuration.settings
    let logger = process.log.logger
    self.settings = settings
    self.host = host
    self.logger = logger
    reporter = process.reporter
    ownPlan = Mutex(host.plan)
    let name = SidecarSettings.uniqueName(
      settings.name, dataDirectory: settings.dataDirectory, isTemporary: settings.isTemporary)
    var hello = Uplink.Hello(name: name, prefix: host.layout.prefix)
    hello.isTemporary = settings.isTemporary
    hello.roots = host.plan.stores.keys.sorted()
    hello.process = Uplink.Process(id: String(UInt64.random(in: 0 ... .max), radix: 16), version: Version.own)
    let certificates = OwnCertificates(settings)
    self.certificates = certificates
    let sidecar = AttachedSidecar(hello, clock: .system, logger: logger) { [reporter = process.reporter] in
      Uplink.Condition(
        certificates: certificates.current, refusedReload: reporter.refusedReload,
        configDifference: reporter.configDifference)
    }
    self.sidecar = sidecar
    // One thread for the link and all listeners, so that nothing between them needs a lock or a wake-up.
    let eventLoop = MultiThreadedEventLoopGroup.singleton.any()
    let configuration = try settings.cluster.clientConfiguration
    let cluster = LearntCluster(configuration, dataDirectory: settings.dataDirectory, logger: logger)
    self.cluster = cluster
    let dialer = MemberDialer(configuration, logger: logger) { cluster.revocations }
    link = NIOLoopBoundBox.makeBoxSendingValue(
      MemberLink(sidecar, known: cluster.knownMembers, on: eventLoop, logger: logger) {
        dialer.dial($0, on: eventLoop, changed: $1)
      }, eventLoop: eventLoop)
    server = WireServer(group: eventLoop, logger: logger)
    var api = AttachedAPI(sidecar, link: link, webhook: LogWebhook(sidecar))
    api.completeCheckup = { [reporter, shortQueue = host.shortQueue, visitors = host.access.visitors] theirs in
      var checkup = theirs
      checkup.pass(to: name)
      checkup.events = FileAccess.absolute(settings.sidecar.eventsPath)
      checkup.certificates += await certificates.read()
      checkup.refusedClients += visitors.refusedClients
      checkup.shortQueue = shortQueue
      checkup.lostSockets = KeptSocket.failures
      checkup.isInImage = ContainerImage.isPresent
      checkup.refusedReload = reporter.refusedReload
      checkup.configDifference = reporter.configDifference
      return checkup
    }
    self.api = api
    let site: CallbackSite = CallbackSite(
      RelayedLink(api, logger: logger), on: eventLoop, dataDirectory: settings.dataDirectory,
      isTemporary: settings.isTemporary)
    callbacks = HostedCallbacks(site, machine: name, logger: logger)
  }

  /// Waits for the cluster, and starts everything. Returns false if the sidecar has caches or a callback of its own,
  /// and the cluster has no sidecar to attach to. `stop` must follow in every case.
  func start() async throws -> Bool {
    let mustAttach = host.plan.policies.isEmpty
    await certificates.read()
    followCluster()
    // Its sockets can say meanwhile that the cluster does not answer.
    if mustAttach { try await listen() }
    reporter.follow { [sidecar] in
      sidecar.problem.map { .waiting($0) }
        ?? .serving("attached; serves \(sidecar.caches.keys.sorted().joined(separator: ", "))")
    }
    await startRememberedFolders()
    let hasAttachedBefore = sidecar.caches.count > 0
    if hasAttachedBefore { try await listen() }
    switch try await firstAnswer() {
    case .attached: break
    case .nothingToAttachTo(let reasons):
      guard mustAttach, host.plan.callbacks.engine == nil else { return false }
      throw SettingsError("no cache is given: --cache NAME:ttl=7d. The cluster has no cache to attach to (\(reasons))")
    case .refused(let reasons):
      let refusal = "the cluster does not let this sidecar attach (\(reasons))"
      if mustAttach { throw SettingsError(refusal) }
      // The store says what is wrong with the user, or that the prefix belongs to the members.
      logger.warning("\(refusal)")
      return false
    }
    try await listen()
    try await startParts()
    logger.info("ready", metadata: ["sidecar": "\(sidecar.name)"])
    return true
  }

  private func followCluster() {
    let members = Task { [sidecar, cluster, link] in
      for await urls in sidecar.memberChanges {
        guard let known = try? await cluster.learn(members: urls) else { return }
        link.eventLoop.execute { link.value.known = known }
      }
    }
    let revocations = Task { [sidecar, cluster] in
      for await lists in sidecar.revocationChanges {
        guard (try? await cluster.learn(revocations: lists)) != nil else { return }
      }
    }
    let files = Task { [certificates] in await certificates.follow() }
    tasks.withLock { $0 += [members, revocations, files] }
  }

  private func firstAnswer() async throws -> MemberLink.Start {
    enum News: Sendable {
      case answer(MemberLink.Start)
      case certificateFault
    }
    let (allNews, news) = AsyncStream<News>.makeStream()
    defer { news.finish() }
    link.eventLoop.execute { [link, reporter, certificates] in
      link.value.onChange = { reporter.look() }
      link.value.certificateFault = { isRefused in
        let fault = certificates.fault(isRefused: isRefused)
        if fault != nil { news.yield(.certificateFault) }
        return fault
      }
      link.value.start { news.yield(.answer($0)) }
    }
    for await one in allNews {
      switch one {
      case .answer(let start): return start
      // Waiting does not help, so `doctor` has to be able to ask.
      case .certificateFault: try await listen()
      }
    }
    throw CancellationError()
  }

  /// Does nothing when it is called again.
  private func listen() async throws {
    guard !isListening.exchange(true, ordering: .relaxed) else { return }
    guard Subscription.isValidName(sidecar.name) else {
      throw SettingsError(
        "--name '\(sidecar.name)': an attached sidecar's name may contain only letters, digits and . _ - : @")
    }
    try await api.listenForEvents(
      on: server, path: settings.sidecar.eventsPath, mode: settings.sidecar.access.socketMode,
      limits: SidecarAccess.limits)
    try await host.listen(callbacks.completingNames(in: api.router), on: server, logger)
    tasks.withLock { $0.append(Task { [access = host.access] in await access.follow() }) }
  }

  // MARK: Hooks and folders

  private func startParts() async throws {
    let (plan, unknown) = currentPlan
    if let first = unknown.first { throw SettingsError(lack(of: first, in: plan)) }
    warnOfIgnoredSettings()
    let folders = hostedFolders(for: plan)
    let hooks = try SidecarHooks(
      settings.sidecar, plan, sidecar, dataDirectory: settings.dataDirectory, webhook: api.webhook, logger: logger)
    self.hooks.withLock { $0 = hooks }
    await folders.take(plan)
    await callbacks.take(plan.callbacks)
    let newCaches = Task { [sidecar, changes] in for await _ in sidecar.cacheChanges { changes.continuation.yield() } }
    let following = Task(executorPreference: BlockingThreads.shared) { [self] in
      for await _ in changes.stream { await follow(hooks, folders) }
    }
    let remembering = Task(executorPreference: BlockingThreads.shared) { [self] in
      for await _ in sidecar.ruleChanges { rememberRules() }
    }
    tasks.withLock { $0 += [newCaches, following, remembering] }
  }

  private func hostedFolders(for plan: SidecarPlan) -> any CacheJanitors {
    folders.withLock { folders in
      let present =
        folders
        ?? InstalledTools.present.janitors(
          for: plan, AttachedHosting(sidecar: sidecar, api: api), eventsPath: settings.sidecar.eventsPath,
          dataDirectory: settings.dataDirectory, watch: nil, hasEarlierData: false, logger: logger)
      folders = present
      return present
    }
  }

  private var rememberedRules: RememberedRules { RememberedRules(dataDirectory: settings.dataDirectory) }

  /// The janitors keep their limits on space while the sidecar waits for the cluster.
  private func startRememberedFolders() async {
    for cache in host.plan.stores.keys {
      do {
        if let rules = try rememberedRules.load(cache) { sidecar.remember(rules.policy, rules.pins) }
      } catch {
        logger.warning("\(error); the limits of \(cache) hold again when the cluster answers")
      }
    }
    let plan = ownPlan.withLock { $0 }.attached(to: sidecar.caches.values.map(\.policy)).plan
    if !plan.stores.isEmpty { await hostedFolders(for: plan).take(plan) }
  }

  private func rememberRules() {
    for cache in host.plan.stores.keys.compactMap({ sidecar.caches[$0] }) {
      do { try rememberedRules.store(cache.rules) } catch {
        logger.warning(
          "cannot store the rules of \(cache.name), so a start without the cluster keeps no limit: \(error)")
      }
    }
  }

  private var clusterPolicies: [CachePolicy] {
    sidecar.caches.values.map(\.policy).filter { sidecar.isOfCluster($0.name) }
  }

  private var currentPlan: (plan: SidecarPlan, unknown: [String]) {
    ownPlan.withLock { $0 }.attached(to: clusterPolicies)
  }

  private func lack(of cache: String, in plan: SidecarPlan) -> String {
    if plan.policies.isEmpty {
      let refusal = CertificateRole.engine.refusal(to: "report the use of the cache \(cache)")
      return "the cluster offers this sidecar no cache: add \(cache) to the members. If they have it, \(refusal). "
        + "A CI engine needs no cache: write its `callback` directly below `sidecar`"
    }
    return "the cluster has no cache \(cache), only \(plan.summary): correct the name, or add the cache to the members"
  }

  private func warnOfIgnoredSettings() {
    for own in ownPlan.withLock({ $0.policies }) {
      guard let cluster = sidecar.caches[own.name]?.policy else { continue }
      let ignored = own.given.filter { $0.key != "subscribers" && cluster.given[$0.key] != $0.value }.keys.sorted()
      guard !ignored.isEmpty else { continue }
      logger.warning(
        """
        the cluster's policy applies, and these settings are ignored; use `leasehold set` to change the cluster's \
        policy
        """,
        metadata: ["cache": "\(own.name)", "settings": "\(ignored.joined(separator: ", "))"])
    }
  }

  /// Takes a configuration that was read again.
  func take(_ plan: SidecarPlan) throws {
    let (attached, unknown) = plan.attached(to: sidecar.caches.values.map(\.policy))
    if let first = unknown.first { throw SettingsError(lack(of: first, in: attached)) }
    guard Set(plan.stores.keys).isSubset(of: host.plan.stores.keys) else {
      throw SettingsError("an attached sidecar needs a restart to use a newly added `root` folder")
    }
    ownPlan.withLock { $0 = plan }
    warnOfIgnoredSettings()
    changes.continuation.yield()
  }

  private func follow(_ hooks: SidecarHooks, _ folders: any CacheJanitors) async {
    let plan = currentPlan.plan
    do { try await hooks.take(plan) } catch {
      logger.error("cannot apply the new access-log settings; the previous settings remain in use: \(error)")
    }
    await folders.take(plan)
    await callbacks.take(plan.callbacks)
  }

  func stop() async {
    for task in tasks.withLock({ $0 }) {
      task.cancel()
      await task.value
    }
    await callbacks.stop()
    await folders.withLock { $0 }?.stop()
    await server.stop(grace: SidecarHost.stopGrace)
    await hooks.withLock { $0 }?.stop()
    await withCheckedContinuation { continuation in
      link.eventLoop.execute { [link] in
        link.value.stop()
        continuation.resume()
      }
    }
  }
}
