import Coordination
import EtcdClient
import Testing

/// Elections on real servers.
@Suite("Coordination: elections", .timeLimit(.minutes(10))) struct ElectionTests {
  @Test(
    "The first candidate leads, a resignation takes effect at once, and observers see each leader",
    arguments: Program.installed)
  func succession(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let election = Election("e", client: client)
      #expect(try await election.leader() == nil)
      let first = try await election.campaign("first")
      let following = Task { try await election.campaign("second") }
      var observed = election.observe().makeAsyncIterator()
      #expect(await observed.next()??.valueText == "first")
      try await first.proclaim("first, again")
      #expect(await observed.next()??.valueText == "first, again")
      #expect(first.isHeld && first.key.starts(with: "e/".utf8))
      try await waitUntil("the second candidate queues") { try await client.range(.prefix("e/")).count == 2 }
      let resigned = ContinuousClock.now
      await first.release()
      let second = try await following.value
      #expect(
        ContinuousClock.now - resigned < .seconds(10),
        "by the watch: a lease has 60 s, and a waiter looks by itself after 11 s at the earliest")
      #expect(second.fencingToken > first.fencingToken && second.isHeld && !first.isHeld)
      #expect(first.loss == .released)
      var seen = await observed.next()
      while case .some(let leader) = seen, leader?.valueText != "second" { seen = await observed.next() }
      #expect(seen??.fencingToken == second.fencingToken)
      await #expect(throws: CoordinationError.lost(.released)) { try await first.proclaim("not any more") }
      await second.release()
      #expect(try await election.leader() == nil)
    }
  }

  @Test(
    "A leader without the store stops before its lease can end", .needsEtcd
  )
  func cutOff() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      // A large margin, for test machines whose cores are all busy.
      let options = TenureOptions(ttl: .seconds(9), renewal: .seconds(1), margin: .seconds(6))
      let election = Election("e", client: client, options: options)
      let tenure = try await election.campaign("me")
      let body = Task {
        try await tenure.whileHeld { tenure in
          do { try await Task.sleep(for: .seconds(60)) } catch {
            #expect(ContinuousClock.now < tenure.leaseDeadline, "cancelled before anybody else can lead")
            throw error
          }
        }
      }
      try await server.pause()
      await #expect(throws: CoordinationError.lost(.overdue)) { try await body.value }
      #expect(!tenure.isHeld)
      server.resume()
      let next = try await election.campaign("me again")
      #expect(next.fencingToken > tenure.fencingToken)
      await next.release()
    }
  }

  @Test("A leader learns at once that its key or lease is gone", arguments: Program.installed)
  func deposed(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let election = Election("e", client: client)
      let first = try await election.campaign("a")
      try await client.deleteRange(.init(.key(first.key)))
      #expect(try await first.untilLost() == .keyGone)
      #expect(!first.isHeld)
      let second = try await election.campaign("b")
      try await client.revokeLease(try #require(try await election.leader()?.lease))
      let loss = try await second.untilLost()
      #expect(loss == .leaseGone || loss == .keyGone)
    }
  }

  @Test("A candidate that stops waiting leaves no key behind", .needsEtcd)
  func givingUp() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let election = Election("e", client: client)
      let leader = try await election.campaign("leader")
      let waiting = Task { try await election.campaign("waiter") }
      try await waitUntil("the waiter queues") { try await client.range(.prefix("e/")).count == 2 }
      waiting.cancel()
      await #expect(throws: CancellationError.self) { try await waiting.value }
      try await waitUntil("only the leader's lease is left, long before the other's end", within: .seconds(25)) {
        try await client.leases().count == 1
      }
      #expect(try await client.range(.prefix("e/")).count == 1)
      await leader.release()
    }
  }

  @Test(
    "Among many candidates, there are never two leaders at once, and no token is used twice",
    arguments: Program.installed)
  func crowd(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    let resource = FencedResource()
    let options = TenureOptions(ttl: .seconds(15), renewal: .seconds(1), margin: .milliseconds(500))
    try await EtcdClient.withClient(configuration) { client in
      try await withThrowingTaskGroup { group in
        for candidate in 0..<6 {
          group.addTask {
            let election = Election("e", client: client, options: options)
            for _ in 0..<5 {
              try await election.whileLeading("\(candidate)") { tenure in
                resource.enter(tenure.fencingToken)
                await Task.yield()
                resource.leave()
              }
            }
          }
        }
        try await group.waitForAll()
      }
    }
    let state = resource.state
    #expect(state.tokens.count == 30 && Set(state.tokens).count == 30 && state.tokens == state.tokens.sorted())
    #expect(state.mostUsers == 1 && state.refused == 0)
  }

  @Test(
    "An election continues when the cluster's leader is killed",
    arguments: Program.installed)
  func cluster(_ program: Program) async throws {
    let places = Place.free(3)
    let servers = places.map { Server(program, $0, cluster: places) }
    defer { for server in servers { server.kill() } }
    for server in servers { try server.start() }
    try await EtcdClient.withClient(try testConfiguration(servers.map(\.endpoint))) { client in
      // Another election may lose a put.
      try await waitUntil("the cluster serves") { (try? await client.put("warm", "1")) != nil }
      let options = TenureOptions(ttl: .seconds(20), renewal: .seconds(2), margin: .seconds(1))
      let election = Election("e", client: client, options: options)
      let first = try await election.campaign("first")
      let following = Task { try await election.campaign("second") }
      try await waitUntil("the second candidate queues") { try await client.range(.prefix("e/")).count == 2 }
      try await leader(of: servers, client).kill()
      let killed = ContinuousClock.now
      // Requests in progress when the leader was killed may fail.
      try await waitUntil("the store has a leader again") {
        (try? await client.put("again", "1", timeout: .seconds(3))) != nil
      }
      try await waitUntil("it renews the lease") { first.leaseDeadline > killed + options.ttl }
      #expect(first.isHeld)
      // A busy machine may bring yet another election, in which a write is lost.
      try await waitUntil("it proclaims") { (try? await first.proclaim("first, still")) != nil }
      await first.release()
      let second = try await following.value
      #expect(second.isHeld && second.fencingToken > first.fencingToken)
      await second.release()
    }
  }

  @Test("Impossible settings are refused before any request")
  func options() async throws {
    let client = try EtcdClient(try EtcdClientConfiguration(endpoints: ["127.0.0.1:1"]))
    for options in [
      TenureOptions(ttl: .milliseconds(500)), TenureOptions(ttl: .seconds(2), renewal: .seconds(2)),
      TenureOptions(ttl: .seconds(2), renewal: .seconds(1), margin: .seconds(1)),
    ] {
      await #expect(throws: CoordinationError.self) {
        try await Election("e", client: client, options: options).campaign("")
      }
    }
  }
}

