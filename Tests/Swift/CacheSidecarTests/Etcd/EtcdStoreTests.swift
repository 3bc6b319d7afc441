import CacheSidecar
import DeliveryCore
import EtcdStore
import Keyspace
import Logging
import Primitives
import SidecarCore
import Testing

/// A sidecar on a model of etcd, whose clock the tests control.
struct EtcdFixture {
  let etcd: ModelEtcd
  let sidecar: Sidecar
  let store: ClusterStore
  let running: Task<Void, Never>
  let layout = StoreLayout()

  init(
    _ flag: String = "c:ttl=10s,window=2s,jitter=0", etcd: ModelEtcd = ModelEtcd(), clockOffset: Int64 = 0
  ) async throws {
    self.etcd = etcd
    let policy = try CachePolicy(flag: flag)
    let clock = etcd.clock(offset: clockOffset)
    store = ClusterStore(
      backend: etcd, layout: layout, shortestWindowMilliseconds: policy.windowMilliseconds, clock: clock,
      logger: quietLogger)
    let sidecar = try await Sidecar.open([flag], on: store) { $0.clock = clock }
    self.sidecar = sidecar
    running = Task { await sidecar.run() }
    try await eventually("an evictor's office") { etcd.state.withLock { $0.leases.count } > 0 }
  }

  func stop() async {
    running.cancel()
    await running.value
  }

  var cache: SidecarCache { sidecar.caches["c"]! }

  func perform(_ keys: [Bytes], _ request: EntryRequest = .hit) async -> [EntryOutcome?] {
    await sidecar.perform(keys.map { ($0, request) }, in: cache, hook: .batch).map { try? $0.get() }
  }

  func hit(_ key: Bytes) async -> EntryOutcome? { await perform([key])[0] }

  func state(_ key: Bytes) async throws -> EntryRecord.State? { try await sidecar.entry(key, in: cache)?.record.state }

  /// Advances the clock, and lets all tasks finish their work.
  func advance(milliseconds: Int64) async throws {
    try await etcd.advance(milliseconds: milliseconds) { try await Task.sleep(for: .milliseconds(8)) }
  }

  func evicted() async throws -> Set<Bytes> {
    var keys: Set<Bytes> = []
    for (_, item) in try await sidecar.journal.items(from: 1, limit: 1_000_000) {
      if case .evict(let entry, _, _, _, _, _, _) = item { keys.insert(entry.key) }
    }
    return keys
  }

  /// Waits for this many evictions while the clock stands still, or runs.
  func evicted(atLeast count: Int, whileTimePasses: Bool = false) async throws -> Set<Bytes> {
    try await eventually("\(count) evictions") {
      if try await evicted().count >= count { return true }
      if whileTimePasses { try await advance(milliseconds: 2_000) }
      return false
    }
    return try await evicted()
  }

  func waitForOffice() async throws {
    try await eventually("the office is held here") { sidecar.metrics.snapshot.isEvictor }
  }
}

