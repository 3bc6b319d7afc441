import EtcdClient
import Testing

/// Keys and values on real servers.
@Suite("EtcdClient: keys", .timeLimit(.minutes(10))) struct KVTests {
  @Test("Puts, reads, deletes, transactions and compactions work", arguments: Program.installed)
  func keys(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      try await putsAndReads(client)
      try await transactions(client)
      try await pages(client)
      try await refusals(client)
    }
  }

  private func putsAndReads(_ client: EtcdClient) async throws {
    let first = try await client.put("a", "1")
    #expect(first.previous == nil)
    let second = try await client.put(.init("a", "2", returnsPrevious: true))
    #expect(second.previous?.valueText == "1")
    #expect(second.header.revision == first.header.revision + 1)
    let found = try #require(try await client.get("a"))
    #expect(found.valueText == "2" && found.version == 2 && found.lease == nil)
    #expect(found.createRevision == first.header.revision && found.modRevision == second.header.revision)
    #expect(try await client.get("nothing") == nil)
    let former = try await client.range(.init(.key("a"), revision: first.header.revision))
    #expect(former.keyValues.map(\.valueText) == ["1"])
    var keep = EtcdClient.PutRequest("a", "ignored")
    keep.keepsValue = true
    try await client.put(keep)
    #expect(try await client.get("a")?.valueText == "2")
    let deleted = try await client.deleteRange(.init(.prefix("a"), returnsPrevious: true))
    #expect(deleted.deleted == 1 && deleted.previous.map(\.keyText) == ["a"])
    // Concurrent calls share one connection.
    try await withThrowingTaskGroup(of: Void.self) { group in
      for number in 0..<50 { group.addTask { _ = try await client.put("many/\(number)", "\(number)") } }
      try await group.waitForAll()
    }
    var descending = EtcdClient.RangeRequest(.prefix("many/"), limit: 3, keysOnly: true)
    descending.sort = .init(by: .createRevision, isDescending: true)
    let last = try await client.range(descending)
    #expect(last.keyValues.count == 3 && last.hasMore && last.count == 50)
    #expect(last.keyValues.map(\.value) == [[], [], []])
  }

  private func transactions(_ client: EtcdClient) async throws {
    let key = Array("t".utf8)
    let create = EtcdClient.Transaction(
      if: [.absent(key)], then: [.put(key, [1]), .get(key)], else: [.get(key)])
    let made = try await client.transaction(create)
    #expect(made.succeeded && made.responses.count == 2)
    guard case .range(let read) = made.responses[1] else { return #expect(Bool(false)) }
    #expect(read.keyValues.map(\.value) == [[1]])
    let again = try await client.transaction(create)
    #expect(!again.succeeded && again.responses.count == 1)
    let nested = EtcdClient.Transaction(
      if: [.present(key), .init(key, .equal, .value([1])), .init(key, .equal, .lease(nil))],
      then: [
        .transaction(.init(if: [.init(key, .less, .version(2))], then: [.delete(key)])),
        .put(Array("u".utf8), [2]),
      ])
    let outcome = try await client.transaction(nested)
    guard case .transaction(let inner)? = outcome.responses.first,
      case .deleteRange(let deletion)? = inner.responses.first
    else { return #expect(Bool(false), "\(outcome)") }
    #expect(inner.succeeded && deletion.deleted == 1)
  }

  private func pages(_ client: EtcdClient) async throws {
    var keys: [String] = []
    var count = 0
    var revisions: Set<Int64> = []
    for try await page in client.pages(of: .init(.prefix("many/")), pageKeys: 7) {
      count += 1
      keys += page.keyValues.map(\.keyText)
      // Writes during the iteration are not visible.
      revisions.insert(page.keyValues.map(\.modRevision).max()!)
      try await client.put("many/00\(count)", "later")
    }
    #expect(keys == (0..<50).map { "many/\($0)" }.sorted())
    #expect(count == 8)
  }

  private func refusals(_ client: EtcdClient) async throws {
    let now = try await client.put("c", "1").header.revision
    try await client.put("c", "2")
    try await client.compact(now + 1, isPhysical: true)
    await #expect(throws: EtcdError.compacted(compactRevision: nil)) {
      try await client.range(.init(.key("c"), revision: now))
    }
    await #expect(throws: refusal(.outOfRange, "etcdserver: mvcc: required revision is a future revision")) {
      try await client.range(.init(.key("c"), revision: now + 1_000))
    }
    await #expect(throws: refusal(.invalidArgument, "etcdserver: key is not provided")) {
      try await client.put([], [1])
    }
    do throws(EtcdError) {
      try await client.put(Array("l".utf8), [1], lease: 77)
      Issue.record("a key on a lease that is not there")
    } catch {
      #expect(error.isLeaseNotFound && !error.mayHaveBeenApplied)
    }
    await #expect(throws: refusal(.invalidArgument, "etcdserver: request is too large")) {
      try await client.put(Array("big".utf8), [UInt8](repeating: 0, count: 1_600_000))
    }
    let status = try await client.status()
    let members = try await client.members()
    #expect(members.map(\.id) == [status.leaderID])
    let raw = try await client.unary("/etcdserverpb.Cluster/MemberList", [], isRepeatable: true)
    #expect(!raw.isEmpty)
  }

  private func refusal(_ code: EtcdError.Code, _ message: String) -> EtcdError {
    .refused(.init(code: code, message: message))
  }
}

