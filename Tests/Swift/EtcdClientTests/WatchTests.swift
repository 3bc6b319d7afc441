import EtcdClient
import Testing

/// Watches on real servers.
@Suite("EtcdClient: watches", .timeLimit(.minutes(10))) struct WatchTests {
  @Test(
    "Events of all kinds, from now on and from the past, until the watch is cancelled", arguments: Program.installed)
  func events(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let lease = try await client.grantLease(ttl: .seconds(60))
      let live = client.watch(.prefix("w/"), .init(returnsPrevious: true))
      var iterator = live.makeAsyncIterator()
      let begin = try #require(try await iterator.next())
      #expect(begin.events.isEmpty)
      try await client.put("w/a", "1", lease: lease.id)
      try await client.put("other", "1")
      try await client.transaction(.init(then: [.put(Array("w/a".utf8), [2]), .put(Array("w/b".utf8), [3])]))
      try await client.delete("w/a")
      var seen: [EtcdClient.WatchEvent] = []
      while seen.count < 4, let batch = try await iterator.next() { seen += batch.events }
      #expect(seen.map(\.keyValue.keyText) == ["w/a", "w/a", "w/b", "w/a"])
      #expect(seen.map(\.isDelete) == [false, false, false, true])
      #expect(seen[0].keyValue.lease == lease.id && seen[0].previous == nil)
      #expect(seen[1].previous?.valueText == "1" && seen[3].previous?.value == [2])
      #expect(seen[1].revision == seen[2].revision)

      let past = client.watch(.prefix("w/"), .init(startRevision: begin.revision + 1, skipsDeletes: true))
      let batches = try await collect(past, 3)
      #expect(batches.first == .init(events: [], revision: begin.revision))
      #expect(batches.flatMap(\.events).map(\.revision) == seen.prefix(3).map(\.revision))

      if program == .leasehold {
        try await client.requestWatchProgress()
        let revision = try await client.range(.key("x")).header.revision
        #expect(try await iterator.next() == .init(events: [], revision: revision))
      } else {
        await #expect(throws: EtcdError.self) { try await client.requestWatchProgress() }
      }
      live.cancel()
      #expect(try await iterator.next() == nil)
      let task = Task { try await collect(client.watch(.prefix("nothing")), 1).count }
      task.cancel()
      #expect(try await task.value <= 1)
    }
  }

  @Test("A slow consumer receives everything once, in order, and delays no other", arguments: Program.installed)
  func slow(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let start = try await client.range(.key("x")).header.revision + 1
      let slow = client.watch(.prefix("s/"), .init(startRevision: start, maxBufferBytes: 20_000))
      let quick = client.watch(.prefix("s/"), .init(startRevision: start))
      try await withThrowingTaskGroup(of: Void.self) { group in
        for writer in 0..<8 {
          group.addTask {
            for number in 0..<100 { try await client.put("s/\(writer)/\(number)", String(repeating: "x", count: 200)) }
          }
        }
        try await group.waitForAll()
      }
      let all = try await collect(quick, 800).flatMap(\.events)
      let late = try await collect(slow, 800).flatMap(\.events)
      #expect(all.count == 800)
      #expect(late == all)
    }
  }

  @Test("A revision larger than a message arrives complete", arguments: Program.installed)
  func fragments(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let value = [UInt8](repeating: 7, count: 900_000)
      var last: Int64 = 0
      for number in 0..<4 { last = try await client.put(Array("f/\(number)".utf8), value).header.revision }
      let watch = client.watch(.prefix("f/"), .init(startRevision: last + 1, returnsPrevious: true, skipsPuts: true))
      let deletion = try await client.deleteRange(.init(.prefix("f/")))
      try await client.put("f/5", "1")
      try await client.delete("f/5")
      let batches = try await collect(watch, 5).filter { !$0.events.isEmpty }
      #expect(batches[0].events.count >= 4)
      #expect(batches[0].events.prefix(4).map(\.revision) == .init(repeating: deletion.header.revision, count: 4))
      #expect(batches[0].events.prefix(4).map { $0.previous?.value.count } == [900_000, 900_000, 900_000, 900_000])
    }
  }

  @Test("The error for a compacted start names the oldest revision left", arguments: Program.installed)
  func compacted(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let first = try await client.put("c", "1").header.revision
      let last = try await client.put("c", "2").header.revision
      try await client.put("c", "3")
      try await client.compact(last)
      await #expect(throws: EtcdError.compacted(compactRevision: last)) {
        _ = try await collect(client.watch(.key("c"), .init(startRevision: first)), 10)
      }
      // The remaining revisions are still available.
      #expect(try await collect(client.watch(.key("c"), .init(startRevision: last)), 2).flatMap(\.events).count == 2)
    }
  }

  @Test("No put or event is lost or doubled when the server is killed and restarted", arguments: Program.installed)
  func restart(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      let cluster = try await client.status().header.clusterID
      let watch = client.watch(.prefix("r/"))
      var iterator = watch.makeAsyncIterator()
      _ = try await iterator.next()
      let writers = Writers(client, prefix: "r/")
      let writing = Task { try await writers.run(4, each: 60) }
      for _ in 0..<2 {
        try await Task.sleep(for: .milliseconds(150))
        server.kill()
        try server.start()
      }
      try await writing.value
      // This request comes before the put because it may be repeated. A put that is lost with the old connection may
      // not.
      let clusterNow = try await client.status(timeout: .seconds(300)).header.clusterID
      #expect(clusterNow == cluster, "somebody else answers at this port")
      try await client.put("r/last", "1", timeout: .seconds(300))
      try await writers.check()
      var seen: [String] = []
      var last: Int64 = 0
      while seen.last != "r/last", let batch = try await iterator.next() {
        for event in batch.events {
          #expect(event.revision > last)
          last = event.revision
          seen.append(event.keyValue.keyText)
        }
      }
      let stored = try await client.range(.prefix("r/")).keyValues.sorted { $0.modRevision < $1.modRevision }
      #expect(seen == stored.map(\.keyText))
    }
  }
}

/// Writes each of its keys once and records the results.
final actor Writers {
  private let client: EtcdClient
  private let prefix: String
  private var acknowledged: Set<String> = []
  private var refused: Set<String> = []
  private(set) var uncertain = 0

  init(_ client: EtcdClient, prefix: String) {
    self.client = client
    self.prefix = prefix
  }

  func run(_ count: Int, each: Int) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      for writer in 0..<count {
        group.addTask {
          for number in 0..<each {
            await self.put("\(self.prefix)\(writer)/\(number)")
            try await Task.sleep(for: .milliseconds(5))
          }
        }
      }
      try await group.waitForAll()
    }
  }

  private func put(_ key: String) async {
    do throws(EtcdError) {
      try await client.put(key, "1", timeout: .seconds(15))
      acknowledged.insert(key)
    } catch {
      if error.mayHaveBeenApplied { uncertain += 1 } else { refused.insert(key) }
    }
  }

  /// Checks that every acknowledged put is stored, no refused one is, and none was applied twice.
  func check() async throws {
    let stored = try await client.range(.prefix(prefix), timeout: .seconds(15)).keyValues
    let keys = Set(stored.map(\.keyText))
    #expect(acknowledged.subtracting(keys).isEmpty)
    #expect(keys.intersection(refused).isEmpty)
    #expect(stored.filter { $0.version != 1 }.isEmpty)
    #expect(!acknowledged.isEmpty)
  }
}
