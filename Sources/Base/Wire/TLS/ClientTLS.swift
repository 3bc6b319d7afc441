import NIOCore
import NIOSSL

/// TLS for connections to other servers: the trusted authorities, and the client's own certificate.
package struct ClientTLSContext: Sendable {
  private let context: NIOSSLContext

  /// All texts are PEM. Without `authorities`, the system's certificates are trusted.
  package init(
    authorities: [UInt8]?, identity: (certificateChain: [UInt8], privateKey: [UInt8])?
  ) throws(WireError) {
    var configuration = TLSConfiguration.makeClientConfiguration()
    configuration.acceptAllKeys()
    configuration.minimumTLSVersion = .tlsv12
    configuration.applicationProtocols = ["http/1.1"]
    configuration.shutdownTimeout = .seconds(1)
    if authorities == nil { try SystemAuthorities.bundle() }
    do {
      if let authorities {
        configuration.trustRoots = .certificates(try NIOSSLCertificate.fromPEMBytes(authorities))
      }
      if let identity {
        let chain = try NIOSSLCertificate.fromPEMBytes(identity.certificateChain)
        configuration.certificateChain = chain.map { .certificate($0) }
        configuration.privateKey = .privateKey(try NIOSSLPrivateKey(bytes: identity.privateKey, format: .pem))
      }
      context = try NIOSSLContext(configuration: configuration)
    } catch {
      throw .tls(FailureText.of(error))
    }
  }

  /// A handler for the first place in a connection's pipeline. `host` is the name or address that the certificate must
  /// state.
  package func handler(host: String) throws(WireError) -> any ChannelHandler {
    do {
      // An address is checked against the addresses in the certificate, and must not be sent as a server name (RFC
      // 6066).
      let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
      return try NIOSSLClientHandler(context: context, serverHostname: isAddress ? nil : host)
    } catch {
      throw .tls(FailureText.of(error))
    }
  }
}
