import Wire

extension HTTPRequest {
  /// The sender of the request, as far as TLS or the kernel vouches for it: `certificate ada`, `user ada`, or through an
  /// attached sidecar `user ada via certificate builder`. Nil for a token, for TCP without a certificate, and for a user
  /// outside of this process's user namespace.
  package var caller: String? {
    switch source {
    case .relay(let caller): caller
    case .socket(let user): UserNames.name(of: user).map { "user \($0)" }
    case .unknown: peerCommonName.map(Self.caller(withCertificate:))
    }
  }

  static func caller(withCertificate name: String) -> String { "certificate \(name)" }
}

extension AttachmentService.Session {
  private static let maxClaimedCharacters = 80

  /// The caller of a relayed request. Only the sidecar vouches for its `client`, so the sidecar is named too.
  func caller(for client: String) -> String? {
    let certificate = commonName.map(HTTPRequest.caller(withCertificate:))
    guard !client.isEmpty else { return certificate }
    let relay = certificate ?? "sidecar \(Self.cut(sidecar))"
    return "\(Self.cut(client)) via \(relay)"
  }

  private static func cut(_ text: String) -> String { String(text.unicodeScalars.prefix(maxClaimedCharacters)) }
}