@Suite(.timeLimit(.minutes(10))) struct EtcdStoreTests {
  @Test("On etcd, an entry is registered, renewed and evicted when its lease ends")
  func life() async throws {
    let fixture = try await EtcdFixture()
    #expect(await fixture.hit("k") == .registered)
    let written = fixture.etcd.puts
    #expect(await fixture.hit("k") == .coalesced)
    #expect(fixture.etcd.puts == written)
    try await fixture.advance(milliseconds: 3_000)
    #expect(await fixture.hit("k") == .renewed)
    #expect(await fixture.hit("k") == .coalesced)
    try await fixture.advance(milliseconds: 9_500)
    #expect(try await fixture.state("k") == .live, "never early")
    try await fixture.advance(milliseconds: 6_500)
    #expect(try await fixture.evicted(atLeast: 1) == ["k"])
    await fixture.stop()
  }

  @Test("Requests with the longest keys stay below etcd's limit")
  func longKeys() async throws {
    let fixture = try await EtcdFixture()
    let keys = (0..<2_000).map { Bytes("\($0)/" + String(repeating: "x", count: Limits.maxCacheKeyBytes - 6)) }
    #expect(await fixture.perform(keys).allSatisfy { $0 == .registered })
    #expect(try await fixture.evicted(atLeast: keys.count, whileTimePasses: true) == Set(keys))
    await fixture.stop()
  }

  @Test("A renewal is one put")
  func renewal() async throws {
    let fixture = try await EtcdFixture()
    let keys = (0..<500).map { Bytes("k\($0)") }
    #expect(await fixture.perform(keys).allSatisfy { $0 == .registered })
    try await fixture.advance(milliseconds: 2_500)
    let puts = fixture.etcd.state.withLock { state in
      state.history.count { $0.kind == .put && $0.record.key.hasPrefix(StoreLayout().allMarkers) }
    }
    #expect(await fixture.perform(keys).allSatisfy { $0 == .renewed })
    let after = fixture.etcd.state.withLock { state in
      state.history.count { $0.kind == .put && $0.record.key.hasPrefix(StoreLayout().allMarkers) }
    }
    #expect(after - puts == 500)
    await fixture.stop()
  }

  @Test("A lease holds up to a thousand keys, and empty leases are revoked")
  func sharedLeases() async throws {
    let fixture = try await EtcdFixture("c:ttl=60s,window=2s,jitter=0")
    let keys = (0..<5_000).map { Bytes("k\($0)") }
    for _ in 0..<6 {
      _ = await fixture.perform(keys)
      try await fixture.advance(milliseconds: 2_500)
    }
    let counts = fixture.etcd.state.withLock { state -> [Int] in
      let all = try? state.machine.keyspace.range(RangeQuery(.prefix(StoreLayout().prefix)))
      return Dictionary(grouping: (all?.records ?? []).filter { $0.lease != 0 }, by: \.lease).values.map(\.count)
    }
    #expect(counts.allSatisfy { $0 <= 1_000 })
    // Five full leases, one that is being filled at each renewal, and the one for the evictor's election.
    #expect(fixture.etcd.leaseCount <= 20, "\(fixture.etcd.leaseCount) leases")
    await fixture.stop()
  }

  /// The markers of their lease are counted between a renewal and its answer.
  @Test("A lease keeps its entries when it is counted while others leave it")
  func countedLease() async throws {
    let fixture = try await EtcdFixture("c:ttl=1h,window=1m,jitter=0")
    // One lease is full, and receives no more markers.
    let keys = (0..<1_100).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys)
    try await fixture.advance(milliseconds: 70_000)
    _ = await fixture.perform(Array(keys[..<600]))
    let written = fixture.etcd.puts
    fixture.etcd.state.withLock { $0.holdsAnswers = true }
    let late = Task { await fixture.perform(Array(keys[600..<950])) }
    try await eventually("the first of them leave it") { fixture.etcd.puts > written + 90 }
    try await fixture.advance(milliseconds: 120_000)
    fixture.etcd.state.withLock { $0.holdsAnswers = false }
    _ = await late.value
    try await fixture.advance(milliseconds: 70_000)
    #expect(try await fixture.evicted() == [])
    await fixture.stop()
  }

  @Test("The sweeper evicts on time when etcd restarts the leases")
  func sweeper() async throws {
    let fixture = try await EtcdFixture("c:ttl=10s,window=2s,jitter=0")
    try await fixture.waitForOffice()
    let keys = (0..<300).map { Bytes("k\($0)") }
    #expect(await fixture.perform(keys).allSatisfy { $0 == .registered })
    for _ in 0..<4 {
      try await fixture.advance(milliseconds: 2_400)
      fixture.etcd.changeLeader()
    }
    #expect(try await fixture.evicted().isEmpty, "never early")
    // This is the TTL, the window, the leap of two ticks, and the ticks themselves. The leases would have ended at 22
    // s.
    try await fixture.advance(milliseconds: 8_000)
    #expect(try await fixture.evicted(atLeast: keys.count) == Set(keys))
    await fixture.stop()
  }

  @Test("The scan finds a deletion that the watch has missed")
  func lostDeletion() async throws {
    let fixture = try await EtcdFixture("c:ttl=4s,window=1s,jitter=0")
    try await fixture.waitForOffice()
    let keys = (0..<50).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys)
    fixture.etcd.loseDeletes(true)
    try await fixture.advance(milliseconds: 9_000)
    fixture.etcd.loseDeletes(false)
    #expect(try await fixture.evicted(atLeast: keys.count, whileTimePasses: true) == Set(keys))
    await fixture.stop()
  }

  @Test("One of two sidecars evicts, and the other takes over when it stops")
  func takeover() async throws {
    let etcd = ModelEtcd()
    let first = try await EtcdFixture(etcd: etcd)
    try await first.waitForOffice()
    let second = try await EtcdFixture(etcd: etcd, clockOffset: 7_000_000)
    try await first.advance(milliseconds: 1_000)
    #expect(!second.sidecar.metrics.snapshot.isEvictor)
    #expect(await first.hit("a") == .registered)
    #expect(await second.hit("b") == .registered)
    #expect(await second.hit("a") == .renewed, "known by nobody here")
    // The first sidecar stops without a message.
    await first.stop()
    try await second.advance(milliseconds: 2_000)
    try await second.waitForOffice()
    #expect(try await second.evicted(atLeast: 2, whileTimePasses: true) == ["a", "b"])
    await second.stop()
  }

  @Test("A sidecar that still evicts after losing the election does no harm")
  func formerEvictor() async throws {
    let etcd = ModelEtcd()
    let holder = try await EtcdFixture("c:ttl=4s,window=1s,jitter=0", etcd: etcd)
    try await holder.waitForOffice()
    let zombie = try await EtcdFixture("c:ttl=4s,window=1s,jitter=0", etcd: etcd, clockOffset: -40_000)
    let keys = (0..<400).map { Bytes("k\($0)") }
    _ = await holder.perform(keys)
    let kept = Array(keys.prefix(50))
    for _ in 0..<8 {
      try await etcd.advance(milliseconds: 1_000) {
        // The former evictor was suspended, and does not know yet that another sidecar has been elected.
        async let late: Void = zombie.sidecar.scan()
        async let other: Void = holder.sidecar.scan()
        _ = try await (late, other)
        _ = await zombie.perform(kept)
        try await Task.sleep(for: .milliseconds(5))
      }
    }
    try await holder.advance(milliseconds: 2_000)
    var lives: [Bytes: Int] = [:]
    for (_, item) in try await holder.sidecar.journal.items(from: 1, limit: 1_000_000) {
      if case .evict(let entry, 1, _, _, _, _, _) = item { lives[entry.key, default: 0] += 1 }
    }
    var inForce = 0
    for key in keys {
      if case .evicting = try await holder.state(key) { inForce += 1 }
    }
    #expect(inForce == 350, "each once, whatever was written into the journal for nothing")
    #expect(kept.allSatisfy { lives[$0] == nil }, "what is hit lives")
    await zombie.stop()
    await holder.stop()
  }

  @Test("Evictions continue after the store was unavailable")
  func interruptedStore() async throws {
    let fixture = try await EtcdFixture()
    try await fixture.waitForOffice()
    _ = await fixture.hit("k")
    fixture.etcd.setDown(true)
    fixture.etcd.breakWatches()
    try await fixture.advance(milliseconds: 7_000)
    #expect(await fixture.hit("other") == nil)
    fixture.etcd.setDown(false)
    try await fixture.advance(milliseconds: 3_000)
    #expect(await fixture.hit("k") == .renewed)
    #expect(try await fixture.evicted(atLeast: 1, whileTimePasses: true).contains("k"))
    await fixture.stop()
  }

  @Test("Manual evictions, revivals and acknowledgements work as on the node")
  func sameAsNode() async throws {
    let fixture = try await EtcdFixture()
    let keys = (0..<300).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys)
    #expect(await fixture.perform(keys, .evict).allSatisfy { $0 == .evictionStarted })
    #expect(await fixture.perform(Array(keys.prefix(100))).allSatisfy { $0 == .revived })
    let items = try await fixture.sidecar.journal.items(from: 1, limit: 1_000)
    #expect(items.count == 400)
    let acknowledgements = items.compactMap { sequence, item -> Acknowledgement? in
      guard case .evict(let entry, let generation, _, _, _, _, _) = item else { return nil }
      return Acknowledgement(sequence: sequence, entry: entry, generation: generation, isLast: true)
    }
    let settled = try await fixture.sidecar.committer.settle(acknowledgements, rosterRevision: 0, cursors: [])
    #expect(settled.verdicts.count { $0 == .accepted } == 200)
    #expect(settled.verdicts.count { $0 == .stale(livingGeneration: 2) } == 100)
    #expect(try await fixture.state("k0") == .live)
    #expect(try await fixture.state("k150") == nil)
    await fixture.stop()
  }

  /// If the count of a lease were one marker too low, the lease could be revoked while that marker is still attached.
  @Test("A deletion removes a marker only from the lease on which it was read")
  func movedMarker() async throws {
    let fixture = try await EtcdFixture()
    _ = await fixture.perform(["a", "b"])
    let entry = EntryName(cache: "c", key: "a")
    let read = try await fixture.store.get([fixture.layout.record(entry), fixture.layout.marker(entry)])
    let settlement = AcknowledgementRule(
      of: try StoredEntry(entry, record: read[0], marker: read[1]), sequence: 1, generation: 0, isLast: true,
      blobIsGone: true, layout: fixture.layout)
    let change = try #require(settlement.change)
    try await fixture.advance(milliseconds: 2_500)
    #expect(await fixture.hit("a") == .renewed)
    func markers() -> Int64? {
      fixture.store.figures.gauges.first { $0.name == "leasehold_store_lease_markers" }?.value
    }
    #expect(markers() == 2)
    let late = Transition(comparisons: change.comparisons, operations: change.operations, revokes: change.revokes)
    guard case .conflict = try await fixture.store.commit([late])[0] else {
      Issue.record("the marker has moved meanwhile")
      return
    }
    #expect(markers() == 2)
    await fixture.stop()
  }

  @Test("The delay of an eviction is measured from its deadline")
  func lateness() async throws {
    let fixture = try await EtcdFixture("c:ttl=10s,window=2s,jitter=0")
    try await fixture.waitForOffice()
    _ = await fixture.hit("k")
    for _ in 0..<4 {
      try await fixture.advance(milliseconds: 2_400)
      fixture.etcd.changeLeader()
    }
    try await fixture.advance(milliseconds: 8_000)
    _ = try await fixture.evicted(atLeast: 1)
    fixture.sidecar.journal.delivered([1])
    // The sweeper waits for the leap of two ticks after the deadline.
    let sum = fixture.sidecar.metricsText().split(separator: "\n").first { line in
      line.hasPrefix("leasehold_eviction_lag_seconds_sum ")
    }
    #expect(sum.flatMap { Double($0.split(separator: " ")[1]) } ?? 0 >= 2)
    await fixture.stop()
  }

  @Test("A prefix with records of the embedded store is refused")
  func otherForm() async throws {
    let etcd = ModelEtcd()
    _ = try await etcd.transact(
      TransactionRequest(success: [.put(PutRequest(StoreLayout().journalHead, JournalHead(epoch: 1).encoded()))]))
    await #expect(throws: SidecarStoreError.self) { _ = try await EtcdFixture(etcd: etcd) }
  }
}
