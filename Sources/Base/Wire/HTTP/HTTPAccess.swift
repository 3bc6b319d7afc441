/// Decides which plain HTTP requests are served, by their Host header and by the origin that a browser states (etcd's
/// `--host-whitelist` and `--cors`). gRPC requests are not checked, because browsers cannot send them.
package struct HTTPAccess: Sendable {
  /// A rule for requests from web pages. Those that it refuses are not served at all.
  package struct Pages: Sendable {
    package enum Port: Sendable {
      case sidecar
      /// The port of etcd's API.
      case client
    }

    let rule: PageRule
    let port: Port
    /// Called with the host name or the page's origin for which a request was refused.
    let refused: @Sendable (String) -> Void

    package init(_ rule: PageRule, at port: Port, refused: @escaping @Sendable (String) -> Void) {
      self.rule = rule
      self.port = port
      self.refused = refused
    }

    /// With a list in `--cors`, other origins get etcd's answer to a request that changes nothing. They cannot read it.
    fileprivate func refusal(of request: HTTPRequest) -> PageRule.Refusal? {
      let changesNothing = ["GET", "OPTIONS"].contains(request.method) && request.header("upgrade") == nil
      var rule = rule
      if port == .client, rule.origins != [], changesNothing { rule.origins = nil }
      return rule.refusal(of: request)
    }
  }

  /// Names under which a request may address this server, without ports; nil for any. Only useful without TLS: a TLS
  /// client has already verified the name.
  package var hosts: Set<String>?
  /// Origins whose pages may read the answers; nil for any.
  package var origins: Set<String>?
  /// Nil serves all pages, as etcd does.
  package var pages: Pages?
  /// Called with each host name that is not in `hosts`.
  package var refused: @Sendable (String) -> Void

  package init(
    hosts: Set<String>? = nil, origins: Set<String>? = nil, refused: @escaping @Sendable (String) -> Void = { _ in }
  ) {
    self.hosts = hosts
    self.origins = origins
    self.refused = refused
  }

  /// Serves only the web pages that the rule allows.
  package init(pages: PageRule, refused: @escaping @Sendable (String) -> Void = { _ in }) {
    self.init(origins: pages.origins)
    self.pages = Pages(pages, at: .sidecar, refused: refused)
  }

  /// The decision about a request: an immediate answer, or headers to add to the handler's answer.
  enum Verdict {
    case answer(HTTPResponse)
    case serve(headers: [(name: String, value: String)])
  }

  func verdict(on request: HTTPRequest) -> Verdict {
    let name = Self.hostName(request.header("host") ?? "")
    if let hosts, !hosts.contains(name) {
      refused(name)
      return .answer(Self.misdirected(name))
    }
    if let pages, let refusal = pages.refusal(of: request) {
      pages.refused(refusal.subject)
      return .answer(refusal.answer(at: pages.port))
    }
    let headers = corsHeaders(request.header("origin"))
    // A CORS preflight, answered for any path, as in etcd. A sidecar gives this answer only to allowed origins.
    let answersPreflight = pages?.port != .sidecar || !headers.isEmpty
    guard request.method == "OPTIONS", answersPreflight else { return .serve(headers: headers) }
    var answer = HTTPResponse(status: 200, contentType: "text/plain", body: .init())
    answer.headers = headers
    return .answer(answer)
  }

  private func corsHeaders(_ origin: String?) -> [(name: String, value: String)] {
    let allowed: String
    if let origins {
      guard let origin, origins.contains(origin) else { return [] }
      allowed = origin
    } else {
      allowed = "*"
    }
    return [
      ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"), ("access-control-allow-origin", allowed),
      ("access-control-allow-headers", "accept, content-type, authorization"),
    ]
  }

  /// The host of a Host header. If there is a port, it is removed, together with the brackets of an IPv6 address (like
  /// Go's `SplitHostPort`).
  package static func hostName(_ header: String) -> String {
    guard let colon = header.lastIndex(of: ":") else { return header }
    let host = header[..<colon]
    if host.first == "[", host.last == "]" { return String(host.dropFirst().dropLast()) }
    return host.contains(":") || host.contains("[") ? header : String(host)
  }

  /// Answers 421, as etcd does since 3.3.2.
  private static func misdirected(_ name: String) -> HTTPResponse {
    var answer = HTTPResponse.text(
      """
      This request names a host that this server does not go by: "\(name)".

      Requests over TLS are taken under any name. Without TLS the name has to be on the server's list:
        --host-whitelist "\(name)"

      A list of names keeps web pages from reaching the server by a name of their own that leads to its address
      (DNS rebinding, CVE-2018-5702).

      """, status: 421)
    answer.headers.append(("x-content-type-options", "nosniff"))
    return answer
  }
}
