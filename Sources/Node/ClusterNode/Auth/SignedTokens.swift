import FoundationEssentials
import Primitives
import StateMachine
import Synchronization
import TextFormats

/// JSON web tokens (RFC 7519) with etcd's claims: `username`, `revision` and `exp`.
package final class SignedTokens: Sendable {
  private struct Header: Codable {
    var alg: String
    var typ: String?
  }

  private struct Claims: Codable {
    var exp: Double?
    var nbf: Double?
    var iat: Double?
    var revision: Double?
    var username: String?
  }

  private struct Known {
    var stamp: AuthStamp
    var notBefore: Double
    var end: Double
  }

  private let key: any TokenKey
  private let ttlSeconds: Int64
  private let known = Mutex<[String: Known]>([:])

  package init(key: any TokenKey, ttlSeconds: Int64) {
    self.key = key
    self.ttlSeconds = ttlSeconds
  }

  /// nil when this member cannot sign. Slow for some keys.
  package func make(for stamp: AuthStamp, at unixSeconds: Int64) -> String? {
    let user = String(decoding: stamp.user.array, as: UTF8.self)
    guard let name = try? JSONEncoder().encode(user) else { return nil }
    // Claims in etcd's order.
    let claims =
      #"{"exp":\#(unixSeconds + ttlSeconds),"revision":\#(stamp.revision),"username":"#
      + String(decoding: name, as: UTF8.self) + "}"
    let message =
      Base64.text(of: Bytes(Array(#"{"alg":"\#(key.algorithm)","typ":"JWT"}"#.utf8))) + "."
      + Base64.text(of: Bytes(Array(claims.utf8)))
    guard let signature = key.sign(Array(message.utf8)) else { return nil }
    return message + "." + Base64.text(of: Bytes(signature))
  }

  /// The user and revision that the token states; nil for a token that another key signed, or that is not valid now.
  package func check(_ token: String, at unixSeconds: Double) -> AuthStamp? {
    guard token.utf8.count <= Limits.maxTokenBytes else { return nil }
    let entry: Known
    if let seen = known.withLock({ $0[token] }) {
      entry = seen
    } else {
      guard let fresh = verify(token) else { return nil }
      entry = fresh
      known.withLock { known in
        if known.count >= Limits.maxKnownTokens { known = [:] }
        known[token] = fresh
      }
    }
    return unixSeconds < entry.end && unixSeconds >= entry.notBefore ? entry.stamp : nil
  }

  private func verify(_ token: String) -> Known? {
    let parts = token.split(separator: ".", omittingEmptySubsequences: false)
    guard parts.count == 3, let signature = Base64.bytes(ofExactly: parts[2])?.array,
      let header: Header = Self.decode(parts[0]), header.alg == key.algorithm,
      key.isValid(signature, of: Array("\(parts[0]).\(parts[1])".utf8)),
      let claims: Claims = Self.decode(parts[1]), let user = claims.username, let number = claims.revision,
      let revision = UInt64(exactly: number.rounded(.towardZero))
    else { return nil }
    return Known(
      stamp: AuthStamp(user: Bytes(user), revision: revision),
      notBefore: max(claims.nbf ?? -.infinity, claims.iat ?? -.infinity), end: claims.exp ?? .infinity)
  }

  private static func decode<T: Decodable>(_ part: Substring) -> T? {
    Base64.bytes(ofExactly: part).flatMap { try? JSONDecoder().decode(T.self, from: Data($0.array)) }
  }
}
