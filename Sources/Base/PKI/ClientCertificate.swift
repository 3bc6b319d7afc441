import CLibcrypto

/// Says why a client's certificate is not accepted. TLS tells the client only that it was refused.
package struct ClientCertificate: Sendable {
  private let path: String
  private let notBefore: Int64
  private let notAfter: Int64
  private let isForClients: Bool

  /// The times are in seconds since 1970.
  package init(path: String, notBefore: Int64, notAfter: Int64, isForClients: Bool) {
    self.path = path
    self.notBefore = notBefore
    self.notAfter = notAfter
    self.isForClients = isForClients
  }

  /// Nil if the certificate is valid now, and no server has refused it.
  package func fault(isRefused: Bool, at now: Int64 = currentUnixSeconds()) -> String? {
    if notAfter <= now {
      return """
        the certificate \(path) expired on \(utcText(notAfter)): replace it with a new one, which \
        `leasehold cluster renew` or `leasehold pki issue` makes
        """
    }
    if notBefore > now {
      return "the certificate \(path) is not valid before \(utcText(notBefore)): check this machine's clock"
    }
    guard isRefused else { return nil }
    guard isForClients else {
      return """
        the certificate \(path) is refused, because it is not for clients: replace it with one whose extended key \
        usage has clientAuth, as `leasehold pki issue --client` makes it
        """
    }
    return """
      the certificate \(path) is refused: it has been revoked, or the server does not trust it. The server's log \
      says which. `leasehold cluster attach` or `leasehold pki issue` makes a new one
      """
  }
}

extension Certificate {
  /// Whether its key usages let a client show it.
  package var isForClients: Bool { X509_check_purpose(pointer, X509_PURPOSE_SSL_CLIENT, 0) == 1 }
}
