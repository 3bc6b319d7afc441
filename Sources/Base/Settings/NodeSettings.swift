import Primitives

/// The settings of `leasehold node`, parsed and checked for consistency. Files are not opened here.
package struct NodeSettings: Sendable {
  package struct Sidecar: Sendable, Equatable {
    package enum API: Sendable, Equatable, CustomStringConvertible {
      case tcp(host: String, port: Int)
      case unix(path: String)

      /// As `--sidecar-api` takes it.
      package var description: String {
        switch self {
        case .tcp(let host, let port): host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        case .unix(let path): "unix:\(path)"
        }
      }
    }

    /// Policies in flag form, one per cache.
    package var caches: [String]
    package var api: API
    /// False if `api` is the default.
    package var isAPIGiven: Bool
    /// The Unix socket that is named after a port.
    package var secondAPIPath: String?
    package var eventsPath: String
    package var syslogPath: String?
    package var tails: [CachePath]
    /// URL prefixes to remove, by cache. The entry with an empty name applies to all other caches.
    package var stripped: [String: [String]]
    /// `SHARE=ADDRESS` of the sidecars that have other shares.
    package var shares: [String]
    package var prefix: String
    /// Putting a key under this prefix cancels a pipeline.
    package var cancelPrefix: String
    /// Log formats by cache. The entry with an empty name applies to all other caches.
    package var formats: [String: String]
    /// Where the caches with `refs=bazel` or `nix` can be read.
    package var contents: [String: ContentPlace]
    package var access: Access
    package var beatIntervalMilliseconds: Int64
    /// The callback for a CI engine, in flag form.
    package var callback: String?
  }

  /// `CACHE=PATH`, as given by flags.
  package struct CachePath: Sendable, Equatable {
    package var cache: String
    package var path: String
  }

  package enum LogLevel: String, Sendable, CaseIterable { case debug, info, warn, error, panic, fatal }

  package var name: String
  package var dataDirectory: String
  /// The folder of the write-ahead log; nil for the data directory.
  package var walDirectory: String?
  package var listenClientURLs: [ListenURL]
  /// Whether the only client URL is the socket in the data directory, which a node with a sidecar has by default. At etcd's
  /// default port, every user of the machine could change the leases.
  package var hasDefaultClientSocket: Bool
  /// URLs that serve only HTTP. If there are any, the client URLs serve only gRPC.
  package var listenClientHTTPURLs: [ListenURL]
  package var advertiseClientURLs: [ListenURL]
  package var advertisePeerURLs: [ListenURL]
  package var listenMetricsURLs: [ListenURL]
  package var cluster: Cluster
  package var heartbeatIntervalMilliseconds: Int64
  package var electionTimeoutMilliseconds: Int64
  package var maxTransactionOperations: Int
  package var maxRequestBytes: Int
  /// The value as given: 0 selects the default, a negative number no limit.
  package var quotaBackendBytes: Int64
  package var disarmsAlarmsByHand: Bool
  package var watchProgressIntervalMilliseconds: Int64
  package var unsafeNoFsync: Bool
  package var preVote: Bool
  package var autoCompaction: AutoCompactionRule
  package var connections: Connections
  package var logLevel: LogLevel
  package var logging: Logging
  /// Whether gRPC calls are also measured by histograms.
  package var hasExtensiveMetrics: Bool
  package var browsers: Browsers
  package var tls: TLSChoices
  package var clientTLS: ClientTLS?
  package var auth: Auth
  package var sidecar: Sidecar?

  /// An error names the line of the config file.
  package init(_ raw: RawSettings) throws(SettingsError) {
    do throws(SettingsError) { try self.init(SettingValues(raw)) } catch { throw raw.places.located(error) }
  }

  private init(_ values: SettingValues) throws(SettingsError) {
    name = values.text("name")
    guard !name.isEmpty else { throw SettingsError("--name must not be empty") }
    dataDirectory = values.given("data-dir") ?? "\(name).etcd"
    walDirectory = values.given("wal-dir")
    hasDefaultClientSocket = values.namesSidecar && !values.isGiven("listen-client-urls")
    if hasDefaultClientSocket {
      listenClientURLs = [ListenURL(isSecure: false, address: .unix(path: "\(dataDirectory)/etcd.sock"))]
    } else {
      listenClientURLs = try values.urls("listen-client-urls")
    }
    listenClientHTTPURLs = try values.urls("listen-client-http-urls")
    if values.given("advertise-client-urls") == nil {
      advertiseClientURLs = listenClientURLs
    } else {
      advertiseClientURLs = try values.urls("advertise-client-urls")
    }
    advertisePeerURLs = try values.urls("initial-advertise-peer-urls")
    listenMetricsURLs = try values.urls("listen-metrics-urls")
    try Self.checkClientURLs(listenClientURLs, http: listenClientHTTPURLs)
    cluster = try Cluster(
      values, name: name, dataDirectory: dataDirectory, advertised: advertisePeerURLs)
    heartbeatIntervalMilliseconds = values.integer("heartbeat-interval")
    electionTimeoutMilliseconds = values.integer("election-timeout")
    maxTransactionOperations = Int(values.integer("max-txn-ops"))
    maxRequestBytes = try Self.maxRequestBytes(values)
    quotaBackendBytes = values.integer("quota-backend-bytes")
    disarmsAlarmsByHand = values.flag("quota-alarm-manual")
    watchProgressIntervalMilliseconds = try Self.watchProgressInterval(values)
    unsafeNoFsync = values.flag("unsafe-no-fsync")
    preVote = values.flag("pre-vote")
    autoCompaction = try AutoCompactionRule(values)
    connections = try Connections(values)
    tls = try TLSChoices(values)
    logLevel = try LogLevel(values)
    logging = try Logging(values)
    hasExtensiveMetrics = try Self.hasExtensiveMetrics(values)
    browsers = try Browsers(values)
    try Self.checkTiming(heartbeat: heartbeatIntervalMilliseconds, election: electionTimeoutMilliseconds)
    auth = try Auth(values)
    clientTLS = try ClientTLS(
      values, dataDirectory: dataDirectory,
      ports: [
        "--listen-client-urls": listenClientURLs, "--listen-client-http-urls": listenClientHTTPURLs,
        "--listen-metrics-urls": listenMetricsURLs,
      ])
    sidecar = try Self.sidecar(values, dataDirectory: dataDirectory)
  }

  private static func checkClientURLs(_ urls: [ListenURL], http: [ListenURL]) throws(SettingsError) {
    guard !urls.isEmpty else { throw SettingsError("--listen-client-urls must name at least one URL") }
    for url in http where urls.contains(where: { $0.address == url.address }) {
      throw SettingsError("\(url) cannot be among --listen-client-urls and --listen-client-http-urls")
    }
  }

  private static func maxRequestBytes(_ values: SettingValues) throws(SettingsError) -> Int {
    let bytes = values.integer("max-request-bytes")
    guard bytes <= Limits.maxConfiguredRequestBytes else {
      throw SettingsError(
        """
        --max-request-bytes \(bytes) is more than \(Limits.maxConfiguredRequestBytes), the largest request that the \
        write-ahead log can store
        """
      )
    }
    return Int(bytes)
  }

  /// As in etcd, at least 100 ms; 0 selects the default.
  private static func watchProgressInterval(_ values: SettingValues) throws(SettingsError) -> Int64 {
    let old = "experimental-watch-progress-notify-interval"
    let name = values.given(old) == nil ? "watch-progress-notify-interval" : old
    let interval = try values.milliseconds(name)
    return interval == 0 ? 600_000 : max(interval, 100)
  }

  /// etcd's rules: an election timeout must be at least five heartbeats and at most 50 s.
  private static func checkTiming(heartbeat: Int64, election: Int64) throws(SettingsError) {
    guard heartbeat > 0, election > 0 else {
      throw SettingsError("--heartbeat-interval and --election-timeout must be at least 1 ms")
    }
    // The limit is divided because five times the heartbeat could overflow.
    guard heartbeat <= election / 5 else {
      throw SettingsError(
        "--election-timeout[\(election)ms] should be at least as 5 times as --heartbeat-interval[\(heartbeat)ms]")
    }
    guard election <= 50_000 else {
      throw SettingsError("--election-timeout[\(election)ms] is too long, and should be set less than 50000ms")
    }
  }

  /// Nil without a cache, the API and a callback. A CI engine needs only the API.
  static func sidecar(_ values: SettingValues, dataDirectory: String) throws(SettingsError) -> Sidecar? {
    let caches = values.all("cache")
    let names = SettingDefinition.node.map(\.name).filter { $0.hasPrefix("sidecar-") && values.given($0) != nil }
    if caches.isEmpty {
      let hasAPI = values.namesSidecar
      let onlyForCaches = ["syslog", "tail", "strip", "format", "content", "share"].map { "sidecar-\($0)" }
      if let useless = names.first(where: { !hasAPI || onlyForCaches.contains($0) }) {
        throw SettingsError("--\(useless) needs a cache to serve: give --cache NAME:ttl=7d")
      }
      guard hasAPI else { return nil }
    }
    return try Sidecar(values, dataDirectory: dataDirectory)
  }
}

