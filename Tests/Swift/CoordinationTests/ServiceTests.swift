import Coordination
import EtcdClient
import Logging
import ServiceLifecycle
import Testing

/// Registration, discovery, balancing and beats on real servers.
@Suite("Coordination: services", .timeLimit(.minutes(10))) struct ServiceTests {
  @Test("The list of instances, its updates and a single request agree", arguments: Program.installed)
  func discovery(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "master", client: client)
      #expect(directory.list.isStale && directory.instances.isEmpty)
      var options = ServiceRegistration.Options()
      options.ttl = .seconds(60)
      let first = ServiceRegistration(
        ServiceInstance(address: "10.0.0.1:80", metadata: ["weight": "2"]), of: "master", client: client,
        options: options)
      try await withRunning([{ try await directory.run() }, { try await first.run() }]) {
        var updates = directory.updates.makeAsyncIterator()
        try await first.untilRegistered()
        #expect(first.isRegistered)
        let list = try await directory.list { !$0.instances.isEmpty }
        #expect(!list.isStale && list.instances[0].weight == 2 && list.instances[0].address == "10.0.0.1:80")
        var update = await updates.next()
        while update?.list.instances.isEmpty == true { update = await updates.next() }
        #expect(update?.added.map(\.id) == ["10.0.0.1:80"])

        first.update { $0.metadata["weight"] = "7" }
        update = await updates.next()
        #expect(update?.changed.first?.weight == 7 && update?.added == [])
        // Other programs register in their own formats: a bare address, or etcd's naming records.
        try await client.put("/services/master/x", "10.0.0.9:1")
        try await client.put("/services/master/y", #"{"Op":0,"Addr":"10.0.0.8:1","Metadata":null}"#)
        let three = try await directory.list { $0.instances.count == 3 }
        #expect(three.instance("x")?.address == "10.0.0.9:1" && three.instance("y")?.address == "10.0.0.8:1")
        #expect(three.instance("z") == nil)
        #expect(try await ServiceDirectory.read(prefix: "/services/master/", client: client) == three.instances)
      }
      #expect(!first.isRegistered)
      try await waitUntil("an end in order takes it away, long before its lease's end", within: .seconds(25)) {
        try await client.get("/services/master/10.0.0.1:80") == nil
      }
      #expect(directory.list.isStale)
    }
  }

  @Test("Of two keys for the same instance, the later one counts")
  func sameText() async throws {
    let (server, configuration) = try await soleServer(.leasehold)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "s", client: client)
      let balancer = Balancer(directory)
      let prefix = Array("/services/s/".utf8)
      // Composed and decomposed characters, and two bytes that are not valid UTF-8.
      for name in [Array("\u{e9}".utf8), Array("e\u{301}".utf8), [0xff], [0xfe]] as [[UInt8]] {
        try await client.put(prefix + name, Array("\(name.count)\(name[0])".utf8))
      }
      try await withRunning([{ try await directory.run() }]) {
        let list = try await directory.list { !$0.instances.isEmpty }
        #expect(list.instances.map(\.address).sorted() == ["1254", "3101"])
        #expect(try await balancer.withInstance { list.instances.contains($0) })
        #expect(try await ServiceDirectory.read(prefix: "/services/s/", client: client) == list.instances)
      }
    }
  }

  @Test("A registration that is lost, or whose key is deleted, comes back", arguments: Program.installed)
  func comesBack(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      // A long TTL, so that only the test ends the registration.
      var options = ServiceRegistration.Options()
      (options.ttl, options.margin) = (.seconds(15), .seconds(1))
      let registration = ServiceRegistration(
        ServiceInstance(id: "a", address: "x:1"), of: "s", client: client, options: options)
      try await withRunning([{ try await registration.run() }]) {
        try await registration.untilRegistered()
        let lost = Task { try await registration.untilLost() }
        let before = try #require(try await client.get(registration.key)?.lease)
        try await client.revokeLease(before)
        try await lost.value
        try await waitUntil("it is registered under another lease") {
          let lease = try await client.get(registration.key)?.lease
          return lease != nil && lease != before
        }
        try await registration.untilRegistered()
        let lease = try #require(try await client.get(registration.key)?.lease)
        try await client.delete(registration.key)
        try await waitUntil("it is there again") { try await client.get(registration.key)?.lease == lease }
      }
    }
  }

  @Test(
    "The end of a registration is reported after the safety margin",
    arguments: Program.installed)
  func margin(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      var options = ServiceRegistration.Options()
      options.ttl = .seconds(8)
      options.margin = .seconds(2)
      let registration = ServiceRegistration(
        ServiceInstance(id: "a", address: "x:1"), of: "s", client: client, options: options)
      try await withRunning([{ try await registration.run() }]) {
        try await registration.untilRegistered()
        let lease = try #require(try await client.get(registration.key)?.lease)
        try await server.pause()
        // The last moment at which it was certainly registered: this task may wake late.
        var lost = ContinuousClock.now
        try await waitUntil("it is lost") {
          let now = ContinuousClock.now
          guard registration.isRegistered else { return true }
          lost = now
          return false
        }
        try await registration.untilLost()
        // The store is available again at once and would notify all clients.
        server.resume()
        try await waitUntil("the old registration has ended") { try await client.get(registration.key)?.lease != lease }
        #expect(ContinuousClock.now - lost > .milliseconds(1_900))
        try await registration.untilRegistered()
      }
    }
  }

  @Test("The list is usable, but stale, while the store is unavailable", .needsEtcd)
  func away() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    // A separate client, because the directory closes the stalled connection with all requests on it.
    let other = try EtcdClient(configuration)
    try await EtcdClient.withClient(configuration) { client in
      var options = FollowOptions()
      options.pulse = .milliseconds(200)
      options.pulseTimeout = .milliseconds(300)
      options.staleAfter = .milliseconds(800)
      let directory = ServiceDirectory(service: "s", client: client, options: options)
      try await client.put("/services/s/a", "x:1")
      try await withRunning([{ try await directory.run() }]) {
        try await directory.list { $0.instances.count == 1 && !$0.isStale }
        try await server.pause()
        let stale = try await directory.list { $0.isStale }
        #expect(stale.instances.map(\.id) == ["a"])
        server.resume()
        try await other.put("/services/s/b", "x:2")
        try await directory.list { $0.instances.count == 2 && !$0.isStale }
      }
    }
    await other.close()
  }

  @Test("The list notices deletions that were compacted while the store was down", .needsEtcd)
  func compaction() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    let other = try EtcdClient(configuration)
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "s", client: client)
      for id in ["a", "b", "c"] { try await client.put("/services/s/\(id)", "x:1") }
      try await withRunning([{ try await directory.run() }]) {
        try await directory.list { $0.instances.count == 3 }
        server.kill()
        try server.start()
        // Either the directory or these requests may reach the server first.
        try await other.delete("/services/s/b", timeout: .seconds(300))
        let last = try await other.delete("/services/s/c").header.revision
        try await other.compact(last, isPhysical: true)
        try await directory.list { $0.instances.map(\.id) == ["a"] && !$0.isStale }
      }
    }
    await other.close()
  }

  @Test("The list follows a store that was restored to an older state", .needsEtcd)
  func restored() async throws {
    let place = Place.free(1)
    let before = Server(.etcd, place[0], cluster: place)
    // Its history is shorter than the other server's: to a client it looks like a store restored from a snapshot.
    let after = Server(.etcd, place[0], cluster: place)
    defer { for server in [before, after] { server.kill() } }
    try before.start()
    let configuration = try testConfiguration([before.endpoint])
    let other = try EtcdClient(configuration)
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "s", client: client)
      for number in 0..<20 { try await client.put("/services/s/a", "old:\(number)", timeout: .seconds(300)) }
      try await withRunning([{ try await directory.run() }]) {
        try await directory.list { $0.instance("a")?.address == "old:19" }
        before.kill()
        try after.start()
        _ = try await other.get("x", timeout: .seconds(300))
        // Change only values, so that the number of keys stays the same.
        for address in ["new:1", "new:2", "new:3"] {
          try await other.put("/services/s/a", address)
          try await waitUntil("the list says \(address)") { directory.list.instance("a")?.address == address }
        }
      }
    }
    await other.close()
  }

  @Test("Requests go to existing instances, and failing ones are avoided", .needsEtcd)
  func balancing() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "s", client: client)
      let balancer = Balancer(
        directory, strategy: .roundRobin, ejection: EjectionPolicy(failures: 2, duration: .seconds(60)))
      await #expect(throws: CoordinationError.noInstances) { try await balancer.withInstance { _ in } }
      for id in ["a", "b", "c"] { try await client.put("/services/s/\(id)", "x:1") }
      try await withRunning([{ try await directory.run() }]) {
        try await directory.list { $0.instances.count == 3 }
        struct Broken: Error {}
        var served: [String: Int] = [:]
        for _ in 0..<30 {
          do {
            let id = try await balancer.withInstance { instance in
              if instance.id == "b" { throw Broken() }
              return instance.id
            }
            served[id, default: 0] += 1
          } catch is Broken {}
        }
        #expect(served == ["a": 14, "c": 14], "two requests have failed, then none went to b")
        try await client.delete("/services/s/a")
        try await directory.list { $0.instances.count == 2 }
        for _ in 0..<10 { #expect(try await balancer.withInstance { $0.id } == "c") }
      }
    }
  }

  @Test("An instance that died gets no request after its TTL", arguments: Program.installed)
  func death(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    let dying = try EtcdClient(configuration)
    try await EtcdClient.withClient(configuration) { client in
      let directory = ServiceDirectory(service: "s", client: client)
      let balancer = Balancer(directory, strategy: .roundRobin)
      var options = ServiceRegistration.Options()
      options.ttl = .seconds(60)
      let living = ServiceRegistration(
        ServiceInstance(id: "a", address: "a:1"), of: "s", client: client, options: options)
      options.ttl = .seconds(8)
      let dead = ServiceRegistration(
        ServiceInstance(id: "b", address: "b:1"), of: "s", client: dying, options: options)
      let deadRun = Task { try await dead.run() }
      defer { deadRun.cancel() }
      try await withRunning([{ try await directory.run() }, { try await living.run() }]) {
        try await directory.list { $0.instances.count == 2 }
        // Close without deregistration.
        await dying.close()
        let died = ContinuousClock.now
        var last = died
        // The store may be late to notice the lease's end.
        var stored = died
        // A pause of this task has also delayed the directory.
        var (longestPause, begun) = (Duration.zero, died)
        while ContinuousClock.now - stored < .seconds(3) {
          if try await balancer.withInstance({ $0.id }) == "b" { last = .now }
          if try await client.get(dead.key) != nil { stored = .now }
          try await Task.sleep(for: .milliseconds(10))
          longestPause = max(longestPause, .now - begun)
          begun = .now
        }
        #expect(last > died && last - died < max(options.ttl, stored - died) + .seconds(1) + longestPause)
      }
    }
  }

  @Test(
    "A node that leaves is down at once, and a killed one after a missed heartbeat",
    arguments: Program.installed)
  func beats(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    let dying = try EtcdClient(configuration)
    try await EtcdClient.withClient(configuration) { client in
      var options = BeatOptions()
      options.interval = .seconds(6)
      let monitor = ClusterMonitor(client: client)
      let nodes = ["a", "b"].map { (name: String) in
        ClusterBeat(ServiceInstance(id: name, address: "\(name):1"), client: client, options: options)
      }
      let third = ClusterBeat(ServiceInstance(id: "c", address: "c:1"), client: dying, options: options)
      let events = monitor.events()
      let leaving = Task { try await nodes[1].run() }
      let thirdRun = Task { try await third.run() }
      try await withRunning([{ try await monitor.run() }, { try await nodes[0].run() }]) {
        var up: Set<String> = []
        for await event in events {
          // Later events may report a late beat.
          if up.insert(event.node.name).inserted { #expect(event.node.state == .up) }
          if up.count == 3 { break }
        }
        leaving.cancel()
        let left = await events.first { $0.node.state == .down }
        #expect(left?.node.name == "b")
        // Close without deregistration.
        await dying.close()
        let died = ContinuousClock.now
        let dead = await events.first { $0.node.state == .down }
        #expect(dead?.node.name == "c")
        #expect(ContinuousClock.now - died < .seconds(18), "before three beats are missing: by the lease's end")
        let beat = monitor.cluster.nodes[0].lastBeat
        try await waitUntil("the first one goes on beating") {
          let known = monitor.cluster.nodes
          return known.map(\.state) == [.up, .down, .down] && known[0].lastBeat > beat
        }
      }
      thirdRun.cancel()
    }
  }

  @Test("A graceful shutdown removes the registration and resigns", .needsEtcd)
  func serviceGroup() async throws {
    let (server, configuration) = try await soleServer(.etcd)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let logger = Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
      var options = ServiceRegistration.Options()
      options.ttl = .seconds(60)
      let registration = ServiceRegistration(
        ServiceInstance(address: "x:1"), of: "s", client: client, options: options)
      let election = Election("e", client: client)
      let elected = ElectedService(election, value: "me", logger: logger) { _ in
        try await Task.sleep(for: .seconds(600))
      }
      let group = ServiceGroup(
        services: [registration, elected, ServiceDirectory(service: "s", client: client)], logger: logger)
      let running = Task { try await group.run() }
      try await registration.untilRegistered()
      try await waitUntil("it leads") { try await election.leader() != nil }
      await group.triggerGracefulShutdown()
      try await running.value
      try await waitUntil("both leases of 60 s are given back", within: .seconds(25)) {
        try await client.leases().isEmpty
      }
      #expect(try await election.leader() == nil)
      #expect(try await client.range(.prefix("/services/")).count == 0)
    }
  }
}
