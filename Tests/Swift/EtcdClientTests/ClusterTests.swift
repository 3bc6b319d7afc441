import EtcdClient
import Testing

/// Calls, watches and leases in a cluster of three when a member fails.
@Suite("EtcdClient: a cluster", .timeLimit(.minutes(10))) struct ClusterTests {
  @Test(
    "No put, event or lease is lost when the leader is killed",
    arguments: Program.installed)
  func leaderKill(_ program: Program) async throws {
    let places = Place.free(3)
    let servers = places.map { Server(program, $0, cluster: places) }
    defer { for server in servers { server.kill() } }
    for server in servers { try server.start() }
    try await EtcdClient.withClient(try testConfiguration(servers.map(\.endpoint))) { client in
      // A put may be lost if there is another election.
      try await waitUntil("the cluster serves") { (try? await client.put("warm", "1")) != nil }
      let ttl = Duration.seconds(20)
      let kept = try await client.keepNewLease(ttl: ttl, renewal: .seconds(1))
      let watch = client.watch(.prefix("p/"))
      var iterator = watch.makeAsyncIterator()
      _ = try await iterator.next()
      let writers = Writers(client, prefix: "p/")
      let writing = Task { try await writers.run(4, each: 60) }
      try await Task.sleep(for: .milliseconds(100))
      try await leader(of: servers, client).kill()
      let killed = ContinuousClock.now
      try await writing.value
      try await writers.check()
      let last = Array("p/last".utf8)
      let putOnce = EtcdClient.Transaction(if: [.absent(last)], then: [.put(last, [1])])
      try await waitUntil("the last key is there") { (try? await client.transaction(putOnce)) != nil }
      var seen: [EtcdClient.WatchEvent] = []
      while seen.last?.keyValue.keyText != "p/last", let batch = try await iterator.next() { seen += batch.events }
      let stored = try await client.range(.prefix("p/")).keyValues.sorted { $0.modRevision < $1.modRevision }
      #expect(seen.map(\.revision) == stored.map(\.modRevision))
      try await waitUntil("the next leader renews the lease") { kept.deadline > killed + ttl }
      #expect(kept.isHeld)
    }
  }

  @Test("The client leaves a member that has lost its cluster", .needsEtcd)
  func minority() async throws {
    let places = Place.free(3)
    // A short election timeout, so that an isolated member notices its isolation within the second below.
    let servers = places.map { Server(.etcd, $0, cluster: places, extra: ["--election-timeout", "500"]) }
    defer { for server in servers { server.kill() } }
    for server in servers { try server.start() }
    try await EtcdClient.withClient(try testConfiguration(servers.map(\.endpoint))) { client in
      // With such a short timeout there may be another election, in which a put is lost.
      try await waitUntil("the cluster serves") { (try? await client.put("a", "1")) != nil }
      // Two of the three members are killed, then one returns. The client may have been connected to any of them.
      for server in servers.dropFirst() { server.kill() }
      let writing = Task { try await client.put("a", "2", timeout: .seconds(60)) }
      try await Task.sleep(for: .seconds(1))
      try servers[1].start()
      do {
        _ = try await writing.value
      } catch {
        #expect((error as? EtcdError)?.mayHaveBeenApplied == true)
      }
      #expect(try await client.get("a", timeout: .seconds(300)) != nil)
    }
  }
}