extension NodeSettings.Sidecar {
  init(_ values: SettingValues, dataDirectory: String) throws(SettingsError) {
    typealias Sidecar = NodeSettings.Sidecar
    typealias CachePath = NodeSettings.CachePath
    let listeners = try values.given("sidecar-api").map { text throws(SettingsError) in try Sidecar.listeners(text) }
    let api = listeners?.api
    var tails: [CachePath] = []
    for tail in values.all("sidecar-tail") {
      let parts = tail.split(separator: "=", maxSplits: 1)
      guard parts.count == 2 else { throw SettingsError("--sidecar-tail '\(tail)' is not of the form CACHE=PATH") }
      tails.append(CachePath(cache: String(parts[0]), path: String(parts[1])))
    }
    var stripped: [String: [String]] = [:]
    for strip in values.all("sidecar-strip") {
      let parts = strip.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      guard let path = parts.last, path.hasPrefix("/") else {
        throw SettingsError("--sidecar-strip '\(strip)': the path must start with /")
      }
      stripped[parts.count == 2 ? String(parts[0]) : "", default: []].append(String(path))
    }
    self.init(
      caches: values.all("cache"), api: api ?? .unix(path: "\(dataDirectory)/api.sock"), isAPIGiven: api != nil,
      secondAPIPath: listeners?.secondPath,
      eventsPath: values.given("sidecar-events") ?? "\(dataDirectory)/events.sock",
      syslogPath: values.given("sidecar-syslog"), tails: tails, stripped: stripped, shares: values.all("sidecar-share"),
      prefix: values.text("sidecar-prefix"), cancelPrefix: values.text("sidecar-cancel-prefix"),
      formats: try Sidecar.formats(values), contents: try Sidecar.contents(values),
      access: try Sidecar.Access(values, api: api),
      beatIntervalMilliseconds: try Sidecar.beatInterval(values), callback: values.given("sidecar-callback"))
  }

