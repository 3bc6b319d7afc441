import CacheSidecar
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import PKI
import Primitives
import SidecarCore
import SidecarServer
import Wire

/// TLS, tokens and limits of the sidecar's API, loaded from the settings before anything listens.
struct SidecarAccess {
  let visitors = ClientPortVisitors()
  private let material: TLSMaterial?
  private let tokens: BearerTokens?
  private let browsers: NodeSettings.Browsers
  private let logger: Logger

  /// Throws an error that names the invalid file.
  init(
    _ settings: NodeSettings.Sidecar.Access, choices: NodeSettings.TLSChoices, members: MemberFiles?, logger: Logger
  ) throws {
    let tokens = try settings.tokenFile.map { path throws(BearerTokens.Failure) in try BearerTokens(path: path) }
    self.tokens = tokens
    browsers = settings.browsers
    self.logger = logger
    guard let certificate = settings.certificateFile, let key = settings.keyFile else {
      material = nil
      return
    }
    material = try TLSMaterial(
      certificate: certificate, key: key, selfSigned: nil, purpose: .server,
      trust: .init(
        authorities: settings.trustedCAFile, revocations: settings.revocationListFile,
        check: settings.revocationCheck),
      choices: choices, members: members, logger: logger
    ) { [visitors] trust in
      guard let trust else { return .ignored }
      let judge: TrustCheck = { question in
        let verdict = ClientTLS.judge(question, trust.current, settings.allowedHostnames)
        if question.occasion == .handshake, let leaf = question.chain.first { visitors.note(verdict, on: leaf) }
        // A request has a name if its certificate is verified, so a certificate without one gets the empty name.
        return verdict.map { PeerIdentity(commonName: $0.commonName ?? "") }
      }
      // If there are tokens, a client may use one instead of a certificate.
      return tokens == nil ? .required(judge) : .optional(judge)
    }
  }

  /// TLS for the API on TCP. Unix sockets are protected by their file mode.
  var tls: TLSSettings? { material?.settings }
  var gate: APIGate { APIGate(tokens: tokens) }

  /// Refuses requests from foreign web pages to the API on TCP. Browsers cannot reach a Unix socket.
  /// - Parameter host: the configured host of the listener.
  func pages(on host: String) -> HTTPAccess {
    BrowserAccess(browsers: browsers, logger: logger).toAPI(on: host, isSecure: material != nil)
  }

  /// The limits for all listeners of the sidecar.
  static var limits: WireLimits {
    var limits = WireLimits()
    limits.maxConnections = min(Limits.maxSidecarConnections, DescriptorLimit.connections)
    limits.maxConcurrentStreams = UInt32(Limits.maxSidecarStreams)
    limits.maxBodyBytes = Limits.maxHTTPBodyBytes
    return limits
  }

  /// Reloads changed files until the task is cancelled.
  func follow() async {
    var files = material?.followed ?? []
    if let tokens {
      files.append(
        FollowedFiles([tokens.path], patientLooks: 1) { () throws(PKIError) in
          do throws(BearerTokens.Failure) { try tokens.reload() } catch {
            throw .malformed(source: tokens.path, reason: error.description)
          }
        })
    }
    await TLSReload(following: files, logger: logger).run()
  }
}
