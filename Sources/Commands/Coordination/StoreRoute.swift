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
      command uses an etcd at \(ClusterOptions.standardEndpoint), or else the sidecar that `leasehold ls` finds.
      """)
  var api: String?
  @Option(
    help: ArgumentHelp(
      "File whose first line is the bearer token of the sidecar's API (default: $LEASEHOLD_TOKEN_FILE).",
      valueName: "file"))
  var tokenFile: String?
  @OptionGroup var cluster: ClusterOptions

  /// Looks until something answers. A command then stays with that route, because another one may lead to another store.
  func find(until end: ContinuousClock.Instant? = nil, _ notice: OutageNotice) async throws -> StoreRoute {
    let options = try apiOptions()
    if api != nil { return .sidecar(SidecarCalls(try options.client())) }
    // Wrong flags are refused at once.
    _ = try cluster.settings()
    return try await SidecarCalls.retrying(until: end, notice) {
      if cluster.namesEndpoints { return try await throughClientPort(notice) }
      guard LocalSidecar.isStoreListening(hasTLS: cluster.hasTLS) else {
        return .sidecar(try await findSidecar(options, notice))
      }
      if options.isGiven {
        SidecarClient.warnOnce(
          "this uses the store at \(ClusterOptions.standardEndpoint), and not LEASEHOLD_API: to choose, give --api")
      }
      return try await throughClientPort(notice)
    }
  }

  private func findSidecar(_ options: APIOptions, _ notice: OutageNotice) async throws -> SidecarCalls {
    do { return try await SidecarCalls.findOnce(options, notice) } catch let failure as CommandFailure {
      guard failure.code == .unavailable else { throw failure }
      let store = "no etcd answers at \(ClusterOptions.standardEndpoint) (--endpoints names another)"
      throw CommandFailure("\(store), and \(failure)", code: .unavailable)
    }
  }

  private func throughClientPort(_ notice: OutageNotice) async throws -> StoreRoute {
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