  static func beatInterval(_ values: SettingValues) throws(SettingsError) -> Int64 {
    let interval = try values.milliseconds("sidecar-beat")
    guard (1_000...3_600_000).contains(interval) else {
      throw SettingsError("--sidecar-beat '\(values.text("sidecar-beat"))' is not between 1s and 1h")
    }
    return interval
  }

  package static func api(_ text: String) throws(SettingsError) -> API {
    if text.hasPrefix("unix:") {
      let path = String(text.dropFirst(5))
      guard !path.isEmpty else { throw SettingsError("--sidecar-api '\(text)': a path must follow unix:") }
      return .unix(path: path)
    }
    guard let (host, port) = PeerURL.split(text) else {
      throw SettingsError("--sidecar-api '\(text)' is neither host:port nor unix:/path")
    }
    return .tcp(host: host, port: port)
  }

  /// Reads one address, or `host:port,unix:/path`. A path may contain commas.
  fileprivate static func listeners(_ text: String) throws(SettingsError) -> (api: API, secondPath: String?) {
    guard !text.hasPrefix("unix:"), let comma = text.firstIndex(of: ",") else { return (try api(text), nil) }
    guard case .unix(let path) = try api(ListText.trimmed(String(text[comma...].dropFirst()))) else {
      throw SettingsError("--sidecar-api '\(text)' has two ports: write host:port,unix:/path")
    }
    return (try api(String(text[..<comma])), path)
  }
}

/// The given values, or else the defaults of the table.
package struct SettingValues {
  private let raw: RawSettings
  private let definitions: [SettingDefinition]

  init(_ raw: RawSettings, _ definitions: [SettingDefinition] = SettingDefinition.node) {
    self.raw = raw
    self.definitions = definitions
  }

  /// The last value. Nil also for an empty text, which etcd's users write to switch a setting off.
  func given(_ name: String) -> String? { raw.values[name]?.last.flatMap { $0.isEmpty ? nil : $0 } }

  /// True even for an empty text.
  func isGiven(_ name: String) -> Bool { raw.values[name] != nil }

  func all(_ name: String) -> [String] { raw.values[name] ?? [] }

  /// Whether a node with these settings has a sidecar.
  var namesSidecar: Bool { !all("cache").isEmpty || given("sidecar-api") != nil || given("sidecar-callback") != nil }

  func text(_ name: String) -> String { raw.values[name]?.last ?? standard(name) }

  func flag(_ name: String) -> Bool { text(name) == "true" }

  /// The reader has already checked that the text is a number.
  func integer(_ name: String) -> Int64 { Int64(text(name)) ?? 0 }

  /// A century, so that sums of times cannot overflow.
  static let longestMilliseconds: Int64 = 100 * 365 * 86_400_000

  /// The value of a duration.
  func milliseconds(_ name: String) throws(SettingsError) -> Int64 {
    let text = text(name)
    guard let milliseconds = GoDuration.milliseconds(text), milliseconds <= Self.longestMilliseconds else {
      throw SettingsError("--\(name) '\(text)' is not a valid duration (example: 10m)")
    }
    return milliseconds
  }

  /// The value of a setting with fixed choices. An empty text selects the default.
  func choice(_ name: String) -> String { given(name) ?? standard(name) }

  /// The parts of a list; empty if nothing is given.
  func parts(_ name: String) -> [String] { all(name).flatMap { $0.split(separator: ",") }.map(String.init) }

  /// The URLs in the order given, without duplicates.
  func urls(_ name: String) throws(SettingsError) -> [ListenURL] {
    var urls: [ListenURL] = []
    for text in isGiven(name) ? parts(name) : [standard(name)] where !text.isEmpty {
      let url = try ListenURL(text, setting: "--\(name)")
      if !urls.contains(url) { urls.append(url) }
    }
    return urls
  }

  private func standard(_ name: String) -> String {
    guard let definition = definitions.first(where: { $0.name == name }) else {
      preconditionFailure("no setting is called \(name)")
    }
    return definition.standard ?? ""
  }
}
