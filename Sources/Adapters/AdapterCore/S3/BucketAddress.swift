import Primitives
import TextFormats

/// Where a bucket is: its server, and the bucket's name in the path (`https://server/bucket/key`) or in the host
/// (`https://bucket.server/key`).
package struct BucketAddress: Hashable, Sendable {
  package enum Style: String, Hashable, Sendable {
    /// In the host on Amazon's servers, otherwise in the path.
    case auto
    case path
    case virtual
  }

  package let isSecure: Bool
  package let host: String
  package let port: Int
  /// Percent-encoded, from the first slash on, without a slash at its end.
  private let base: String

  /// - Parameter endpoint: a URL with a scheme, perhaps with a port and a path.
  package init(bucket: String, endpoint: String, style: Style = .auto) throws(BucketFault) {
    let server = try BucketAddress(url: endpoint)
    let isVirtual: Bool =
      switch style {
      case .auto: server.isAmazon && Self.isHostLabel(bucket)
      case .path: false
      case .virtual: true
      }
    (isSecure, port) = (server.isSecure, server.port)
    host = isVirtual ? "\(bucket).\(server.host)" : server.host
    base = server.base + (isVirtual ? "" : "/" + PercentEncoding.encoded(bucket.utf8))
  }

  /// The place that a URL names.
  package init(url: String) throws(BucketFault) {
    func wrong(_ why: String) -> BucketFault { .settings("the endpoint '\(url)' is not usable: \(why)") }
    let scheme = url.prefix { $0 != ":" }.lowercased()
    let rest = url.dropFirst(scheme.count)
    guard scheme == "http" || scheme == "https", rest.hasPrefix("://") else {
      throw wrong("it must start with http:// or https://")
    }
    let authority = rest.dropFirst(3).prefix { $0 != "/" }
    guard !authority.contains(where: { "@?# ".contains($0) }) else {
      throw wrong("only host, port and path are expected")
    }
    var path = rest.dropFirst(3 + authority.count)
    while path.hasSuffix("/") { path.removeLast() }
    isSecure = scheme == "https"
    guard let place = PeerURL.split(authority, standardPort: isSecure ? 443 : 80), place.port > 0
    else { throw wrong("it must name a host, perhaps with a port") }
    (host, port, base) = (place.host, place.port, String(path))
  }

  /// Where a redirect of a request for `key` says the bucket is. Nil if it leads to another object, or away from TLS.
  package func redirected(to location: String, key: Bytes?) -> BucketAddress? {
    var url = location.prefix { $0 != "?" }
    if let key {
      let own = path(of: key).dropFirst(base.count)
      guard url.hasSuffix(own) else { return nil }
      url = url.dropLast(own.count)
    }
    guard let other = try? BucketAddress(url: String(url)), other.isSecure || !isSecure else { return nil }
    return other
  }

  /// The scheme, host and port.
  package var server: String { (isSecure ? "https://" : "http://") + authority }

  var isLoopback: Bool {
    let isIPv4Loopback = host.hasPrefix("127.") && host.allSatisfy { $0.isNumber || $0 == "." }
    return host == "localhost" || host == "::1" || isIPv4Loopback
  }

  /// Amazon's own servers. They delete on condition that an object is unchanged; of others that is not known.
  package var isAmazon: Bool { Self.isAmazon(host) }

  private static func isAmazon(_ host: String) -> Bool {
    // Load balancers and machines of customers are in the same domain.
    AmazonDomains.labels(of: host[...])?.contains { $0 == "s3" || $0.hasPrefix("s3-") } == true
  }

  /// A certificate for `*.server` covers one label only, so a bucket with dots stays in the path.
  private static func isHostLabel(_ bucket: String) -> Bool {
    !bucket.isEmpty
      && bucket.utf8.allSatisfy { byte in
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"): true
        default: false
        }
      }
  }

  /// The value of the `host` header.
  package var authority: String {
    let name = host.contains(":") ? "[\(host)]" : host
    return port == (isSecure ? 443 : 80) ? name : "\(name):\(port)"
  }

  /// The percent-encoded path of an object, or of the bucket.
  package func path(of key: Bytes?) -> String {
    guard let key else { return base.isEmpty ? "/" : base }
    return "\(base)/\(PercentEncoding.encoded(key.array, keepsSlashes: true))"
  }
}
