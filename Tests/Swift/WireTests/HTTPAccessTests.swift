import NIOCore
import NIOEmbedded
import Testing
import Wire

/// Which browser requests are served, over both versions of HTTP. gRPC requests are not checked.
@Suite struct HTTPAccessTests {
  private static func services(
    hosts: Set<String>? = nil, origins: Set<String>? = nil, _ journal: Journal = Journal()
  ) -> WireServices {
    var services = testServices(journal)
    services.access = HTTPAccess(hosts: hosts, origins: origins) { journal.note("refused \($0)") }
    return services
  }

  /// The answer to one HTTP/1.1 request.
  private func ask(_ services: WireServices, _ head: String) throws -> String {
    let channel = EmbeddedChannel()
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    try WirePipeline.installHTTP(on: channel, services: services)
    try channel.writeInbound(ByteBuffer(string: head + "\r\n\r\n"))
    channel.embeddedEventLoop.run()
    var text = ""
    while let bytes = try channel.readOutbound(as: ByteBuffer.self) { text += String(buffer: bytes) }
    return text
  }

  @Test(
    "Only requests for allowed hosts are served",
    arguments: [
      ("a.example", true), ("a.example:2379", true), ("[::1]:2379", true), ("::1", true), ("b.example", false),
      ("a.example.evil", false), ("A.EXAMPLE", false), ("", false), ("[::1", false),
    ])
  func hosts(header: String, isServed: Bool) throws {
    let journal = Journal()
    let services = Self.services(hosts: ["a.example", "::1"], journal)
    let answer = try ask(services, "GET /hello HTTP/1.1\r\nHost: \(header)")
    #expect(answer.hasPrefix(isServed ? "HTTP/1.1 200 " : "HTTP/1.1 421 Misdirected Request\r\n"))
    #expect(journal.all.count == (isServed ? 0 : 1))
    let client = try joinedClient(services)
    let id = try client.request([(":method", "GET"), (":scheme", "http"), (":path", "/hello"), (":authority", header)])
    #expect(client.answers[id]!.headers[":status"] == (isServed ? "200" : "421"))
    let call = try client.call("/test.Echo/Say", [[1]])
    #expect(client.answers[call]!.grpcStatus == "0", "no browser uses gRPC")
  }

  @Test("A refused request is not served, and the answer says what to do")
  func refusal() throws {
    let answer = try ask(Self.services(hosts: ["a"]), "GET /hello HTTP/1.1\r\nHost: evil.example:80")
    #expect(answer.contains("content-type: text/plain; charset=utf-8\r\n"))
    #expect(answer.contains("--host-whitelist \"evil.example\"") && !answer.contains("hello"))
    #expect(!answer.contains("access-control"))
  }

  @Test("The host of an absolute URL overrides the Host header")
  func absoluteURL() throws {
    let services = Self.services(hosts: ["a"])
    for target in ["http://a/hello", "HTTP://a:2379/hello?x=1"] {
      #expect(try ask(services, "GET \(target) HTTP/1.1\r\nHost: evil.example").hasPrefix("HTTP/1.1 200 "))
    }
    #expect(try ask(services, "GET http://evil.example/hello HTTP/1.1\r\nHost: a").hasPrefix("HTTP/1.1 421 "))
    #expect(try ask(services, "GET http://a HTTP/1.1\r\nHost: a").hasPrefix("HTTP/1.1 404 "))
  }

  private let allowed =
    "access-control-allow-methods: POST, GET, OPTIONS, PUT, DELETE\r\naccess-control-allow-origin: "

