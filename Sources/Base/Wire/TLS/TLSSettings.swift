import Logging
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// The source of a PEM text.
package enum PEMSource: Sendable {
  case file(String)
  case bytes([UInt8])

  /// The name in error messages.
  fileprivate var name: String {
    switch self {
    case .file(let path): path
    case .bytes: "(in memory)"
    }
  }
}

package enum TLSProtocolVersion: Sendable {
  case tls12
  case tls13

  fileprivate var forNIOSSL: TLSVersion { self == .tls13 ? .tlsv13 : .tlsv12 }
}

/// TLS settings of listeners: the server's certificate, which can be replaced while running, and the rule for client
/// certificates. Members show the same certificate when they dial each other. NIOSSL only handles the protocol; the
/// check that is passed in decides alone whom to trust.
package final class TLSSettings: Sendable {
  private struct Material {
    var certificates: [NIOSSLCertificateSource]
    var key: NIOSSLPrivateKeySource
    /// Shared by all connections if client certificates are ignored.
    var shared: NIOSSLContext
  }

  package let clientCertificates: ClientCertificates
  /// Open connections whose peer has shown a certificate.
  let guests = VerifiedConnections()
  private let minimum: TLSProtocolVersion
  private let maximum: TLSProtocolVersion?
  private let cipherSuites: String?
  private let material: Mutex<Material>

  /// - Parameter cipherSuites: TLS 1.2 suites in OpenSSL's notation, colon-separated; nil for the library's choice.
  package init(
    certificateChain: PEMSource, privateKey: PEMSource, clientCertificates: ClientCertificates = .ignored,
    minimumVersion: TLSProtocolVersion = .tls12, maximumVersion: TLSProtocolVersion? = nil,
    cipherSuites: String? = nil
  ) throws(WireError) {
    self.clientCertificates = clientCertificates
    self.minimum = minimumVersion
    self.maximum = maximumVersion
    self.cipherSuites = cipherSuites
    self.material = Mutex(
      try Self.load(certificateChain, privateKey) { (certificates, key) throws(WireError) in
        try Self.makeContext(
          certificates, key, clientCertificates, minimumVersion, maximumVersion, cipherSuites)
      })
  }

  /// Replaces the certificate for new connections. After an error the old one stays in use.
  package func replace(certificateChain: PEMSource, privateKey: PEMSource) throws(WireError) {
    let fresh = try Self.load(certificateChain, privateKey) { (certificates, key) throws(WireError) in
      try Self.makeContext(certificates, key, clientCertificates, minimum, maximum, cipherSuites)
    }
    material.withLock { $0 = fresh }
  }

  /// Call this when the checks trust different certificates than before. Connections whose certificate is not accepted
  /// any more are closed and logged.
  package func judgeAgain(threadPool: NIOThreadPool = .singleton, logger: Logger) {
    guests.judgeAgain(threadPool: threadPool, logger: logger)
  }

  /// The number of open connections whose peer has shown a certificate.
  package var certifiedConnectionCount: Int { guests.count }

  /// The context for one accepted connection.
  ///
  /// A resumed session would skip the verification callback, and with it any newer CRL. Session tickets are encrypted
  /// with the keys of their context, so a new context for each connection forces full handshakes.
  func context() throws(WireError) -> NIOSSLContext {
    guard clientCertificates.check != nil else { return material.withLock { $0.shared } }
    let (certificates, key) = material.withLock { ($0.certificates, $0.key) }
    return try Self.makeContext(certificates, key, clientCertificates, minimum, maximum, cipherSuites)
  }

  /// The context for one dialled connection. It is always new, which forces a full handshake here, too.
  func clientContext() throws(WireError) -> NIOSSLContext {
    let (certificates, key) = material.withLock { ($0.certificates, $0.key) }
    var configuration = Self.dialling(certificates, key)
    configuration.minimumTLSVersion = minimum.forNIOSSL
    configuration.maximumTLSVersion = maximum?.forNIOSSL
    if let cipherSuites { configuration.cipherSuites = cipherSuites }
    do {
      return try NIOSSLContext(configuration: configuration)
    } catch {
      throw .tls(FailureText.of(error))
    }
  }

  /// The configuration that all dialled connections share.
  static func dialling(
    _ certificates: [NIOSSLCertificateSource], _ key: NIOSSLPrivateKeySource?
  ) -> TLSConfiguration {
    var configuration = TLSConfiguration.makeClientConfiguration()
    configuration.acceptAllKeys()
    configuration.certificateChain = certificates
    configuration.privateKey = key
    configuration.shutdownTimeout = .seconds(1)
    configuration.trustRoots = .certificates([])
    // The callback also checks the host name.
    configuration.certificateVerification = .noHostnameVerification
    return configuration
  }

  private static func load(
    _ chain: PEMSource, _ key: PEMSource,
    _ makeContext: ([NIOSSLCertificateSource], NIOSSLPrivateKeySource) throws(WireError) -> NIOSSLContext
  ) throws(WireError) -> Material {
    let (certificates, privateKey) = try readPair(chain, key)
    do throws(WireError) {
      let context = try makeContext(certificates, privateKey)
      return Material(certificates: certificates, key: privateKey, shared: context)
    } catch {
      throw .tls("the certificate \(chain.name) and the key \(key.name) cannot be used together: \(error)")
    }
  }

  /// Reads a certificate chain and its private key.
  static func readPair(
    _ chain: PEMSource, _ key: PEMSource
  ) throws(WireError) -> (certificates: [NIOSSLCertificateSource], key: NIOSSLPrivateKeySource) {
    let certificates: [NIOSSLCertificate]
    do {
      certificates =
        switch chain {
        case .file(let path): try NIOSSLCertificate.fromPEMFile(path)
        case .bytes(let bytes): try NIOSSLCertificate.fromPEMBytes(bytes)
        }
    } catch {
      throw .tls("cannot read the certificate \(chain.name): \(FailureText.of(error))")
    }
    guard !certificates.isEmpty else { throw .tls("there is no certificate in \(chain.name)") }
    let privateKey: NIOSSLPrivateKey
    do {
      privateKey =
        switch key {
        case .file(let path): try NIOSSLPrivateKey(file: path, format: .pem)
        case .bytes(let bytes): try NIOSSLPrivateKey(bytes: bytes, format: .pem)
        }
    } catch {
      throw .tls("cannot read the private key \(key.name): \(FailureText.of(error))")
    }
    return (certificates.map { .certificate($0) }, .privateKey(privateKey))
  }

  private static func makeContext(
    _ certificates: [NIOSSLCertificateSource], _ key: NIOSSLPrivateKeySource, _ clients: ClientCertificates,
    _ minimum: TLSProtocolVersion, _ maximum: TLSProtocolVersion?, _ cipherSuites: String?
  ) throws(WireError) -> NIOSSLContext {
    var configuration = TLSConfiguration.makeServerConfiguration(certificateChain: certificates, privateKey: key)
    configuration.acceptAllKeys()
    configuration.minimumTLSVersion = minimum.forNIOSSL
    configuration.maximumTLSVersion = maximum?.forNIOSSL
    if let cipherSuites { configuration.cipherSuites = cipherSuites }
    configuration.applicationProtocols = ["h2", "http/1.1"]
    configuration.shutdownTimeout = .seconds(1)
    // Only makes NIOSSL ask for a certificate; the verification itself is replaced by the callback.
    configuration.trustRoots = .certificates([])
    switch clients {
    case .ignored: configuration.certificateVerification = .none
    case .optional: configuration.certificateVerification = .optionalVerification
    case .required: configuration.certificateVerification = .noHostnameVerification
    }
    do {
      return try NIOSSLContext(configuration: configuration)
    } catch {
      throw .tls(FailureText.of(error))
    }
  }
}
