import FoundationEssentials
import NIOCore
import PKI
import Primitives
import TextFormats
import Wire

/// The page for people at `/` of the node's HTTP ports: which node this is, and where the answers for people and
/// programs are. etcd answers 404 there, so on the client port only browsers get the page.
package struct NodePage: Sendable {
  /// How a browser gets to the sidecar's page.
  package struct Sidecar: Sendable {
    /// Where the sidecar's API listens on TCP; nil for a Unix socket, which browsers do not open.
    package var door: Door?
    /// Shows the sidecar's page on this machine.
    package var command: String

    package init(door: Door?, command: String) {
      self.door = door
      self.command = command
    }
  }

  package struct Door: Sendable {
    package var isSecure: Bool
    /// As configured: an address of this machine, or one that stands for all of them.
    package var host: String
    package var port: Int

    package init(isSecure: Bool, host: String, port: Int) {
      self.isSecure = isSecure
      self.host = host
      self.port = port
    }
  }

  private let name: String
  private let version: String
  /// Nil without caches.
  private let sidecar: Sidecar?

  package init(name: String, version: String, sidecar: Sidecar?) {
    self.name = name
    self.version = version
    self.sidecar = sidecar
  }

  /// Returns the same routes and the page.
  /// - Parameter isSecure: whether the port has TLS.
  /// - Parameter hasEtcdClients: whether other clients than browsers get etcd's answer.
  package func added(to router: HTTPRouter, isSecure: Bool, hasEtcdClients: Bool = false) -> HTTPRouter {
    var router = router
    router.on("GET", "/") { request, responder in
      guard !hasEtcdClients || request.header("accept")?.contains("text/html") == true else {
        return responder.respond(Self.nothing)
      }
      responder.respond(answer(to: HTTPAccess.hostName(request.header("host") ?? ""), isSecure: isSecure))
    }
    guard hasEtcdClients else { return router }
    for method in ["POST", "PUT", "DELETE"] {
      router.on(method, "/") { _, responder in responder.respond(Self.nothing) }
    }
    return router
  }

  private static var nothing: HTTPResponse { .problem(404, "nothing is served at /") }

  private func answer(to host: String, isSecure: Bool) -> HTTPResponse {
    var response = HTTPResponse(
      status: 200, contentType: "text/html; charset=utf-8",
      body: ByteBuffer(string: html(for: host, isSecure: isSecure)))
    response.headers += Self.headers
    return response
  }

  /// The page has no script, and its style is allowed by its hash.
  private static let headers: [(name: String, value: String)] = [
    (
      "content-security-policy",
      """
      default-src 'none'; style-src 'sha256-\(Base64.padded(Bytes(SHA256.digest(of: Array(style.utf8)))))'; \
      img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'
      """
    ),
    ("referrer-policy", "no-referrer"), ("x-content-type-options", "nosniff"), ("cache-control", "no-cache"),
    ("vary", "accept"),
  ]
}

// MARK: The sidecar's page

extension NodePage.Door {
  /// What a browser can do that has reached this page under the name `host`.
  enum Way: Hashable, Sendable {
    case link(String)
    /// The sidecar refuses links from pages of another site (see `PageRule`), but not an address that is typed.
    case address(String)
    /// The API listens only for this machine, and the browser is on another one.
    case closed
  }

  func way(from page: String, isSecure isPageSecure: Bool) -> Way {
    let isLocal = Self.isLoopback(host)
    if page.isEmpty || isLocal && !Self.isLoopback(page) { return .closed }
    let isForAll = ["0.0.0.0", "::", ""].contains(host)
    let name = isForAll || (isLocal && page == "localhost") ? page : host
    let url = "\(isSecure ? "https" : "http")://\(name.contains(":") ? "[\(name)]" : name):\(port)/"
    return isSecure == isPageSecure && name == page && Self.isLoopback(page) ? .link(url) : .address(url)
  }

  private static func isLoopback(_ host: String) -> Bool {
    host == "localhost" || host == "::1" || host.hasPrefix("127.")
  }
}

// MARK: HTML

