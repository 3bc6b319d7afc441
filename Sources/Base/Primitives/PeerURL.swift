import FoundationEssentials

/// A URL under which members reach each other: `http://host:port`, `https://[::1]:2380`. All members compare and hash
/// its `description`, the normalized form.
package struct PeerURL: Hashable, Sendable, CustomStringConvertible {
  package enum Fault: Error, Hashable, Sendable {
    case scheme
    case authority
    case path
  }

  package var isSecure: Bool
  package var host: String
  package var port: Int

  /// etcd's rules (`types.NewURLs`): http or https, host and port, no path but a slash.
  /// - Parameter needsPort: if false, a missing port is that of the scheme.
  package init(_ text: String, needsPort: Bool = true) throws(Fault) {
    if text.hasPrefix("https://") {
      isSecure = true
    } else if text.hasPrefix("http://") {
      isSecure = false
    } else {
      throw .scheme
    }
    var authority = text.dropFirst(isSecure ? 8 : 7)
    if authority.last == "/" { authority.removeLast() }
    guard !authority.contains("/") else { throw .path }
    let standardPort = isSecure ? 443 : 80
    guard let (host, port) = Self.split(authority, standardPort: needsPort ? nil : standardPort) else {
      throw .authority
    }
    self.host = host
    self.port = port
  }

  package var description: String {
    (isSecure ? "https://" : "http://") + (host.contains(":") ? "[\(host)]" : host) + ":\(port)"
  }

  /// The normalized URLs, sorted, without duplicates; nil when the list is empty or one is not a valid peer URL.
  package static func list(_ texts: [String]) -> [String]? {
    var urls: Set<String> = []
    for text in texts {
      do throws(Fault) { urls.insert(try PeerURL(text).description) } catch { return nil }
    }
    return urls.isEmpty ? nil : urls.sorted()
  }

  /// The URLs that lead to none of `others`. As in etcd, two URLs are equal if their texts are, or if they have the
  /// same scheme, port and address. `localhost` is not resolved.
  /// - Parameter addresses: the addresses of a name or an address, each in one canonical form.
  package static func urls(
    _ texts: [String], missingIn others: [String], addresses: (_ host: String) -> [String]
  ) -> [String] {
    let candidates = others.compactMap { try? PeerURL($0) }.filter { $0.host != "localhost" }
    return texts.filter { text in
      guard !others.contains(text) else { return false }
      guard let url = try? PeerURL(text), url.host != "localhost" else { return true }
      return !candidates.contains { other in
        other.isSecure == url.isSecure && other.port == url.port
          && !Set(addresses(other.host)).isDisjoint(with: addresses(url.host))
      }
    }
  }

  /// `host:port` or `[v6]:port`; nil for anything else. With a `standardPort`, the port may be missing. The host stays as
  /// it is written, also the `%` before the zone of an IPv6 address.
  package static func split(_ authority: some StringProtocol, standardPort: Int? = nil) -> (host: String, port: Int)? {
    guard !authority.contains(where: { "@/?#".contains($0) }), authority.last != ":",
      let parts = URLComponents(string: "//" + String(authority).replacing("%", with: "%25")),
      let port = parts.rangeOfPort == nil ? standardPort : parts.port, (0...65_535).contains(port)
    else { return nil }
    // In a program that links all of Foundation, `parts.host` turns `xn--tda.de` into `ü.de`.
    let colon = parts.rangeOfPort == nil ? nil : authority.lastIndex(of: ":")
    let written = String(authority[..<(colon ?? authority.endIndex)])
    guard written.hasPrefix("[") == written.hasSuffix("]") else { return nil }
    let host = written.hasPrefix("[") ? String(written.dropFirst().dropLast()) : written
    return host.isEmpty ? nil : (host, port)
  }
}
