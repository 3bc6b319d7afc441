/// Checks that the certificate of a connecting member covers the address it connects from (etcd's rule,
/// `checkCertSAN`): one of its IP addresses is the peer's, or one of its DNS names resolves to it. Certificates without
/// any names are accepted.
package enum RemoteAddress {
  /// Queries DNS if the certificate has DNS names, and blocks until the answer arrives.
  package static func isCovered(
    _ address: String, by peer: VerifiedPeer, lookUp: (String) -> [String] = HostAddresses.of
  ) -> Bool {
    isCovered(address, by: peer, lookUp: lookUp, reverse: HostAddresses.names)
  }

  /// - Parameters:
  ///   - lookUp: the addresses of a name.
  ///   - reverse: the names of an address.
  package static func isCovered(
    _ address: String, by peer: VerifiedPeer, lookUp: (String) -> [String], reverse: (String) -> [String]
  ) -> Bool {
    guard !peer.ipAddresses.isEmpty || !peer.dnsNames.isEmpty else { return true }
    let wanted = withoutZone(address)
    guard PeerName.isAddress(wanted) else { return false }
    if peer.ipAddresses.contains(where: { withoutZone($0) == wanted }) { return true }
    let plain = peer.dnsNames.filter { !$0.hasPrefix("*.") }
    if plain.contains(where: { lookUp($0).contains { withoutZone($0) == wanted } }) { return true }
    guard !peer.dnsNames.isEmpty else { return false }
    let patterns = peer.dnsNames.map(HostAddresses.canonical)
    return reverse(address).map(HostAddresses.canonical).contains { name in
      patterns.contains { $0.hasPrefix("*.") ? name.hasSuffix($0.dropFirst()) : name == $0 }
    }
  }

  private static func withoutZone(_ address: String) -> String {
    HostAddresses.canonical(String(address.prefix { $0 != "%" }))
  }
}
