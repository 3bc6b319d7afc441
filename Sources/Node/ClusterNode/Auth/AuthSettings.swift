import Primitives

/// Authentication settings of this member. Users, roles and permissions belong to the cluster's state.
package struct AuthSettings: Sendable {
  package enum Tokens: Sendable {
    /// Random tokens, which every member learns from the log.
    case simple
    /// Signed tokens, which every member that has the key can verify.
    case signed(SignedTokens)
  }

  package var tokens = Tokens.simple
  /// The common name in a client's certificate is its user (`--client-cert-auth`).
  package var namesComeFromCertificates = false
  /// nil: this member cannot check passwords.
  package var passwords: (any PasswordScheme)?
  /// Receives refusals.
  package var audit: AuthAudit?

  package init() {}
}

/// Hashes and checks passwords. Both methods are slow on purpose and run on threads of their own.
package protocol PasswordScheme: Sendable {
  /// nil when hashing fails.
  func hash(_ password: [UInt8]) -> [UInt8]?
  func matches(_ password: [UInt8], _ hash: [UInt8]) -> Bool
}

/// A key that signs tokens and verifies their signatures.
package protocol TokenKey: Sendable {
  /// The algorithm's name in JSON web tokens (RFC 7518, §3.1).
  var algorithm: String { get }
  /// nil when only the public key is known.
  func sign(_ message: [UInt8]) -> [UInt8]?
  func isValid(_ signature: [UInt8], of message: [UInt8]) -> Bool
}
