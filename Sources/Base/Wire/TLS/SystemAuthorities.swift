import Glibc

/// The certificates that the system trusts.
package enum SystemAuthorities {
  /// On Debian, Red Hat, SUSE and Alpine.
  private static let bundles = [
    "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
  ]

  /// Throws if there is none, because a failed handshake would blame the server.
  @discardableResult
  package static func bundle() throws(WireError) -> String {
    if let path = bundles.first(where: { access($0, R_OK) == 0 }) { return path }
    throw .tls(
      """
      this system has no bundle of certificate authorities, such as \(bundles[0]): install ca-certificates, or name \
      the file with the server's authority
      """)
  }
}
