import Primitives
import TextFormats

/// The proxy for a server, from the variables `https_proxy`, `http_proxy` and `no_proxy`, in either case.
package struct ProxySettings: Hashable, Sendable {
  package let host: String
  package let port: Int
  /// The value of `proxy-authorization`.
  package let authorization: String?

  /// Nil if the server is reached directly. One on this machine always is.
  package init?(for server: BucketAddress, environment: [String: String]) throws(BucketFault) {
    func variable(_ name: String) -> String? { environment[name] ?? environment[name.uppercased()] }
    let name = server.isSecure ? "https_proxy" : "http_proxy"
    let exceptions = (variable("no_proxy") ?? "").lowercased().split { $0 == "," || $0 == " " }
    guard let url = variable(name), !url.isEmpty, !server.isLoopback,
      !exceptions.contains(where: { Self.matches($0, server) })
    else { return nil }
    let rest = url.lowercased().hasPrefix("http://") ? url.dropFirst(7) : url[...]
    let at = rest.lastIndex(of: "@")
    // The message leaves out the URL, which may have a password.
    guard !rest.contains("://"),
      let proxy = try? BucketAddress(url: "http://" + (at.map { rest[$0...].dropFirst() } ?? rest))
    else { throw .settings("\(name) is not a valid proxy: write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT") }
    (host, port) = (proxy.host, proxy.port)
    authorization = at.map { at in
      let user = Array(rest[..<at].utf8)
      return "Basic " + Base64.padded(Bytes(PercentEncoding.decoded(user[...]) ?? user))
    }
  }

  /// An exception names a host or its domain, perhaps with a port.
  private static func matches(_ exception: Substring, _ server: BucketAddress) -> Bool {
    let (name, host) = (exception.drop { $0 == "." }, server.host.lowercased())
    return name == "*" || [host, "\(host):\(server.port)"].contains { $0 == name || $0.hasSuffix(".\(name)") }
  }
}
