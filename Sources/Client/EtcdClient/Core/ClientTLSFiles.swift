import Logging
import PKI
import Synchronization
import Wire

/// TLS settings from files, which are read each time the client dials. If they cannot be used, the last valid settings
/// stay in use.
package final class ClientTLSFiles: Sendable {
  private let configuration: EtcdClientConfiguration.TLS
  private let revocations: @Sendable () -> [UInt8]?
  private let logger: Logger
  private let last = Mutex<[String: TLSDialSettings]>([:])

  /// `revocations` returns the lists of the servers' certificates that are not trusted.
  package init(
    _ configuration: EtcdClientConfiguration.TLS, logger: Logger,
    revocations: @escaping @Sendable () -> [UInt8]? = { nil }
  ) {
    self.revocations = revocations
    self.configuration = configuration
    self.logger = logger
  }

  /// Reads files, so it blocks.
  package func settings(for host: String) throws -> TLSDialSettings {
    do {
      let settings = try read(host)
      last.withLock { $0[host] = settings }
      return settings
    } catch {
      guard let former = last.withLock({ $0[host] }) else { throw error }
      logger.warning(
        "TLS files cannot be used; the files that were loaded earlier remain in use", metadata: ["reason": "\(error)"])
      return former
    }
  }

  private func read(_ host: String) throws -> TLSDialSettings {
    let name = configuration.serverName ?? host
    var identity: (certificateChain: PEMSource, privateKey: PEMSource)?
    if let certificate = configuration.certificateFile, let key = configuration.keyFile {
      identity = (.file(certificate), .file(key))
    }
    return try TLSDialSettings(identity: identity, serverName: name, check: try check(name))
  }

  private func check(_ name: String) throws -> TrustCheck {
    if configuration.skipsVerification { return { _ in .success(PeerIdentity(commonName: nil)) } }
    let store = try authorities()
    return { question in
      let occasion: TrustOccasion = question.occasion == .review ? .review : .arrival(currentUnixSeconds())
      return store.verify(
        chainDER: question.chain, purpose: .server, hostName: PeerName(name), occasion: occasion
      ).map { PeerIdentity(commonName: $0.commonName) }.mapError { $0 }
    }
  }

  private func authorities() throws -> TrustStore {
    if let path = configuration.authoritiesFile {
      guard let lists = revocations() else { return try TrustStore.load(caPath: path) }
      return try TrustStore.load(caPath: path, listed: lists)
    }
    do { return try TrustStore.load(caPath: try SystemAuthorities.bundle()) } catch {
      throw EtcdError.configuration("the system's CA certificates cannot be read: \(error)")
    }
  }
}