extension NodePage {
  private static let style = """
    :root { --paper: #fcfcfa; --ink: #1b1d1f; --soft: #5b6067; --line: #e2e3df; --code: #e6e8e6; --accent: #0b6b72; }
    @media (prefers-color-scheme: dark) {
      :root { --paper: #15181a; --ink: #e4e6e6; --soft: #9ba2a8; --line: #2c3134; --code: #2a2f32; --accent: #58bdc3; }
    }
    body {
      margin: 0 auto; max-width: 40rem; padding: 1.5rem 1.25rem 3rem; background: var(--paper); color: var(--ink);
      font: 14px/1.45 system-ui, sans-serif;
    }
    h1 { font-size: 21px; line-height: 1.3; font-weight: 600; margin: 0; overflow-wrap: anywhere; }
    h2 { font-size: 14px; font-weight: 650; margin: 2rem 0 .4rem; }
    p { margin: 0 0 .6rem; }
    p, dd { color: var(--soft); }
    a { color: var(--accent); text-underline-offset: 2px; }
    :focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; border-radius: 2px; }
    dl { display: grid; grid-template-columns: 5.5rem 1fr; margin: 0; }
    dt, dd { margin: 0; padding: .35rem 0; border-bottom: 1px solid var(--line); }
    code { font: 12.5px/1.45 ui-monospace, "SF Mono", Menlo, Consolas, "DejaVu Sans Mono", monospace; }
    pre { margin: 0; padding: .5rem .7rem; background: var(--code); border-radius: 4px; }
    pre { white-space: pre-wrap; overflow-wrap: anywhere; }

    """

  private static let icon =
    "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Cpath fill='%230b6b72' "
    + "d='M1 2h4v12H1zM6 6h4v8H6zM11 10h4v4h-4z'/%3E%3C/svg%3E"

  /// Paths with what is there. `verbose` lists the checks one by one.
  private static let links = [
    ("/health", "/health", "whether this member serves requests"),
    ("/readyz?verbose", "/readyz", "the result of each readiness check"),
    ("/metrics", "/metrics", "figures for Prometheus"),
    ("/version", "/version", "the version of etcd whose API this node speaks"),
  ]

  private func html(for host: String, isSecure: Bool) -> String {
    let title = Self.escaped(name)
    let links = Self.links.map { "<dt><a href=\"\($0)\">\($1)</a></dt><dd>\($2)</dd>\n" }.joined()
    return """
      <!doctype html>
      <html lang="en">
      <head>
      <meta charset="utf-8">
      <meta name="viewport" content="width=device-width, initial-scale=1">
      <meta name="color-scheme" content="light dark">
      <title>\(title) – Leasehold</title>
      <link rel="icon" href="\(Self.icon)">
      <style>\(Self.style)</style>
      </head>
      <body>
      <h1>\(title)</h1>
      <p>A node of Leasehold \(Self.escaped(version))</p>
      <dl>
      \(links)</dl>
      \(sidecar.map { part(on: $0, for: host, isSecure: isSecure) } ?? "")</body>
      </html>

      """
  }

  private func part(on sidecar: Sidecar, for host: String, isSecure: Bool) -> String {
    let title = "<h2>Caches and store</h2>\n"
    let summary = "The sidecar’s page shows what the caches will delete, and the store with its members and leases."
    switch sidecar.door?.way(from: host, isSecure: isSecure) ?? .closed {
    case .link(let url):
      let url = Self.escaped(url)
      return title + """
        <dl>
        <dt><a href="\(url)">Caches</a></dt><dd>what they will delete, and when</dd>
        <dt><a href="\(url)#//store">Store</a></dt><dd>members, leader, lag, leases by deadline, alarms</dd>
        </dl>

        """
    case .address(let url):
      return title + """
        <p>\(summary) A link from here cannot open that page. Type this address into the browser:</p>
        <pre><code>\(Self.escaped(url))#//store</code></pre>

        """
    case .closed:
      return title + """
        <p>\(summary) This command on the node’s machine prints its address:</p>
        <pre><code>\(Self.escaped(sidecar.command))</code></pre>

        """
    }
  }

  /// Text for a place between tags, or in double quotes within one.
  private static func escaped(_ text: String) -> String {
    text.reduce(into: "") { escaped, character in
      switch character {
      case "&": escaped += "&amp;"
      case "<": escaped += "&lt;"
      case ">": escaped += "&gt;"
      case "\"": escaped += "&quot;"
      default: escaped.append(character)
      }
    }
  }
}
