import Primitives
import Testing

@Suite struct PeerURLTests {
  @Test(
    "A host stays as it is written",
    arguments: [
      "a", "127.0.0.1", "a_b.Example.", "ü.de", "xn--tda.de", "[::1]", "[::ffff:1.2.3.4]", "[fe80::1%eth0]",
      "[fe80::1%25eth0]",
    ])
  func hosts(_ host: String) throws {
    #expect(try PeerURL("http://\(host):2380/").description == "http://\(host):2380")
    #expect(try PeerURL("https://\(host)", needsPort: false).description == "https://\(host):443")
    #expect(PeerURL.split(host) == nil)
    #expect(PeerURL.split("\(host):0")?.host == host.filter { !"[]".contains($0) })
  }

  @Test(
    "Anything besides a host and a port is refused",
    arguments: [
      "", ":1", "a:", "a:x", "a:1x", "a:-1", "a:65536", "a:99999999999999999999", "a:1\r", "::1", "::1:1", "[::1",
      "[a.b:1", "[]:1", "[::1]x:1", "user@a:1", "a:1/", "a:1?x", "a:1#x",
    ])
  func refused(_ text: String) {
    #expect(PeerURL.split(text, standardPort: 80) == nil)
  }
}
