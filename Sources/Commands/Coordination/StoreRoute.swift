import ArgumentParser
import EtcdClient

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
  /// - Parameter needsEtcd: the command has `--prefix`, which only etcd's API can serve.
  func find(
    until end: ContinuousClock.Instant? = nil, needsEtcd: Bool = false, _ notice: OutageNotice
  ) async throws -> StoreRoute {
    let options = try apiOptions()
    if api != nil { return .sidecar(SidecarCalls(try options.client())) }
    // Wrong flags are refused at once.
    _ = try cluster.settings()
    return try await SidecarCalls.retrying(until: end, notice) {
      if needsEtcd { return .etcd(try localStore().client()) }
      if cluster.namesEndpoints { return try await throughClientPort(cluster, notice) }
      if let address = options.given, !address.isEmpty { return try await follow(variable: address, options, notice) }
      return try await guess(options, notice)
    }
  }

  private func follow(variable address: String, _ options: APIOptions, _ notice: OutageNotice) async throws
    -> StoreRoute
  {
    if let setting = cluster.settingOnlyOfEtcd {
      SidecarClient.warnOnce(
        "\(setting) is given, so this uses etcd's API of this machine, and not LEASEHOLD_API: "
          + "to choose, give --api or --endpoints")
      return try await throughClientPort(try localStore(), notice)
    }
    let calls = SidecarCalls(try options.client())
    // A port that does not answer costs only the warning.
    let hasRival = (try? LocalSidecar.isStoreListening(hasTLS: cluster.hasTLS)) ?? false
    if hasRival, let verb = try await compareWithPort(calls).doubt {
      SidecarClient.warnOnce(
        "this uses LEASEHOLD_API (\(address)), which \(verb) another store than \(ClusterOptions.standardEndpoint): "
          + "if your locks or services are at that port, give --endpoints; --api ends this warning")
    }
    return .sidecar(calls)
  }

  private func guess(_ options: APIOptions, _ notice: OutageNotice) async throws -> StoreRoute {
    guard try LocalSidecar.isStoreListening(hasTLS: cluster.hasTLS) else {
      return .sidecar(try await findSidecar(options, notice))
    }
    if let calls = localSidecar(options), let verb = try await compareWithPort(calls).doubt {
      SidecarClient.warnOnce(
        "this uses the store at \(ClusterOptions.standardEndpoint), but this machine's sidecar at \(calls.shown) "
          + "\(verb) another store: to choose, set LEASEHOLD_API or give --endpoints")
    }
    return try await throughClientPort(cluster, notice)
  }

  /// Nil if this machine has none, or if the options do not let this command ask it.
  private func localSidecar(_ options: APIOptions) -> SidecarCalls? {
    guard let address = SharedSidecar.address(hasTLS: false) else { return nil }
    let isPort = address == LocalSidecar.address
    if isPort, LocalSidecar.probe(LocalSidecar.port) == .closed { return nil }
    return try? SidecarCalls((isPort ? options : APIOptions.parse([])).client(at: address))
  }

  private func compareWithPort(_ calls: SidecarCalls) async throws -> StoreComparison {
    let client = try cluster.client()
    let comparison = await StoreComparison(calls, client)
    await client.close()
    return comparison
  }

  /// etcd's API of this machine, unless endpoints are named. Throws until it is known whether that is the usual port or the
  /// package's socket.
  private func localStore() throws -> ClusterOptions {
    if cluster.namesEndpoints || cluster.hasTLS { return cluster.orLocalNode }
    if try LocalSidecar.isStoreListening(hasTLS: false) { return cluster }
    let local = cluster.orLocalNode
    guard local.endpoints == [ClusterOptions.standardEndpoint] else { return local }
    throw CommandFailure(
      "no etcd answers without TLS at \(ClusterOptions.standardEndpoint) (--endpoints names another)",
      code: .unavailable)
  }

  private func findSidecar(_ options: APIOptions, _ notice: OutageNotice) async throws -> SidecarCalls {
    do { return try await SidecarCalls.findOnce(options, notice) } catch let failure as CommandFailure {
      guard failure.code == .unavailable else { throw failure }
      let store = "no etcd answers at \(ClusterOptions.standardEndpoint) (--endpoints names another)"
      throw CommandFailure("\(store), and \(failure)", code: .unavailable)
    }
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
