import ClusterNode
import NIOEmbedded
import Testing
import Wire

/// The page at `/` of the node's own ports. Tests/EndToEnd/insight/test_page.py opens it in a browser.
@Suite struct NodePageTests {
  private let loop = EmbeddedEventLoop()

  private func page(
    _ sidecar: NodePage.Sidecar?, host: String = "127.0.0.1:2381", isSecure: Bool = false, name: String = "n0"
  ) throws -> HTTPResponse {
    try ask(
      NodePage(name: name, version: "1.2", sidecar: sidecar).added(to: HTTPRouter(), isSecure: isSecure),
      headers: [("Host", host)])
  }

  private func ask(
    _ router: HTTPRouter, _ method: String = "GET", headers: [(name: String, value: String)] = []
  ) throws -> HTTPResponse {
    let responder = HTTPEndpointTests.Responder(loop)
    router.dispatch(HTTPRequest(method: method, path: "/", headers: headers), responder)
    return try #require(responder.response)
  }

  private func sidecar(_ host: String, isSecure: Bool = false) -> NodePage.Sidecar {
    NodePage.Sidecar(door: NodePage.Door(isSecure: isSecure, host: host, port: 7379), command: "leasehold open")
  }

  @Test("It names the node and links to what its port serves")
  func links() throws {
    let page = try page(nil, name: "<b>&\"n\"")
    let text = String(buffer: page.body)
    #expect(page.status == 200 && text.contains("Leasehold 1.2"))
    #expect(text.contains("<h1>&lt;b&gt;&amp;&quot;n&quot;</h1>"))
    for path in ["/metrics", "/health", "/readyz?verbose", "/version"] { #expect(text.contains("href=\"\(path)\"")) }
    #expect(!text.contains("sidecar") && !text.contains("<script"))
    let policy = try #require(page.headers.first { $0.name == "content-security-policy" }?.value)
    #expect(policy.contains("default-src 'none'") && !policy.contains("unsafe") && !policy.contains("script"))
  }

  @Test(
    "It links to the sidecar's page where a browser may follow, and otherwise says how to get there",
    arguments: [
      ("127.0.0.1", "127.0.0.1:2381", "href=\"http://127.0.0.1:7379/#//store\""),
      ("127.0.0.1", "localhost:2381", "href=\"http://localhost:7379/#//store\""),
      ("0.0.0.0", "localhost:2381", "href=\"http://localhost:7379/"),
      ("::1", "[::1]:2381", "href=\"http://[::1]:7379/"),
      ("::1", "127.0.0.1:2381", "<code>http://[::1]:7379/#//store</code>"),
      ("0.0.0.0", "build1:2381", "<code>http://build1:7379/#//store</code>"),
      ("127.0.0.1", "build1:2381", "<code>leasehold open</code>"),
      ("0.0.0.0", "", "<code>leasehold open</code>"),
    ])
  func way(_ listening: String, _ host: String, _ expected: String) throws {
    let page = try page(sidecar(listening), host: host)
    #expect(String(buffer: page.body).contains(expected))
  }

  @Test("A page with TLS does not link to one without, because browsers count them as different sites")
  func schemes() throws {
    let plain = try page(sidecar("127.0.0.1"), isSecure: true)
    #expect(String(buffer: plain.body).contains("<code>http://127.0.0.1:7379/#//store</code>"))
    let secure = try page(sidecar("127.0.0.1", isSecure: true), isSecure: true)
    #expect(String(buffer: secure.body).contains("href=\"https://127.0.0.1:7379/"))
  }

  @Test("For a sidecar on a Unix socket it shows the command")
  func unixSocket() throws {
    let sidecar = NodePage.Sidecar(door: nil, command: "leasehold open --api 'unix:/a b'")
    let text = String(buffer: try page(sidecar).body)
    #expect(text.contains("<pre><code>leasehold open --api 'unix:/a b'</code></pre>"))
  }

  @Test("On the client port only browsers get it; all others get 404, as from etcd")
  func clientPort() throws {
    let router = NodePage(name: "n0", version: "1", sidecar: nil)
      .added(to: HTTPRouter(), isSecure: false, hasEtcdClients: true)
    let browser: [(name: String, value: String)] = [("Accept", "text/html,application/xhtml+xml;q=0.9,*/*;q=0.8")]
    #expect(try ask(router, headers: browser).status == 200)
    for accept in ["*/*", "application/json"] {
      #expect(try ask(router, headers: [("Accept", accept)]).status == 404, "\(accept)")
    }
    for method in ["GET", "HEAD", "POST", "PUT", "DELETE"] {
      #expect(try ask(router, method).status == 404, "\(method)")
    }
  }
}
