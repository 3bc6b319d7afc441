import Primitives

/// The client address of a member.
public struct EtcdEndpoint: Hashable, Sendable, CustomStringConvertible {
  public enum Target: Hashable, Sendable {
    case tcp(host: String, port: Int)
    case unix(path: String)
  }

  public var target: Target
  /// Whether to use TLS; only for TCP.
  public var isSecure: Bool

  public init(host: String, port: Int, isSecure: Bool = false) {
    target = .tcp(host: host, port: port)
    self.isSecure = isSecure
  }

  public init(unixPath: String) {
    target = .unix(path: unixPath)
    isSecure = false
  }

  /// Parses `http://host:port`, `https://host:port`, `unix:/path`, `unix:///path`, or `host:port` (cleartext). The port
  /// is optional and defaults to 2379.
  public init(_ text: String) throws(EtcdError) {
    if text.hasPrefix("unix:") {
      var path = text.dropFirst("unix:".count)
      if path.hasPrefix("//") { path = path.dropFirst(2) }
      guard !path.isEmpty else { throw .configuration("the endpoint \(text) names no path") }
      self.init(unixPath: String(path))
      return
    }
    var rest = text[...]
    var isSecure = false
    if let scheme = rest.firstRange(of: "://") {
      switch rest[..<scheme.lowerBound] {
      case "http": break
      case "https": isSecure = true
      default: throw .configuration("the endpoint \(text) is neither http, https nor unix")
      }
      rest = rest[scheme.upperBound...]
    }
    if rest.hasSuffix("/") { rest = rest.dropLast() }
    guard let (host, port) = PeerURL.split(rest, standardPort: 2379), port > 0 else {
      throw .configuration("the endpoint \(text) is not of the form https://host:port")
    }
    self.init(host: host, port: port, isSecure: isSecure)
  }

  public var description: String {
    switch target {
    case .tcp(let host, let port): (isSecure ? "https://" : "http://") + Self.authority(host, port)
    case .unix(let path): "unix:\(path)"
    }
  }

  /// The value of the `:authority` header.
  var authority: String {
    switch target {
    case .tcp(let host, let port): Self.authority(host, port)
    case .unix: "localhost"
    }
  }

  private static func authority(_ host: String, _ port: Int) -> String {
    host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
  }
}
