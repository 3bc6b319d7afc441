import PKI
import Testing

/// etcd's rule for the addresses of connecting members, with a simulated resolver.
@Suite("Remote addresses")
struct RemoteAddressTests {
  private func isCovered(
    _ address: String, dns: [String] = [], ip: [String] = [], hosts: [String: [String]] = [:],
    names: [String: [String]] = [:]
  ) -> Bool {
    let peer = VerifiedPeer(dnsNames: dns, ipAddresses: ip)
    return RemoteAddress.isCovered(
      address, by: peer, lookUp: { hosts[$0] ?? [] }, reverse: { names[$0] ?? [] })
  }

  @Test("An address must be among those of the certificate")
  func addresses() {
    #expect(isCovered("10.0.0.1", ip: ["10.0.0.2", "10.0.0.1"]))
    #expect(!isCovered("10.0.0.1", ip: ["10.0.0.2"]))
    #expect(isCovered("::1", ip: ["0:0:0:0:0:0:0:1"]))
    #expect(isCovered("::ffff:10.0.0.1", ip: ["10.0.0.1"]))
    #expect(isCovered("fe80::1%eth0", ip: ["fe80::1"]))
    #expect(!isCovered("nonsense", ip: ["10.0.0.1"]))
  }

  @Test("A name in the certificate must resolve to the address")
  func names() {
    let hosts = ["m0.example": ["10.0.0.9", "10.0.0.1"]]
    #expect(isCovered("10.0.0.1", dns: ["m0.example"], hosts: hosts))
    #expect(!isCovered("10.0.0.2", dns: ["m0.example"], hosts: hosts))
    #expect(isCovered("10.0.0.1", dns: ["m0.example"], ip: ["10.0.0.7"], hosts: hosts))
    #expect(!isCovered("10.0.0.1", dns: ["gone.example"], hosts: hosts))
  }

  @Test("Names, also wildcards, may be found by reverse lookup")
  func reverseLookup() {
    let names = ["10.0.0.1": ["m0.cluster.example."], "10.0.0.2": ["mcluster.example"]]
    #expect(isCovered("10.0.0.1", dns: ["*.cluster.example"], names: names))
    #expect(!isCovered("10.0.0.2", dns: ["*.cluster.example"], names: names))
    #expect(isCovered("10.0.0.1", dns: ["m0.cluster.example"], names: names))
    #expect(isCovered("10.0.0.1", dns: ["*.Cluster.Example"], names: names))
    #expect(isCovered("10.0.0.1", dns: ["M0.cluster.example."], names: names))
  }

  @Test("A certificate without names is accepted")
  func noNames() { #expect(isCovered("10.0.0.1")) }
}
