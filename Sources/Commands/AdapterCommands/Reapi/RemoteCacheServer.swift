import ArgumentParser
import CacheSidecar
import CommandSupport
import EtcdClient
import LeaseholdSettings
import Logging
import NIOCore
import PKI
import SidecarServer
import Synchronization
import Wire

/// How the gRPC cache is reached.
struct ReapiUpstreamOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "CA bundle (PEM) that the gRPC cache's certificate must chain to (default: the system's).", valueName: "file"))
  var upstreamCacert: String?
  @Option(help: ArgumentHelp("Client certificate (PEM) for the gRPC cache.", valueName: "file"))
  var upstreamCert: String?
  @Option(help: ArgumentHelp("Private key (PEM) of the certificate in --upstream-cert.", valueName: "file"))
  var upstreamKey: String?
  @Option(
    help: ArgumentHelp(
      """
      File whose first line is the bearer token that the proxy uses to read an action's output directories \
      (default: the credentials of the client that got the result). Forwarded calls keep the client's own \
      credentials.
      """, valueName: "file"))
  var upstreamTokenFile: String?

  func validate() throws {
    if (upstreamCert == nil) != (upstreamKey == nil) {
      throw ValidationError("--upstream-cert and --upstream-key must be given together")
    }
  }

  func server(_ url: String, logger: Logger) throws -> RemoteCacheServer {
    var text = url
    let scheme = text.firstRange(of: "://").map { text[..<$0.lowerBound].lowercased() }
    if let scheme { text.removeFirst(scheme.count + 3) }
    guard [nil, "grpc", "grpcs"].contains(scheme) else {
      throw CommandFailure(
        "--upstream '\(url)' is none of grpc://host:port, grpcs://host:port and unix:/path", code: .usage)
    }
    if !text.hasPrefix("unix:"), text.hasSuffix("/") { text.removeLast() }
    let isSecure = scheme == "grpcs"
    guard isSecure || (upstreamCacert == nil && upstreamCert == nil) else {
      throw CommandFailure("--upstream '\(url)' has no TLS; write grpcs://", code: .usage)
    }
    let token = try upstreamTokenFile.map { path throws(CommandFailure) in
      do throws(BearerTokens.Failure) { return try BearerTokens.first(in: path) } catch {
        throw CommandFailure(error.description)
      }
    }
    switch try Self.address(text, option: "upstream") {
    case .unix(let path):
      return RemoteCacheServer(target: .unix(path: path), authority: "localhost", tls: nil, token: token)
    case .tcp(let host, let port):
      let files = EtcdClientConfiguration.TLS(
        authoritiesFile: upstreamCacert, certificateFile: upstreamCert, keyFile: upstreamKey)
      return RemoteCacheServer(
        target: .tcp(host: host, port: port), authority: host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)",
        tls: isSecure ? try UpstreamTLS(files, host: host, logger: logger) : nil, token: token)
    }
  }

  static func address(_ text: String, option: String) throws(CommandFailure) -> NodeSettings.Sidecar.API {
    do throws(SettingsError) { return try NodeSettings.Sidecar.api(text) } catch {
      throw CommandFailure("--\(option) '\(text)' is neither host:port nor unix:/path", code: .usage)
    }
  }
}

/// The server that has the blobs.
struct RemoteCacheServer: Sendable {
  static let dialTimeout = TimeAmount.seconds(10)

  var target: GRPCDialer.Target
  var authority: String
  /// Nil without TLS.
  var tls: UpstreamTLS?
  /// For our own calls.
  var token: String?

  /// The headers of our own call on behalf of a client: the client's, with our token if there is one.
  func headers(like client: WitnessedCall.Headers) -> WitnessedCall.Headers {
    guard let token else { return client }
    return client.filter { $0.name != "authorization" } + [("authorization", "Bearer \(token)")]
  }

  func relay(logger: Logger, listen: @escaping GRPCRelay.Listen) -> GRPCRelay {
    var settings: (@Sendable () -> TLSDialSettings)?
    if let tls { settings = { tls.settings } }
    return GRPCRelay(
      target: target, tls: settings, authority: authority,
      dialer: GRPCDialer(timeout: Self.dialTimeout, logger: logger), listen: listen)
  }
}

/// TLS to the server, from files that may change.
final class UpstreamTLS: Sendable {
  private let files: ClientTLSFiles
  private let host: String
  private let paths: [String]
  private let current: Mutex<TLSDialSettings>

  /// Reads the files, and throws if they cannot be used.
  init(_ configuration: EtcdClientConfiguration.TLS, host: String, logger: Logger) throws {
    files = ClientTLSFiles(configuration: configuration, logger: logger)
    self.host = host
    paths = [configuration.authoritiesFile, configuration.certificateFile, configuration.keyFile].compactMap(\.self)
    current = Mutex(try files.settings(for: host))
  }

  var settings: TLSDialSettings { current.withLock { $0 } }

  var followed: FollowedFiles {
    FollowedFiles(paths, patientLooks: 1) { [self] () throws(PKIError) in
      do {
        let fresh = try files.settings(for: host)
        current.withLock { $0 = fresh }
      } catch {
        throw .malformed(source: paths.joined(separator: ", "), reason: "\(error)")
      }
    }
  }
}
