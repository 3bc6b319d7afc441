import ArgumentParser
import CacheSidecar
import CommandSupport
import FoundationEssentials
import LeaseholdServiceSupport
import LeaseholdSettings
import NodeChoice
import PKI
import SidecarServer
import Wire

/// Address and credentials of the sidecar's HTTP API, for the operator's commands.
package struct APIOptions: ParsableArguments {
  @Option(
    help:
      """
      The sidecar's HTTP API: unix:/path, host:port or https://host:port (default: $LEASEHOLD_API, your own \
      `leasehold watch`, \(LocalSidecar.address), the node in the working directory or unix:\(LocalSidecar.socket)). \
      If the option is repeated, `import` uses all the addresses, and other commands use the last one.
      """)
  var api: [String] = []
  @Option(
    help: ArgumentHelp(
      "CA bundle (PEM) that the sidecar's certificate must chain to. Setting it enables TLS.", valueName: "file")
  )
  package var cacert: String?
  @Option(help: ArgumentHelp("Client certificate (PEM).", valueName: "file"))
  package var cert: String?
  @Option(help: ArgumentHelp("Key of the client certificate (PEM).", valueName: "file"))
  package var key: String?
  @Option(
    help: ArgumentHelp(
      "File whose first line is the bearer token (default: $LEASEHOLD_TOKEN_FILE).", valueName: "file"))
  package var tokenFile: String?

  package init() {}

  package func validate() throws {
    if (cert == nil) != (key == nil) { throw ValidationError("--cert and --key must be given together") }
  }

  /// Whether the user has said where the sidecar is.
  package var isGiven: Bool { given != nil }
  package var given: String? { api.last ?? ProcessInfo.processInfo.environment["LEASEHOLD_API"] }
  var hasTLS: Bool { cacert != nil || cert != nil }

  package func question(_ purpose: NodeQuestion.Purpose) -> NodeQuestion {
    var question = NodeQuestion(purpose)
    question.hasAPIFlag = !api.isEmpty
    question.hasAPIVariable = api.isEmpty && isGiven
    question.hasAPITLS = hasTLS
    return question
  }

  /// The node of a cache's command. `cache` is the value of `--cache`.
  package func search(for cache: String?) -> NodeSearch {
    .settled(question(.cache), cache: try? CacheOptions.name(cache))
  }

  /// The user's watches that run, if the command goes to one of them.
  package func chosenWatches(for cache: String?) -> [LocalWatch] {
    search(for: cache).node.place == .watch ? LocalWatch.all.filter(\.isRunning) : []
  }

  /// Connects a cache's command to its node.
  package func connect(for cache: String? = nil, limits: WebClient.Limits = WebClient.Limits()) throws -> SidecarClient
  {
    let search = search(for: cache)
    try search.refuseRivalAPI()
    search.announce()
    return try client(of: search, cache: cache, limits: limits)
  }

  /// `cache` chooses among the user's watches.
  package func client(of search: NodeSearch, cache: String? = nil, limits: WebClient.Limits = WebClient.Limits()) throws
    -> SidecarClient
  {
    if search.choice.isNamed, let given { return try client(at: given, limits: limits) }
    guard search.node.place == .watch else {
      var client = try client(at: search.node.apiAddress, limits: limits)
      client.advice = search.advice
      return client
    }
    let name = try? CacheOptions.name(cache)
    if let watch = try LocalWatch.find(cache: name) { return try client(at: watch.address, limits: limits) }
    throw CommandFailure(search.absence ?? LocalWatch.absence(ofCache: name), code: .unavailable)
  }

  package func client(at address: String, limits: WebClient.Limits = WebClient.Limits()) throws -> SidecarClient {
    let environment = ProcessInfo.processInfo.environment
    var text = address
    var isSecure = hasTLS
    if text.hasPrefix("https://") {
      isSecure = true
      text.removeFirst("https://".count)
    } else if text.hasPrefix("http://") {
      guard !isSecure else { throw CommandFailure("--api \(text): http:// has no TLS; write https://") }
      text.removeFirst("http://".count)
    }
    while text.hasSuffix("/"), !text.hasPrefix("unix:") { text.removeLast() }
    let address: NodeSettings.Sidecar.API
    do throws(SettingsError) { address = try NodeSettings.Sidecar.api(text) } catch {
      throw CommandFailure("--api '\(text)' is none of unix:/path, host:port and https://host:port", code: .usage)
    }
    if case .unix = address, isSecure { throw CommandFailure("--api \(text): a Unix socket has no TLS", code: .usage) }
    var client = SidecarClient(
      address: address,
      tls: isSecure ? try tls() : nil, token: try (tokenFile ?? environment["LEASEHOLD_TOKEN_FILE"]).map(Self.token),
      limits: limits)
    if let cert, let own = try Certificate.load(cert).first {
      client.certificate = ClientCertificate(
        path: cert, notBefore: own.notBefore, notAfter: own.notAfter, isForClients: own.isForClients)
    }
    return client
  }

  private func tls() throws -> ClientTLSFiles {
    try ClientTLSFiles(loading: .init(authoritiesFile: cacert, certificateFile: cert, keyFile: key))
  }

  /// The first line that is neither empty nor a comment. The sidecar reads the file by the same rules.
  private static func token(_ path: String) throws -> String {
    do throws(BearerTokens.Failure) { return try BearerTokens.first(in: path) } catch {
      throw CommandFailure(error.description)
    }
  }
}
