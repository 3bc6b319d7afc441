import Primitives
import Wire

/// Where the HTTP API of Leasehold's sidecar listens, and how to get access to it.
public struct SidecarAddress: Sendable, CustomStringConvertible {
  /// What a client shows to a sidecar over TLS.
  public struct Credentials: Sendable, CustomStringConvertible {
    var certificateFile: String?
    var keyFile: String?
    var token: String?

    /// A client certificate and its key, as PEM files. New connections read them again when they have changed.
    public static func certificate(file: String, keyFile: String) -> Credentials {
      Credentials(certificateFile: file, keyFile: keyFile)
    }

    /// A bearer token from the node's `--sidecar-token-file`. A line break at its end is ignored.
    public static func token(_ token: String) -> Credentials {
      Credentials(token: token.filter { !$0.isNewline })
    }

    /// A text without secrets, for logs.
    public var description: String { certificateFile.map { "the certificate \($0)" } ?? "a token" }
  }

  struct Member: Sendable {
    var name: String
    var server: WebClient.Server
    var tls: ClientTLSFiles?
  }

  let members: [Member]
  let token: String?

  /// The API's Unix socket on this machine, such as `/run/leasehold/api.sock`. It need not exist yet.
  public static func socket(_ path: String) -> SidecarAddress {
    SidecarAddress(members: [Member(name: path, server: .unix(path: path))], token: nil)
  }

  /// The members of a cluster. The library uses one at a time, and moves on to the next when that one fails.
  ///
  /// - Parameters:
  ///   - urls: Such as `https://10.0.0.1:7379`. The default port is that of the scheme. `http` works only without credentials.
  ///   - authoritiesFile: The cluster's `ca.crt`; nil for the authorities of the system.
  ///   - credentials: A certificate or a token.
  /// - Throws: An error that names the URL or the file that cannot be used. This call reads the files, and does not connect.
  public static func members(
    _ urls: [String], authoritiesFile: String? = nil, credentials: Credentials? = nil
  ) throws(LeaseholdError) -> SidecarAddress {
    guard !urls.isEmpty else { throw LeaseholdError(.invalidArgument, "name the URL of at least one member") }
    let files = ClientTLSFiles.Choices(
      authoritiesFile: authoritiesFile, certificateFile: credentials?.certificateFile, keyFile: credentials?.keyFile)
    var members: [Member] = []
    for text in urls {
      guard let url = try? PeerURL(text, needsPort: false) else {
        throw LeaseholdError(.invalidArgument, "\(text) is not a valid URL of a member (example: https://host:7379)")
      }
      guard url.isSecure || credentials == nil else {
        throw LeaseholdError(.invalidArgument, "\(text) has no TLS, which credentials need: write https://")
      }
      do {
        let tls = url.isSecure ? try ClientTLSFiles(loading: files) : nil
        members.append(Member(name: url.description, server: .tcp(host: url.host, port: url.port), tls: tls))
      } catch {
        throw LeaseholdError(.invalidArgument, FailureText.of(error))
      }
    }
    return SidecarAddress(members: members, token: credentials?.token)
  }

  /// The path or the URLs, without secrets.
  public var description: String { members.map(\.name).joined(separator: ", ") }
}
