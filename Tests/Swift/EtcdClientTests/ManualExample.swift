import EtcdClient

// The block of docs/swift-server.md, so that it is compiled. `test_swift_page` compares it.
func follow() async throws {
  var configuration = try EtcdClientConfiguration(endpoints: ["https://10.0.0.1:2379", "https://10.0.0.2:2379"])
  configuration.tls = .init(authoritiesFile: "pki/ca.crt", certificateFile: "pki/me.crt", keyFile: "pki/me.key")
  try await EtcdClient.withClient(configuration) { client in
    let lease = try await client.keepNewLease(ttl: .seconds(10))  // renewed until dropped; `untilLost()` tells its end
    try await client.put("/services/master/a", "10.0.0.7:80", lease: lease.id)
    let now = try await client.range(.prefix("/services/"))
    let next = now.header.revision + 1
    for try await batch in client.watch(.prefix("/services/"), .init(startRevision: next)) {
      for event in batch.events { print(event.isDelete ? "gone:" : "here:", event.keyValue.keyText) }
    }
  }
}
