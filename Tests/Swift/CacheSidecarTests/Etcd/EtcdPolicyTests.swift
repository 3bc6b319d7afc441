import CacheSidecar
import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Testing

/// Tests pins, references and confirmations on a store where entries share leases, a sweeper deletes what etcd has not
/// expired, and transactions in one request do not see each other's effects.
@Suite(.timeLimit(.minutes(10))) struct EtcdPolicyTests {
  private func refer(_ fixture: EtcdFixture, _ keys: [Bytes], to refs: [Bytes]) async throws {
    try await fixture.sidecar.renewingRefs(keys.count * Set(refs).count) {
      let outcomes = await fixture.perform(keys, .register(EntryRegistration(refs: refs)))
      #expect(outcomes.allSatisfy { $0 == .registered })
    }
  }

  /// Returns the keys of the journal's evictions that are still in force, in order.
  private func evicted(_ fixture: EtcdFixture) async throws -> [Bytes] {
    var keys: [Bytes] = []
    for (sequence, item) in try await fixture.sidecar.journal.items(from: 1, limit: 1_000_000) {
      guard case .evict(let entry, _, _, _, _, _, _) = item,
        case .evicting(sequence, _)? = try await fixture.state(entry.key)
      else { continue }
      keys.append(entry.key)
    }
    return keys
  }

  /// Waits for this many evictions while the clock runs.
  private func evicted(_ fixture: EtcdFixture, count: Int) async throws -> [Bytes] {
    try await eventually("\(count) evictions") {
      if try await evicted(fixture).count >= count { return true }
      try await fixture.advance(milliseconds: 2_000)
      return false
    }
    return try await evicted(fixture)
  }

  @Test("On etcd, a pinned entry stays until it is unpinned")
  func pins() async throws {
    let fixture = try await EtcdFixture("c:ttl=4s,window=1s,jitter=0")
    try await fixture.waitForOffice()
    let client = APIClient(fixture.sidecar)
    _ = await fixture.perform(["release/1", "other"])
    #expect(try await client.send("PUT", "/v1/caches/c/pins/release/*").status == 201)
    for _ in 0..<6 {
      try await fixture.advance(milliseconds: 3_000)
      fixture.etcd.changeLeader()
    }
    #expect(try await evicted(fixture, count: 1) == ["other"], "whatever etcd does to leases")
    #expect(try await client.send("DELETE", "/v1/caches/c/pins/release/*").status == 204)
    #expect(try await evicted(fixture, count: 2) == ["other", "release/1"])
    await fixture.stop()
  }

  @Test("On etcd, a size limit evicts the least recently used entries")
  func size() async throws {
    let fixture = try await EtcdFixture("c:ttl=1h,window=2s,jitter=0,size=high=1MiB")
    let old = (0..<1_000).map { Bytes("old/\($0)") }
    let young = (0..<500).map { Bytes("new/\($0)") }
    _ = await fixture.perform(old, .register(EntryRegistration(sizeBytes: 1_024)))
    try await fixture.advance(milliseconds: 10_000)
    _ = await fixture.perform(young, .register(EntryRegistration(sizeBytes: 1_024)))
    // A count that spans the jump above seems to take ten seconds, and a pause of four times that follows it.
    try await fixture.advance(milliseconds: 41_000)
    let evicted = try await fixture.evicted(atLeast: 1)
    #expect(evicted.isSubset(of: old))
    await fixture.stop()
  }

  @Test("On etcd, held entries share leases and are evicted after their referrers")
  func refs() async throws {
    let fixture = try await EtcdFixture("c:ttl=8s,window=2s,jitter=0,refs=keep")
    try await fixture.waitForOffice()
    let blobs = (0..<250).map { Bytes("blob\($0)") }
    _ = await fixture.perform(blobs)
    try await fixture.advance(milliseconds: 5_000)
    for (number, blob) in blobs.enumerated() { try await refer(fixture, [Bytes("action\(number)")], to: [blob]) }
    let actions = blobs.indices.map { Bytes("action\($0)") }
    for _ in 0..<3 {
      try await fixture.advance(milliseconds: 4_500)
      #expect(await fixture.perform(actions).allSatisfy { $0 == .renewed })
    }
    #expect(try await evicted(fixture).isEmpty)
    try await eventually("a blob is held") {
      try await fixture.sidecar.entry("blob7", in: fixture.cache)?.isHeld == true
    }
    #expect(fixture.etcd.leaseCount < 30, "\(fixture.etcd.leaseCount) leases hold 250 entries")
    fixture.etcd.changeLeader()
    let gone = try await evicted(fixture, count: 500)
    #expect(Set(gone) == Set(blobs + actions))
    for number in blobs.indices {
      let places = [Bytes("action\(number)"), Bytes("blob\(number)")].map { gone.firstIndex(of: $0) ?? -1 }
      #expect(places[0] < places[1])
    }
    await fixture.stop()
  }

  @Test("On etcd, long chains of references are evicted in order")
  func chains() async throws {
    let fixture = try await EtcdFixture("c:ttl=4s,window=1s,jitter=0")
    try await fixture.waitForOffice()
    // Each entry refers to the one before, and three hundred refer to the first.
    _ = await fixture.perform(["chain0"])
    for number in 1..<40 {
      try await refer(fixture, [Bytes("chain\(number)")], to: [Bytes("chain\(number - 1)")])
    }
    let crowd = (0..<300).map { Bytes("crowd\($0)") }
    try await refer(fixture, crowd, to: ["chain0"])
    let gone = try await evicted(fixture, count: 340)
    #expect(gone.count == 340)
    let chain = gone.filter { $0.hasPrefix("chain") }
    #expect(chain == (0..<40).reversed().map { Bytes("chain\($0)") })
    #expect(gone.last == "chain0", "behind all that refer to it")
    await fixture.stop()
  }

  @Test("On etcd, a deletion includes all entries that refer to the deleted one")
  func deletion() async throws {
    let fixture = try await EtcdFixture("c:ttl=60s,window=2s,jitter=0")
    _ = await fixture.perform(["blob", "other"])
    let crowd = (0..<200).map { Bytes("crowd\($0)") }
    try await refer(fixture, crowd, to: ["blob"])
    #expect(await fixture.perform(["blob"], .evict) == [.evictionStarted])
    let gone = try await evicted(fixture)
    #expect(Set(gone) == Set(crowd + ["blob"]) && gone.last == "blob")
    // Acknowledged evictions leave nothing behind.
    let items = try await fixture.sidecar.journal.items(from: 1, limit: 10_000)
    let acknowledgements = items.compactMap { sequence, item -> Acknowledgement? in
      guard case .evict(let entry, let generation, _, _, _, _, _) = item else { return nil }
      return Acknowledgement(sequence: sequence, entry: entry, generation: generation, isLast: true)
    }
    _ = try await fixture.sidecar.committer.settle(acknowledgements, rosterRevision: 0, cursors: [])
    let left = try await fixture.store.range(RangeQuery(.prefix(fixture.layout.referrers(of: "c"))))
    #expect(left.records.isEmpty)
    await fixture.stop()
  }

  @Test("On etcd, a registration may have more references than fit into a transaction")
  func manyRefs() async throws {
    let fixture = try await EtcdFixture("c:ttl=6s,window=1s,jitter=0")
    try await fixture.waitForOffice()
    let blobs = (0..<1_000).map { Bytes("blob\($0)") }
    _ = await fixture.perform(blobs)
    try await refer(fixture, ["tree"], to: blobs + blobs.prefix(10))
    for _ in 0..<3 {
      try await fixture.advance(milliseconds: 4_000)
      try await fixture.sidecar.renewingRefs(blobs.count) { #expect(await fixture.hit("tree") == .renewed) }
    }
    #expect(try await evicted(fixture).isEmpty)
    let gone = try await evicted(fixture, count: 1_001)
    #expect(gone.first == "tree" && gone.count == 1_001, "\(gone.count)")
    await fixture.stop()
  }

  @Test("On etcd, a confirmation times out once, and on time")
  func confirmation() async throws {
    let fixture = try await EtcdFixture("c:ttl=8s,window=2s,jitter=0")
    try await fixture.waitForOffice()
    let confirmations = fixture.sidecar.confirmations
    _ = try await confirmations.open("late", timeoutMilliseconds: 300_000)
    _ = try await confirmations.open("approved", timeoutMilliseconds: 300_000)
    // Leases get their whole TTL again, and half-empty ones are merged in the meantime.
    for round in 0..<29 {
      if round % 10 == 9 { fixture.etcd.changeLeader() }
      try await fixture.advance(milliseconds: 10_000)
    }
    #expect(try await notices(fixture).isEmpty, "never early")
    let left = try #require(try await confirmations.view("late")?.remainingMilliseconds)
    #expect((5_000...15_000).contains(left))
    guard case .done = try await confirmations.resolve("approved", .approved, by: "ada", note: "") else {
      Issue.record("not approved")
      return
    }
    try await fixture.advance(milliseconds: 16_000)
    try await eventually("both are told") { try await notices(fixture).count >= 2 }
    #expect(
      try await notices(fixture) == [
        .confirmResolved(id: "approved", decision: .approved, by: "ada", note: ""),
        .confirmTimeout(id: "late", afterMilliseconds: 300_000),
      ])
    await fixture.stop()
  }

  private func notices(_ fixture: EtcdFixture) async throws -> [EngineNotice] {
    try await fixture.sidecar.journal.items(from: 1, limit: 1_000).compactMap {
      if case .notice(let notice, _) = $0.item { notice } else { nil }
    }
  }

  @Test("The next evictor reports a cancellation that was missed, once")
  func missedCancel() async throws {
    let etcd = ModelEtcd()
    let first = try await EtcdFixture(etcd: etcd)
    try await first.waitForOffice()
    let second = try await EtcdFixture(etcd: etcd)
    await first.stop()
    _ = try await etcd.transact(
      TransactionRequest(success: [.put(PutRequest(Sidecar.Setup(policies: []).cancelPrefix + "build-1", "stop"))]))
    try await second.advance(milliseconds: 12_000)
    let third = try await EtcdFixture(etcd: etcd)
    try await second.advance(milliseconds: 1_000)
    await second.stop()
    try await third.advance(milliseconds: 12_000)
    try await eventually("it is told") { try await !notices(third).isEmpty }
    #expect(try await notices(third).count == 1)
    await third.stop()
  }
}