@Suite("Coordination: locks", .timeLimit(.minutes(10))) struct LockTests {
  @Test("A lock has one holder at a time, in order, and a wait can have a limit", arguments: Program.installed)
  func locks(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    let resource = FencedResource()
    try await EtcdClient.withClient(configuration) { client in
      let lock = Lock("l", client: client, options: TenureOptions(ttl: .seconds(60)))
      try await withThrowingTaskGroup { group in
        for _ in 0..<8 {
          group.addTask {
            for _ in 0..<3 {
              try await lock.withLock { tenure in
                resource.enter(tenure.fencingToken)
                await Task.yield()
                resource.leave()
              }
            }
          }
        }
        try await group.waitForAll()
      }
      #expect(resource.state.tokens.count == 24 && resource.state.mostUsers == 1 && resource.state.refused == 0)
      try await lock.acquire(timeout: .zero).release()
      let held = try #require(try await lock.tryAcquire())
      await #expect(throws: CoordinationError.timedOut) { try await lock.acquire(timeout: .zero) }
      #expect(try await lock.tryAcquire() == nil)
      await #expect(throws: CoordinationError.timedOut) { try await lock.acquire(timeout: .milliseconds(200)) }
      try await waitUntil("who gave up has left the queue, long before its lease's end", within: .seconds(25)) {
        try await client.range(.prefix("l/")).count == 1
      }
      await held.release()
      let next = try await lock.acquire(timeout: .seconds(30))
      #expect(next.fencingToken > held.fencingToken)
      await next.release()
    }
  }
}
