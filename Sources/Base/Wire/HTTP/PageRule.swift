import NIOCore

/// Decides which web pages may use a server that trusts everybody who can connect to it.
///
/// A browser sends requests to this machine's ports for any page that is opened on it. The page's origin is in `Origin`
/// or, if that is missing, in `Sec-Fetch-Site`; pages cannot change these headers. However, a page can point its own
/// host name at this machine (DNS rebinding), so that its requests look like local ones. The Host header reveals this.
/// Only requests from browsers are checked for it, because other programs reach servers by many names.
package struct PageRule: Sendable, Equatable {
  package enum Refusal: Error, Hashable, Sendable {
    /// The page has another origin; nil if the browser does not state it.
    case origin(String?)
    case host(String)
  }

  /// Allowed origins in addition to this machine's own; nil for all.
  package var origins: Set<String>?
  /// Names of this machine in lower case, in addition to `localhost`.
  package var names: Set<String>
  /// Whether browsers may address this machine by any name. They may over TLS, which has verified the name.
  package var takesAnyHost: Bool

  package init(origins: Set<String>? = [], names: Set<String> = [], takesAnyHost: Bool = false) {
    self.origins = origins
    self.names = Set(names.map { $0.lowercased() })
    self.takesAnyHost = takesAnyHost
  }

  /// Returns nil if the request may be served. Any site may link to the page at `/`, as a chat does for an approver. That
  /// page holds no data, and acts only at a click.
  package func refusal(of request: HTTPRequest) -> Refusal? {
    let header = request.header
    let isForPage = request.method == "GET" && request.path == "/"
    let isLinkToPage = isForPage && header("sec-fetch-dest") == "document"
    let host = (header("host") ?? "").lowercased()
    let site = header("sec-fetch-site")
    if let origins, !isLinkToPage, site != "same-origin" {
      if let origin = header("origin") {
        guard origins.contains(origin) || isOwn(origin, host) else { return .origin(origin) }
      } else if let site, site != "none" {
        // Only a page from the same host on another port is allowed.
        guard site == "same-site", isThisMachine(HTTPAccess.hostName(host)) else { return .origin(nil) }
      }
    }
    let name = HTTPAccess.hostName(host)
    guard !takesAnyHost, !name.isEmpty, Self.isFromBrowser(request) else { return nil }
    return isThisMachine(name) || Self.isAddress(name) ? nil : .host(name)
  }

  /// Whether the page comes from this server or from another one on this machine.
  private func isOwn(_ origin: String, _ host: String) -> Bool {
    guard let scheme = ["http://", "https://"].first(where: { origin.hasPrefix($0) }) else { return false }
    // Some programs append a slash to the origin.
    let authority = origin.dropFirst(scheme.count).prefix { $0 != "/" }.lowercased()
    return !authority.isEmpty && (authority == host || isThisMachine(HTTPAccess.hostName(authority)))
  }

  private func isThisMachine(_ name: String) -> Bool {
    let name = name.last == "." ? String(name.dropLast()) : name
    return name == "localhost" || name.hasSuffix(".localhost") || names.contains(name) || Self.isLoopback(name)
  }

  private static func isLoopback(_ name: String) -> Bool {
    name == "::1" || (name.hasPrefix("127.") && isAddress(name))
  }

  /// An IP address cannot be redirected by DNS rebinding. The all-zero addresses do not count: browsers connect them to
  /// this machine, and then do not state the page's origin.
  private static func isAddress(_ name: String) -> Bool {
    guard let address = try? SocketAddress(ipAddress: name, port: 0) else { return false }
    return !["0.0.0.0", "::", "::ffff:0.0.0.0"].contains(address.ipAddress)
  }

  /// Recognizes browsers by headers that a page can change but not remove.
  private static func isFromBrowser(_ request: HTTPRequest) -> Bool {
    let header = request.header
    if header("sec-fetch-site") != nil { return true }
    // A browser leaves out `Origin` only with these methods, also for a page that has rebound its name.
    let isRead = ["GET", "HEAD"].contains(request.method)
    if !isRead, header("origin") == nil { return false }
    // Node.js sends `sec-fetch-mode` and `accept-language`, but not `sec-fetch-site`.
    if header("sec-fetch-mode") != nil { return false }
    return header("accept-language") != nil || header("user-agent")?.hasPrefix("Mozilla/") ?? false
  }
}

extension PageRule.Refusal {
  /// The error message names the setting that allows such requests.
  func answer(at port: HTTPAccess.Pages.Port) -> HTTPResponse {
    let onlyOwnPages = "only pages of this machine may: \(port == .client ? "--cors" : "--sidecar-cors") lets others in"
    switch self {
    case .origin(let origin?):
      return .problem(403, "a web page of \(origin) has sent this request, and \(onlyOwnPages)", field: "origin")
    case .origin(nil):
      return .problem(
        403, "a web page from elsewhere has sent this request, and \(onlyOwnPages)", field: "sec-fetch-site")
    case .host(let name):
      let remedy =
        port == .client
        ? "add it to --advertise-client-urls, or list the names of all HTTP clients in --host-whitelist"
        : "--sidecar-host-whitelist \(name) adds it"
      return .problem(
        403, "a browser has asked for \(name), which is not a name of this machine: \(remedy)", field: "host")
    }
  }

  /// The origin or the host name, for the log.
  var subject: String {
    switch self {
    case .origin(let origin): origin ?? "another site"
    case .host(let name): name
    }
  }
}
