import Logging
import PKI
import Synchronization

/// The TLS settings of every client that dials a server. Their files are read again when they have changed. If they cannot
/// be used then, the last valid settings stay in use, with the present revocation lists.
package final class ClientTLSFiles: Sendable {
  package struct Choices: Hashable, Sendable {
    /// Nil for the system's authorities.
    package var authoritiesFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    /// The name that the server's certificate must have; nil for the dialled host.
    package var serverName: String?
    package var skipsVerification = false

    package init(authoritiesFile: String? = nil, certificateFile: String? = nil, keyFile: String? = nil) {
      self.authoritiesFile = authoritiesFile
      self.certificateFile = certificateFile
      self.keyFile = keyFile
    }
  }

  private struct Loaded {
    var stamps: [FileStamp?]
    var revocations: [UInt8]?
    var identity: (certificateChain: PEMSource, privateKey: PEMSource)?
    /// Nil if the server is not verified.
    var trust: TrustStore?
  }

  private let choices: Choices
  private let revocations: @Sendable () -> [UInt8]?
  private let logger: Logger?
  private let last = Mutex<Loaded?>(nil)

  /// `revocations` returns the lists of the servers' certificates that are not trusted.
  package init(_ choices: Choices, logger: Logger?, revocations: @escaping @Sendable () -> [UInt8]? = { nil }) {
    self.choices = choices
    self.revocations = revocations
    self.logger = logger
  }

  /// Reads the files at once, and throws an error that names the one that cannot be used.
  package convenience init(loading choices: Choices) throws {
    self.init(choices, logger: nil)
    _ = try current()
  }

  /// May read files, so it blocks.
  package func settings(for host: String) throws -> TLSDialSettings {
    let loaded = try current()
    let name = choices.serverName ?? host
    return try TLSDialSettings(identity: loaded.identity, serverName: name) { [trust = loaded.trust] question in
      guard let trust else { return .success(PeerIdentity(commonName: nil)) }
      let occasion: TrustOccasion = question.occasion == .review ? .review : .arrival(currentUnixSeconds())
      return trust.verify(chainDER: question.chain, purpose: .server, hostName: PeerName(name), occasion: occasion)
        .map { PeerIdentity(commonName: $0.commonName) }.mapError { $0 }
    }
  }

  private func current() throws -> Loaded {
    let former = last.withLock { $0 }
    do {
      let loaded = try read(unlessLike: former)
      last.withLock { $0 = loaded }
      return loaded
    } catch {
      guard let former else { throw error }
      logger?.warning(
        "TLS files cannot be used; the files that were loaded earlier remain in use", metadata: ["reason": "\(error)"])
      let kept: Loaded = withPresentLists(former)
      last.withLock { $0 = kept }
      return kept
    }
  }

  private func withPresentLists(_ former: Loaded) -> Loaded {
    guard choices.authoritiesFile != nil, let lists = revocations(), lists != former.revocations else { return former }
    // If the lists are what cannot be used, the caller has logged that.
    guard let trust = try? former.trust?.withLists(lists) else { return former }
    var loaded: Loaded = former
    loaded.revocations = lists
    loaded.trust = trust
    return loaded
  }

  private func read(unlessLike former: Loaded?) throws -> Loaded {
    let authorities = choices.skipsVerification ? nil : try choices.authoritiesFile ?? SystemAuthorities.bundle()
    let paths = [authorities, choices.certificateFile, choices.keyFile].compactMap(\.self)
    let lists = choices.authoritiesFile == nil ? nil : revocations()
    var loaded = Loaded(stamps: paths.map(FileStamp.init), revocations: lists)
    if let former, former.stamps == loaded.stamps, former.revocations == lists { return former }
    if let certificate = choices.certificateFile, let key = choices.keyFile {
      loaded.identity = try Self.identity(certificatePath: certificate, keyPath: key)
    }
    loaded.trust = try authorities.map { path in
      try lists.map { try TrustStore.load(caPath: path, listed: $0) } ?? TrustStore.load(caPath: path)
    }
    return loaded
  }

  /// Loads what a client shows to servers.
  package static func identity(
    certificatePath: String, keyPath: String
  ) throws(PKIError) -> (certificateChain: PEMSource, privateKey: PEMSource) {
    try CertificatesInUse.load(certificatePath: certificatePath, keyPath: keyPath) { pair in
      _ = try TLSSettings.readPair(.bytes(pair.chainPEM), .bytes(pair.key.pem))
      return (.bytes(pair.chainPEM), .bytes(pair.key.pem))
    }
  }
}
