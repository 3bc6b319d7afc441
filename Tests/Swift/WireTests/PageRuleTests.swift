import Testing
import Wire

/// Which web pages may use a server that trusts everybody who can connect to it.
@Suite struct PageRuleTests {
  private let rule = PageRule(names: ["Build1"])

  /// The headers are given as `name: value` lines.
  private func refusal(_ headers: String..., method: String = "GET", by rule: PageRule? = nil) -> PageRule.Refusal? {
    let fields = headers.map { line in
      let parts = line.split(separator: ":", maxSplits: 1)
      return (String(parts[0]), String(parts[1].drop { $0 == " " }))
    }
    return (rule ?? self.rule).refusal(of: HTTPRequest(method: method, path: "/v1/status", headers: fields))
  }

  private let firefox = "Accept-Language: en-US,en;q=0.5"

  @Test(
    "Requests of a foreign origin are refused",
    arguments: [
      "http://evil.example", "https://evil.example", "null", "http://localhost.evil.example",
      "http://127.0.0.1.evil.example",
      "http://127.evil.example", "http://notlocalhost", "http://", "", "http://192.0.2.7", "http://0.0.0.0:7379",
      "chrome-extension://abc", "http://evil.example:7379", "http://evil.example/localhost", "file://localhost",
    ])
  func foreignOrigin(_ origin: String) {
    #expect(refusal("Host: 127.0.0.1:7379", "Origin: \(origin)") == .origin(origin))
    #expect(refusal("Host: 127.0.0.1:7379", "Origin: \(origin)", "Sec-Fetch-Site: cross-site") == .origin(origin))
  }

  /// Browsers send such an origin for pages of this machine, and so do some programs.
  @Test(
    "Requests of an origin on this machine are served",
    arguments: [
      "http://127.0.0.1:7379", "http://localhost", "http://localhost/", "http://localhost:3000",
      "https://tool.localhost",
      "http://127.3.2.1:80", "http://[::1]:80", "http://build1:8080", "http://BUILD1", "http://localhost.:80",
    ])
  func localOrigin(_ origin: String) {
    #expect(refusal("Host: 127.0.0.1:7379", "Origin: \(origin)", firefox) == nil)
  }

  @Test("The server's own page works behind a proxy of any name")
  func proxiedPage() {
    #expect(refusal("Host: sidecar.builds.svc:7379", "Origin: http://sidecar.builds.svc:7379") == nil)
    #expect(refusal("Host: 127.0.0.1:7379", "Origin: https://cache.example", "Sec-Fetch-Site: same-origin") == nil)
  }

  @Test("Without an Origin header, Sec-Fetch-Site decides")
  func fetchSite() {
    for (site, expected) in [
      ("none", nil), ("same-origin", nil), ("same-site", nil), ("cross-site", .origin(nil)), ("?", .origin(nil)),
    ] as [(String, PageRule.Refusal?)] {
      #expect(refusal("Host: localhost:7379", "Sec-Fetch-Site: \(site)") == expected, "\(site)")
    }
    // A foreign page may be on the same site as this address.
    #expect(refusal("Host: 192.0.2.7:7379", "Sec-Fetch-Site: same-site") == .origin(nil))
  }

  @Test(
    "A browser's request for a foreign host is refused",
    arguments: [
      ("evil.example:7379", "evil.example"), ("localhost.evil.example", "localhost.evil.example"),
      ("0.0.0.0:7379", "0.0.0.0"), ("[::]:7379", "::"), ("EVIL.example", "evil.example"),
    ])
  func foreignHost(_ host: String, _ name: String) {
    for mark in [firefox, "User-Agent: Mozilla/5.0 (X11; Linux x86_64) HeadlessChrome/120.0", "Sec-Fetch-Site: none"] {
      #expect(refusal("Host: \(host)", mark) == .host(name), "\(mark)")
    }
    // The page has the same host as the request.
    #expect(refusal("Host: \(host)", "Origin: http://\(host)", firefox) == .host(name))
  }

  @Test(
    "A browser's request for this machine is served",
    arguments: [
      "localhost:7379", "LOCALHOST:7379", "tool.localhost", "127.0.0.1:7379", "192.0.2.7:7379", "[::1]:7379",
      "build1:7379",
      "Build1", "localhost.:7379",
    ])
  func localHost(_ host: String) { #expect(refusal("Host: \(host)", firefox) == nil) }

  @Test("Programs other than browsers may use any host name")
  func programs() {
    for program in [
      "User-Agent: curl/8.5.0", "User-Agent: Prometheus/2.51.0", "Accept: */*", "User-Agent: python-requests/2.31",
    ] {
      #expect(refusal("Host: sidecar.builds.svc:7379", program) == nil, "\(program)")
    }
    // The headers of Node.js's `fetch`.
    #expect(
      refusal("Host: sidecar.builds.svc:7379", "Accept-Language: *", "Sec-Fetch-Mode: cors", "User-Agent: node") == nil)
    // HTTP/1.0 requests may have no Host header.
    #expect(refusal(firefox) == nil)
  }

  @Test("A write without Origin comes from a program", arguments: ["POST", "PUT", "DELETE"])
  func writes(_ method: String) {
    let host = "Host: leasehold:2379"
    #expect(refusal(host, firefox, "User-Agent: Mozilla/5.0", method: method) == nil)
    #expect(refusal(host, firefox, "Origin: http://leasehold:2379", method: method) == .host("leasehold"))
    #expect(refusal(host, firefox, "Origin: null", method: method) == .origin("null"))
    #expect(refusal(host, "Sec-Fetch-Site: same-origin", method: method) == .host("leasehold"))
  }

  @Test("Settings allow further origins and hosts")
  func settings() {
    let some = PageRule(origins: ["https://tool.example"], names: ["cache.example"])
    #expect(refusal("Host: localhost", "Origin: https://tool.example", firefox, by: some) == nil)
    #expect(refusal("Host: localhost", "Origin: http://tool.example", by: some) == .origin("http://tool.example"))
    #expect(refusal("Host: cache.example:7379", firefox, by: some) == nil)
    let all = PageRule(origins: nil, takesAnyHost: true)
    #expect(refusal("Host: evil.example", "Origin: null", firefox, by: all) == nil)
    #expect(refusal("Host: evil.example", "Sec-Fetch-Site: cross-site", by: all) == nil)
    // Neither of the two settings includes the other.
    #expect(refusal("Host: evil.example", "Origin: null", by: PageRule(takesAnyHost: true)) == .origin("null"))
    #expect(refusal("Host: evil.example", firefox, by: PageRule(origins: nil)) == .host("evil.example"))
  }
}
