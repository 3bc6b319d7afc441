import EtcdClient
import Testing

@Suite("Endpoints of a client")
struct EndpointTests {
  @Test(
    "Valid endpoints are parsed",
    arguments: [
      ("http://127.0.0.1:2379", "http://127.0.0.1:2379"), ("https://etcd.example/", "https://etcd.example:2379"),
      ("localhost:4001", "http://localhost:4001"), ("https://[::1]:23", "https://[::1]:23"),
      ("unix:/run/etcd.sock", "unix:/run/etcd.sock"), ("unix:///run/etcd.sock", "unix:/run/etcd.sock"),
    ])
  func names(_ text: String, _ canonical: String) throws {
    #expect(try EtcdEndpoint(text).description == canonical)
  }

  @Test(
    "Invalid endpoints are refused",
    arguments: [
      "", "ftp://a:1", "http://a:0", "http://a:65536", "http://:1", "http://a:1x", "unix:", "http://a/b", "[::1",
    ])
  func refused(_ text: String) {
    #expect(throws: EtcdError.self) { try EtcdEndpoint(text) }
  }

  @Test("A configuration that cannot work is refused at once")
  func configurations() throws {
    func check(_ change: (inout EtcdClientConfiguration) -> Void) throws {
      var configuration = try EtcdClientConfiguration(endpoints: ["localhost:1"])
      change(&configuration)
      _ = try EtcdClient(configuration)
    }
    try check { _ in }
    #expect(throws: EtcdError.configuration("no endpoints")) { try check { $0.endpoints = [] } }
    #expect(throws: EtcdError.configuration("requestTimeout must be positive")) {
      try check { $0.requestTimeout = .zero }
    }
    #expect(throws: EtcdError.self) { try check { $0.tls.certificateFile = "cert.pem" } }
  }
}