  @Test("Answers allow all origins unless some are named")
  func origins() throws {
    for path in ["/hello", "/nowhere", "/count"] {
      let answer = try ask(Self.services(), "GET \(path) HTTP/1.1\r\nHost: x")
      #expect(answer.contains(allowed + "*\r\naccess-control-allow-headers: accept, content-type, authorization\r\n"))
    }
    let services = Self.services(origins: ["https://a.example"])
    let known = try ask(services, "GET /hello HTTP/1.1\r\nHost: x\r\nOrigin: https://a.example")
    #expect(known.contains(allowed + "https://a.example\r\n") && known.hasSuffix("hello\n"))
    for origin in ["Origin: https://b.example", "Origin: null", "X: y"] {
      let answer = try ask(services, "GET /hello HTTP/1.1\r\nHost: x\r\n\(origin)")
      #expect(answer.hasPrefix("HTTP/1.1 200 ") && !answer.contains("access-control"))
    }
    let client = try joinedClient(services)
    let id = try client.request([
      (":method", "GET"), (":scheme", "http"), (":path", "/hello"), (":authority", "x"),
      ("origin", "https://a.example"),
    ])
    #expect(client.answers[id]!.headers["access-control-allow-origin"] == "https://a.example")
  }

  @Test("A preflight request is answered on any path")
  func preflight() throws {
    let services = Self.services(origins: ["https://a.example"])
    for path in ["/hello", "/nowhere"] {
      let known = try ask(services, "OPTIONS \(path) HTTP/1.1\r\nHost: x\r\nOrigin: https://a.example")
      #expect(known.hasPrefix("HTTP/1.1 200 OK\r\n" + allowed) && known.hasSuffix("content-length: 0\r\n\r\n"))
      let unknown = try ask(services, "OPTIONS \(path) HTTP/1.1\r\nHost: x\r\nOrigin: https://b.example")
      #expect(unknown == "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
    }
    // Without an access rule, preflights are not answered.
    #expect(try ask(testServices(), "OPTIONS /hello HTTP/1.1\r\nHost: x").hasPrefix("HTTP/1.1 405 "))
  }

  @Test("Requests of foreign pages are refused before they are served")
  func foreignPages() throws {
    let journal = Journal()
    var services = testServices()
    services.access = HTTPAccess(pages: PageRule(origins: ["https://a.example"])) { journal.note($0) }
    for path in ["/hello", "/nowhere"] {
      let answer = try ask(services, "GET \(path) HTTP/1.1\r\nHost: localhost\r\nOrigin: http://evil.example")
      #expect(answer.hasPrefix("HTTP/1.1 403 ") && answer.contains("--sidecar-cors"))
      #expect(!answer.contains("access-control"))
    }
    let rebound = try ask(services, "GET /hello HTTP/1.1\r\nHost: evil.example:1\r\nAccept-Language: en")
    #expect(rebound.hasPrefix("HTTP/1.1 403 ") && rebound.contains("--sidecar-host-whitelist evil.example"))
    #expect(journal.all == ["http://evil.example", "http://evil.example", "evil.example"])
    let client = try joinedClient(services)
    let id = try client.request([
      (":method", "GET"), (":scheme", "http"), (":path", "/hello"), (":authority", "localhost"),
      ("origin", "http://evil.example"),
    ])
    #expect(client.answers[id]!.headers[":status"] == "403")

    let known = try ask(services, "GET /hello HTTP/1.1\r\nHost: localhost\r\nOrigin: https://a.example")
    #expect(known.contains(allowed + "https://a.example\r\n") && known.hasSuffix("hello\n"))
    let preflight = "\r\nAccess-Control-Request-Method: PUT"
    let asked = try ask(services, "OPTIONS /hello HTTP/1.1\r\nHost: localhost\r\nOrigin: https://a.example" + preflight)
    #expect(asked.hasPrefix("HTTP/1.1 200 OK\r\n" + allowed))
    // Requests without an Origin header get the usual answers.
    #expect(try ask(services, "OPTIONS /hello HTTP/1.1\r\nHost: x").hasPrefix("HTTP/1.1 405 "))
    #expect(!(try ask(services, "GET /hello HTTP/1.1\r\nHost: x").contains("access-control")))
  }
}
