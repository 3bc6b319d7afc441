import ArgumentParser
import CommandSupport
import EtcdClient
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NodeChoice

/// The way by which `lock`, `elect` and `service` reach the store. Both ways use the same keys.
enum StoreRoute: Sendable {
  case etcd(EtcdClient)
  case sidecar(SidecarCalls)

  func close() async {
    if case .etcd(let client) = self { await client.close() }
  }
}

/// The options that choose a `StoreRoute`.
struct RouteOptions: ParsableArguments {
  @Option(
    help: """
      The sidecar's HTTP API: unix:/path, host:port or https://host:port. Without this and without endpoints, the \
      command uses $LEASEHOLD_API, an etcd at \(ClusterOptions.standardEndpoint), or else the node that is set up here.
      """)
  var api: String?
  @Option(
    help: ArgumentHelp(
      "File whose first line is the bearer token of the sidecar's API (default: $LEASEHOLD_TOKEN_FILE).",
      valueName: "file"))
  var tokenFile: String?
  @OptionGroup var cluster: ClusterOptions

  /// A command stays with its route, because another one may lead to another store.
  func open(
    for purpose: NodeQuestion.Purpose, until end: ContinuousClock.Instant? = nil, _ notice: OutageNotice
  ) async throws -> StoreRoute {
    let options = try apiOptions()
    // Wrong flags are refused at once.
    if api == nil { _ = try cluster.settings() }
    var question = cluster.completing(options.question(purpose))
    if options.given?.isEmpty == true { question.hasAPIVariable = false }
    return try await SidecarCalls.retrying(until: end, notice) {
      let search = NodeSearch(question, cache: try? CacheOptions.name(nil))
      switch search.choice.api {
      case .sidecar: return .sidecar(try await openSidecar(search, options, notice))
      case .etcd: return try await openStore(search, question, options, notice)
      }
    }
  }

  private func openSidecar(_ search: NodeSearch, _ options: APIOptions, _ notice: OutageNotice) async throws
    -> SidecarCalls
  {
    let calls: SidecarCalls
    do { calls = try await SidecarCalls.reach(search, options, notice) } catch let failure as CommandFailure {
      guard failure.code == .unavailable else { throw failure }
      let store = "no etcd answers at \(ClusterOptions.standardEndpoint) (--endpoints names another)"
      throw CommandFailure("\(store), and \(failure)", code: .unavailable)
    }
    if search.node.place == .variable { try await warnOfPort(beside: calls, at: options.given ?? "") }
    return calls
  }

  private func openStore(
    _ search: NodeSearch, _ question: NodeQuestion, _ options: APIOptions, _ notice: OutageNotice
  ) async throws -> StoreRoute {
    try await search.refuseRivalStore(cluster)
    let hadOtherWay = question.purpose != .store && !search.choice.isNamed
    if hadOtherWay, question.hasAPIVariable, let setting = cluster.settingOnlyOfEtcd {
      SidecarClient.warnOnce(
        "\(setting) is given, so this uses etcd's API of this machine, and not LEASEHOLD_API: "
          + "to choose, give --api or --endpoints")
    }
    // Without TLS, it is not known yet whether the store will be at the port or at the package's socket.
    guard search.node.state == .running || cluster.hasTLS else {
      let port = ClusterOptions.standardEndpoint
      let reason =
        search.facts.storePort == .silent
        ? "the server at \(port) does not answer" : "no etcd answers without TLS at \(port) (--endpoints names another)"
      throw CommandFailure(reason, code: .unavailable)
    }
    let isGuess = hadOtherWay && !question.hasAPIVariable && search.node.place == .storePort
    if isGuess, let warning = try await warningOfSidecar(on: search.facts, options) {
      SidecarClient.warnOnce(warning)
    } else {
      search.announce()
    }
    let store = isGuess ? cluster : try cluster.reaching(search.node)
    return question.purpose == .store ? .etcd(try store.client()) : try await throughClientPort(store, notice)
  }

  /// A port that does not answer costs only the warning.
  private func warnOfPort(beside calls: SidecarCalls, at address: String) async throws {
    let port = StatusProbe(port: LocalSidecar.storePort).port
    let isUsable = cluster.hasTLS ? port != .closed : port == .plain
    guard isUsable, let verb = try await StoreComparison(calls, cluster).doubt else { return }
    SidecarClient.warnOnce(
      "this uses LEASEHOLD_API (\(address)), which \(verb) another store than \(ClusterOptions.standardEndpoint): "
        + "if your locks or services are at that port, give --endpoints; --api ends this warning")
  }

  /// Nil unless `pipeline` would use another store than the one at the port.
  private func warningOfSidecar(on machine: MachineFacts, _ options: APIOptions) async throws -> String? {
    let node = Choice(NodeQuestion(.pipeline), machine).node
    let isPort = node.place == .apiPort
    let isMissing = isPort ? node.state != .running : node.place == .watch
    // The options may not let this command ask the sidecar.
    guard !isMissing, let client = try? (isPort ? options : APIOptions.parse([])).client(at: node.apiAddress),
      let verb = try await StoreComparison(SidecarCalls(client), cluster).doubt
    else { return nil }
    return "this uses the store at \(ClusterOptions.standardEndpoint), but this machine's sidecar at \(client.shown) "
      + "\(verb) another store: to choose, set LEASEHOLD_API or give --endpoints"
  }

  private func throughClientPort(_ cluster: ClusterOptions, _ notice: OutageNotice) async throws -> StoreRoute {
    let attached = try await coordinating { try await SidecarCalls.attachedForRole(try cluster.settings(), notice) }
    return try attached.map(StoreRoute.sidecar) ?? .etcd(cluster.client())
  }

  private func apiOptions() throws -> APIOptions {
    let given = [
      ("api", api), ("token-file", tokenFile), ("cacert", cluster.cacert), ("cert", cluster.cert), ("key", cluster.key),
    ]
    guard (cluster.cert == nil) == (cluster.key == nil) else {
      // The other one may be in a variable of etcdctl.
      guard api == nil else { throw CommandFailure("--cert and --key must be given together", code: .usage) }
      return try APIOptions.parse([])
    }
    return try APIOptions.parse(given.compactMap { name, value in value.map { "--\(name)=\($0)" } })
  }
}

extension EtcdClient {
  private static let probePause = Duration.milliseconds(500)

  /// Runs `body`, whose calls are repeated in silence. Meanwhile a read of `key` finds out why they fail, unless
  /// `isWell` knows that they do not.
  func explainingOutages<Value>(
    by notice: OutageNotice, reading key: String, isWell: @escaping @Sendable () -> Bool = { false },
    _ body: () async throws -> Value
  ) async rethrows -> Value {
    let probing = Task {
      while true {
        try await Task.sleep(for: Self.probePause)
        do throws(EtcdError) {
          if !isWell() { _ = try await get(key, timeout: OutageNotice.silence) }
          notice.succeed()
        } catch {
          // `body` ends by itself at a refusal.
          let failure = CommandFailure(error)
          if failure.code == .unavailable { notice.fail(failure.description) }
        }
      }
    }
    defer { probing.cancel() }
    return try await body()
  }
}
