import EtcdClient
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import NIOCore
import NodeChoice
import PKI
import Primitives

/// Where the package's service has its API and its store, according to its settings. They tell whose a port is when the
/// service cannot be asked.
struct ServiceAddresses {
  private typealias API = NodeSettings.Sidecar.API

  private enum Store {
    /// The service is a node that listens here.
    case own([ListenURL])
    /// The service is a sidecar on these endpoints.
    case cluster([String])
  }

  private let api: API?
  private let store: Store
  private let isStopped: Bool

  /// Nil if this user cannot find out which settings the service has.
  init?(of service: LocalNode) {
    let process = ServerProcesses.service()
    // The image's node may run without its file.
    guard process != nil || !ContainerImage.isPresent else { return nil }
    let start = process ?? Self.usualStart
    if start.arguments.first == "sidecar" {
      guard let settings = Self.read(SidecarSettings.self, start) else { return nil }
      api = settings.sidecar.api
      store = .cluster(settings.cluster.endpoints)
    } else {
      guard let settings = Self.read(NodeSettings.self, start) else { return nil }
      api = settings.sidecar?.api
      store = .own(settings.listenClientURLs + settings.listenClientHTTPURLs)
    }
    isStopped = service.state == .stopped && process == nil
    // A service that lacks the sockets of a file was started with other settings.
    guard process != nil || isStopped || sockets.allSatisfy(MachineSurvey.mayExist) else { return nil }
  }

  /// Whether this default port can lead to the service's store.
  func mayOwn(_ place: LocalNode.Place, _ port: MachineFacts.Port) -> Bool {
    switch (place, store) {
    case (.storePort, .own(let urls)):
      return !isStopped && urls.contains { Self.isAtStorePort($0) }
    case (.storePort, .cluster(let endpoints)):
      return Self.localPorts(of: endpoints).contains(Int(LocalSidecar.storePort))
    case (_, .own):
      return isAtAPIPort
    case (_, .cluster(let endpoints)):
      // The member to which the service is attached has its API with TLS.
      return isAtAPIPort || (port == .secure && !Self.localPorts(of: endpoints).isEmpty)
    }
  }

  /// As `--api` takes it.
  var apiAddress: String? { api?.description }

  /// As `--endpoints` takes them.
  var endpoints: String {
    switch store {
    case .own(let urls): urls.first?.description ?? ""
    case .cluster(let endpoints): endpoints.joined(separator: ",")
    }
  }

  /// The socket of etcd's API. A relative path does not count, because it starts in the service's working directory.
  var storeSocket: String? {
    guard case .own(let urls) = store, case .unix(let path)? = urls.first?.address else { return nil }
    return path.hasPrefix("/") ? path : nil
  }

  private var isAtAPIPort: Bool {
    guard !isStopped, case .tcp(let host, let port)? = api else { return false }
    return port == Int(LocalSidecar.port) && Self.servesLoopback(host)
  }

  private static func isAtStorePort(_ url: ListenURL) -> Bool {
    guard case .tcp(let host, let port) = url.address else { return false }
    return port == Int(LocalSidecar.storePort) && servesLoopback(host)
  }

  /// Whether a listener at this host gets the connections to 127.0.0.1.
  private static func servesLoopback(_ host: String) -> Bool {
    host.isEmpty || HostAddresses.of(host).contains { ["127.0.0.1", "0.0.0.0", "::"].contains($0) }
  }

  private var sockets: [String] {
    var paths: [String] = []
    if case .unix(let path)? = api { paths.append(path) }
    guard case .own(let urls) = store else { return paths }
    for case .unix(let path) in urls.map(\.address) { paths.append(path) }
    return paths
  }

  /// The ports of those endpoints that are on this machine.
  private static func localPorts(of endpoints: [String]) -> [Int] {
    let devices = (try? System.enumerateDevices()) ?? []
    let ownAddresses = devices.compactMap { $0.address?.ipAddress }
    return endpoints.compactMap { text in
      guard case .tcp(let host, let port)? = (try? EtcdEndpoint(text))?.target else { return nil }
      let isLocal = HostAddresses.of(host).contains { HostAddresses.isLoopback($0) || ownAddresses.contains($0) }
      return isLocal ? port : nil
    }
  }

  // MARK: The settings

  private static let nodeStart = ServerProcesses.Start(arguments: [
    "node", "--config-file=\(LocalSidecar.settingsFile)",
  ])
  private static let sidecarStart = ServerProcesses.Start(
    arguments: ["sidecar", "--config-file=\(LocalSidecar.sidecarSettingsFile)"])

  /// The package has settings for both a node and a sidecar. Without systemd, only a node's data tells which one is used.
  private static var usualStart: ServerProcesses.Start {
    if let unit = LocalNode.enabledUnit { return unit == "leasehold-sidecar" ? sidecarStart : nodeStart }
    guard MachineSurvey.mayExist(LocalSidecar.sidecarSettingsFile) else { return nodeStart }
    let folder = read(NodeSettings.self, nodeStart)?.dataDirectory ?? LocalSidecar.dataFolder
    return MachineSurvey.mayExist("\(folder)/member") ? nodeStart : sidecarStart
  }

  private static func read<Kind: ServiceSettings>(_ kind: Kind.Type, _ start: ServerProcesses.Start) -> Kind? {
    let reader = SettingsReader(Kind.definitions, reads: Kind.concerns)
    let environment = start.environment.merging(["HOSTNAME": machineName()]) { given, _ in given }
    let raw = try? reader.read(arguments: Array(start.arguments.dropFirst()), environment: environment) { path in
      // Another file may be a pipe.
      guard path.hasPrefix(LocalSidecar.settingsFolder) else { throw SettingsError("\(path) is not the package's") }
      return try WholeFile.text(path, maxBytes: Limits.maxConfigFileBytes)
    }
    return raw.flatMap { try? Kind($0) }
  }
}
