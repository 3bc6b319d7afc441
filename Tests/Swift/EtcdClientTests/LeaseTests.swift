import EtcdClient
import Testing

/// Leases on real servers.
@Suite("EtcdClient: leases", .timeLimit(.minutes(10))) struct LeaseTests {
  @Test("Leases can be granted, shown, listed, renewed and revoked", arguments: Program.installed)
  func calls(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let lease = try await client.grantLease(ttl: .milliseconds(29_500))
      #expect(lease.ttl == .seconds(30))
      #expect(lease.deadline - .now > .seconds(25))
      let chosen = try await client.grantLease(ttl: .seconds(60), id: 0x1234)
      #expect(chosen.id == 0x1234 && chosen.id.description == "0000000000001234")
      await #expect(
        throws: EtcdError.refused(.init(code: .failedPrecondition, message: "etcdserver: lease already exists"))
      ) { try await client.grantLease(ttl: .seconds(60), id: 0x1234) }
      try await client.put("l/a", "1", lease: lease.id)
      let time = try #require(try await client.leaseTimeToLive(lease.id, returnsKeys: true))
      #expect(time.granted == .seconds(30) && time.keys == [Array("l/a".utf8)])
      #expect(Set(try await client.leases()) == [lease.id, chosen.id])
      #expect(try await client.renewLease(lease.id) == .seconds(30))
      #expect(try await client.renewLease(99) == nil)
      #expect(try await client.leaseTimeToLive(99) == nil)
      #expect(try await client.revokeLease(lease.id))
      #expect(try await client.revokeLease(lease.id) == false)
      #expect(try await client.get("l/a") == nil)
    }
  }

  @Test(
    "A kept lease outlives its TTL, until it is revoked or released", arguments: Program.installed)
  func kept(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let kept = try await client.keepNewLease(ttl: .seconds(6))
      let other = try await client.keepNewLease(ttl: .seconds(6))
      try await client.put("k", "1", lease: kept.id)
      let first = kept.deadline
      try await Task.sleep(for: .seconds(6.8))
      #expect(kept.isHeld && kept.deadline > first)
      #expect(try await client.get("k") != nil)
      try await client.revokeLease(other.id)
      #expect(try await other.untilLost() == .gone)
      let waiting = Task { try await kept.untilLost() }
      try await kept.revoke()
      #expect(try await waiting.value == .released)
      #expect(try await client.get("k") == nil)
    }
  }

  @Test("Without answers, a lease is lost at its deadline, and not before", .needsEtcd, .timeLimit(.minutes(10)))
  func overdue() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let kept = try await client.keepNewLease(ttl: .seconds(6), margin: .milliseconds(500))
      try await server.pause()
      let deadline = kept.deadline
      #expect(kept.isHeld)
      #expect(try await kept.untilLost() == .overdue)
      #expect(ContinuousClock.now >= deadline)
      #expect(!kept.isHeld)
      server.resume()
    }
  }
}
