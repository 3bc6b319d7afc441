import ArgumentParser
import CacheSidecar
import CommandSupport
import EtcdClient
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import NodeChoice

/// etcdctl's flags and variables, for the commands that connect to a cluster.
package struct ClusterOptions: ParsableArguments {
  package static let standardEndpoint = LocalSidecar.storeAddress
  /// For a command that has found etcd's API nowhere.
  package static let socketAdvice: String =
    "a node with a sidecar has no port by default: give --endpoints unix://DATA-DIR/etcd.sock"

  @Option(
    help: ArgumentHelp(
      "Comma-separated client URLs of the cluster's members (default: $ETCDCTL_ENDPOINTS or \(standardEndpoint)). Each "
        + "connection flag can also be set by its ETCDCTL_ environment variable.", valueName: "urls"))
  var endpoints: [String] = []
  @Option(help: ArgumentHelp("CA bundle (PEM) that the members' certificates must chain to.", valueName: "file"))
  package var cacert: String?
  @Option(help: ArgumentHelp("Client certificate (PEM).", valueName: "file"))
  package var cert: String?
  @Option(help: ArgumentHelp("Key of the client certificate (PEM).", valueName: "file"))
  package var key: String?
  @Flag(help: "Do not verify server certificates.")
  var insecureSkipTlsVerify = false
  @Option(help: "User of the cluster: NAME:PASSWORD, or NAME.")
  var user: String?
  @Option(help: "The user's password.")
  var password: String?
  @Option(help: "Timeout for establishing a connection (default: 3s).")
  var dialTimeout: String?
  @Option(help: "Timeout for a request, including its retries (default: 10s).")
  var commandTimeout: String?

  package init() {}

  /// Reads the settings by the same rules as `leasehold sidecar`.
  package func settings() throws -> ClusterAccessSettings {
    var arguments = endpoints.map { "--endpoints=\($0)" }
    let texts = [
      ("cacert", cacert), ("cert", cert), ("key", key), ("user", user), ("password", password),
      ("dial-timeout", dialTimeout), ("command-timeout", commandTimeout),
    ]
    for (name, text) in texts { if let text { arguments.append("--\(name)=\(text)") } }
    if insecureSkipTlsVerify { arguments.append("--insecure-skip-tls-verify") }
    var environment = ProcessInfo.processInfo.environment.filter { $0.key.hasPrefix("ETCDCTL_") }
    if endpoints.isEmpty, environment["ETCDCTL_ENDPOINTS"]?.isEmpty ?? true {
      environment["ETCDCTL_ENDPOINTS"] = (hasCertificates ? "https://" : "") + Self.standardEndpoint
    }
    do throws(SettingsError) {
      let raw = try SettingsReader(SettingDefinition.clusterAccess).read(
        arguments: arguments, environment: environment, readFile: { _ in "" })
      return try ClusterAccessSettings(raw)
    } catch {
      throw CommandFailure(error.description, code: .usage)
    }
  }

  private static var variables: [String: String] { ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty } }

  var namesEndpoints: Bool { !endpoints.isEmpty || Self.variables["ETCDCTL_ENDPOINTS"] != nil }

  /// A flag or a variable that was given, and that means nothing to a sidecar's API.
  package var settingOnlyOfEtcd: String? {
    let flags = [
      ("--user", user != nil), ("--password", password != nil), ("--insecure-skip-tls-verify", insecureSkipTlsVerify),
      ("--dial-timeout", dialTimeout != nil), ("--command-timeout", commandTimeout != nil),
    ]
    let names = SettingDefinition.clusterAccess.map(\.environmentName)
    return flags.first { _, isGiven in isGiven }?.0 ?? names.first { Self.variables[$0] != nil }
  }

  package var hasTLS: Bool { insecureSkipTlsVerify || hasCertificates }

  private var hasCertificates: Bool {
    [cacert, cert, Self.variables["ETCDCTL_CACERT"], Self.variables["ETCDCTL_CERT"]].contains { $0 != nil }
  }

  /// Adds what these options say about the node.
  package func completing(_ question: NodeQuestion) -> NodeQuestion {
    var question = question
    question.hasEndpoints = namesEndpoints
    question.hasStoreTLS = hasTLS
    question.hasEtcdSetting = settingOnlyOfEtcd != nil
    return question
  }

  /// These options, with the address of etcd's API of this node. For a member, they get the certificates of its folder.
  package func reaching(_ node: LocalNode) throws -> ClusterOptions {
    var options = self
    switch node.place {
    case .endpoints: break
    case .service, .dataFolder: options.endpoints = ["unix://\(node.storeSocket)"]
    case .variable: options.endpoints = LocalNode.storeSocketBesideVariable.map { ["unix://\($0)"] } ?? []
    case .member(let folder):
      let place = try ClusterFolder.member(in: folder, "").place
      // A member's machine has only that member's folder.
      let identity = access("cluster/client/client.key", R_OK) == 0 ? "cluster/client/client" : "\(folder)/member"
      options.endpoints = [place.url(place.ports.client)]
      options.cacert = "\(folder)/ca.crt"
      options.cert = "\(identity).crt"
      options.key = "\(identity).key"
    default: options.endpoints = [(hasTLS ? "https://" : "") + Self.standardEndpoint]
    }
    return options
  }

  /// Creates a client, which the caller must close.
  package func client() throws -> EtcdClient {
    let settings = try settings()
    try Self.checkSockets(settings.endpoints)
    do {
      return try EtcdClient(try settings.clientConfiguration)
    } catch let error as EtcdError {
      throw CommandFailure(error)
    }
  }
}

extension ClusterOptions {
  /// Reports a socket that this user may not open. Waiting for it would not help.
  private static func checkSockets(_ endpoints: [String]) throws(CommandFailure) {
    for endpoint in endpoints where endpoint.hasPrefix("unix:") {
      let text = endpoint.dropFirst("unix:".count)
      let path = String(text.hasPrefix("//") ? text.dropFirst(2) : text)
      if faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) != 0, errno == EACCES { throw CommandFailure(deniedAt: path) }
    }
  }
}

extension CommandFailure {
  /// This user may not connect to the Unix socket.
  init(deniedAt socket: String) {
    let remedy = FileAccess.remedy(socket, .write) ?? "ask the socket's owner for access"
    self.init("cannot connect to \(socket): permission denied: \(remedy)", code: .notPermitted)
  }

  /// Converts an error of the store, or of the connection to it.
  package init(_ error: EtcdError) {
    switch error {
    case .unreachable, .unanswered: self.init(error.description, code: .unavailable)
    case .configuration: self.init(error.description, code: .usage)
    default: self.init(error.description, code: error.isPermissionDenied ? .notPermitted : .failed)
    }
  }
}
