import ArgumentParser
import CacheSidecar
import FolderCommands
import FoundationEssentials
import PKI
import Settings
import SidecarServer
import Wire

/// Address and credentials of the sidecar's HTTP API, for the operator's commands.
struct APIOptions: ParsableArguments {
  @Option(
    help:
      """
      The sidecar's HTTP API: unix:/path, host:port or https://host:port (default: $LEASEHOLD_API, your own \
      `leasehold watch`, \(LocalSidecar.address) or unix:\(LocalSidecar.socket)). If the option is repeated, \
      `import` uses all the addresses, and other commands use the last one.
      """)
  var api: [String] = []
  @Option(
    help: ArgumentHelp(
      "CA bundle (PEM) that the sidecar's certificate must chain to. Setting it enables TLS.", valueName: "file")
  )
  var cacert: String?
  @Option(help: ArgumentHelp("Client certificate (PEM).", valueName: "file"))
  var cert: String?
  @Option(help: ArgumentHelp("Key of the client certificate (PEM).", valueName: "file"))
  var key: String?
  @Option(
    help: ArgumentHelp(
      "File whose first line is the bearer token (default: $LEASEHOLD_TOKEN_FILE).", valueName: "file"))
  var tokenFile: String?

  func validate() throws {
    if (cert == nil) != (key == nil) { throw ValidationError("--cert and --key must be given together") }
  }

  /// Whether the user has said where the sidecar is.
  var isGiven: Bool { given != nil }
  var given: String? { api.last ?? ProcessInfo.processInfo.environment["LEASEHOLD_API"] }
  var hasTLS: Bool { cacert != nil || cert != nil }

  /// `cache` chooses among the user's watches.
  func client(for cache: String? = nil, limits: WebClient.Limits = WebClient.Limits()) throws -> SidecarClient {
    let name = try? CacheOptions.name(cache)
    if let address = try given ?? LocalWatch.find(cache: name)?.address {
      return try client(at: address, limits: limits)
    }
    let address = LocalSidecar.find(hasTLS: hasTLS)
    var client = try client(at: address, limits: limits)
    let hasWatches = LocalWatch.all.contains { $0.root != nil }
    if hasWatches || address == LocalSidecar.address { client.absence = LocalWatch.absence(ofCache: name) }
    return client
  }

  func client(at address: String, limits: WebClient.Limits = WebClient.Limits()) throws -> SidecarClient {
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
      client.certificate = ClientCertificate(path: cert, notBefore: own.notBefore, notAfter: own.notAfter)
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