/// Calls without an answer, or without a server.
@Suite("EtcdClient: time-outs and cancellation", .timeLimit(.minutes(10))) struct PatienceTests {
  @Test("Without a server, a call times out and was certainly not applied", .timeLimit(.minutes(10)))
  func nobody() async throws {
    let place = Place.free(1)[0]
    try await EtcdClient.withClient(try testConfiguration(["http://127.0.0.1:\(place.clientPort)"])) { client in
      do throws(EtcdError) {
        try await client.put("a", "1", timeout: .milliseconds(300))
        Issue.record("a put without a server")
      } catch {
        guard case .unreachable = error else { return #expect(Bool(false), "\(error)") }
      }
    }
  }

  @Test("A cancelled call ends at once, and a closed client accepts none")
  func cancellation() async throws {
    let place = Place.free(1)[0]
    let client = try EtcdClient(try testConfiguration(["http://127.0.0.1:\(place.clientPort)"]))
    let waiting = Task { try await client.get("a") }
    waiting.cancel()
    let outcome = await waiting.result
    #expect(throws: EtcdError.cancelled) { _ = try outcome.get() }
    let open = Task { try await client.get("a") }
    await client.close()
    let end = await open.result
    #expect(throws: EtcdError.closed) { _ = try end.get() }
    await #expect(throws: EtcdError.closed) { try await client.get("a") }
    let kept = client.keepAlive(
      .init(id: 1, ttl: .seconds(5), deadline: .now.advanced(by: .seconds(5))))
    #expect(try await kept.untilLost() == .failed(.closed))
    await #expect(throws: EtcdError.closed) { for try await _ in client.watch(.key("a")) {} }
  }

  @Test("A read from a suspended server reports that there was no answer", arguments: [Program.leasehold])
  func stopped(_ program: Program) async throws {
    let (server, started) = try await soleServer(program)
    defer { server.kill() }
    var configuration = started
    configuration.keepaliveTimeout = .milliseconds(300)
    try await EtcdClient.withClient(configuration) { client in
      try await client.put("a", "1")
      try await server.pause()
      do throws(EtcdError) {
        try await client.put("a", "2", timeout: .milliseconds(200))
        Issue.record("a put to a stopped server")
      } catch {
        #expect(error.mayHaveBeenApplied)
      }
      server.resume()
      #expect(try await client.get("a", timeout: .seconds(300)) != nil)
    }
  }
}
