import CacheSidecar
import EtcdStore
import HostSupport
import Keyspace
import Primitives
import SidecarCore
import TestSupport
import Testing

/// What `SidecarStore` promises, on both drivers: a real node, and etcd's driver on the model of etcd.
@Suite(.timeLimit(.minutes(10))) struct StoreContractTests {
  enum Driver: CaseIterable { case node, etcd }

  /// A prepared store. `pass` lets a little time pass on its clock.
  private struct Subject {
    let store: any SidecarStore
    let now: @Sendable () -> Int64
    let pass: @Sendable () async throws -> Void

    var layout: StoreLayout { store.layout }

    func name(_ key: Bytes) -> EntryName { EntryName(cache: "c", key: key) }

    func entry(_ key: Bytes) async throws -> StoredEntry {
      try await store.readEntries([name(key)], haveEnded: false)[0].get()
    }

    func plan(_ request: EntryRequest, _ key: Bytes, ttl: String = "1h", lease: LeaseID) async throws -> EntryPlan {
      let policy = try CachePolicy(flag: "c:ttl=\(ttl),window=0s,jitter=0")
      let planner = EntryPlanner(
        layout: layout, policy: policy, now: StoreMoment(store: try await store.leaseTime(), wall: 1))
      return planner.plan(request, try await entry(key), newLease: lease)
    }

    func register(_ key: Bytes, ttl: String = "1h", lease: LeaseID) async throws {
      guard case .change(let change, _, _, _) = try await plan(.hit, key, ttl: ttl, lease: lease) else {
        throw TestFailure(description: "\(key) exists")
      }
      try #require(try await store.commit([Transition(change)])[0].revision != nil)
    }

    func put(_ keys: [Bytes]) async throws -> [Int64] {
      try await store.commit(keys.map { Transition(operations: [.put(PutRequest($0, "v"))]) }).compactMap(\.revision)
    }
  }

  private func with(_ driver: Driver, _ body: (Subject) async throws -> Void) async throws {
    switch driver {
    case .node:
      let folder = TemporaryDirectory()
      try await withNode(in: folder.path) { store in
        try await store.prepare()
        try await store.beginEntries()
        try await body(Subject(store: store, now: SidecarClock.system.monotonicMilliseconds) {})
      }
    case .etcd:
      let etcd = ModelEtcd()
      let store = ClusterStore(
        backend: etcd, layout: StoreLayout(), shortestWindowMilliseconds: 0, clock: etcd.clock(), logger: quietLogger)
      try await store.prepare()
      try await body(
        Subject(store: store, now: { etcd.now }) { await etcd.advance(milliseconds: 100) { await Task.yield() } })
    }
  }

  @Test("A transition happens as a whole if its guard holds, and otherwise not at all", arguments: Driver.allCases)
  func transitions(_ driver: Driver) async throws {
    try await with(driver) { subject in
      func creating(_ other: Bytes) -> Transition {
        Transition(
          comparisons: [.isAbsent("k")], operations: [.put(PutRequest("k", other)), .put(PutRequest(other, ""))])
      }
      let revisions = try await subject.store.commit([creating("a"), creating("b")]).map(\.revision)
      #expect(revisions[0] != nil && revisions[1] == nil)
      let records = try await subject.store.get(["k", "a", "b"])
      #expect(records.map { $0?.modRevision } == [revisions[0], revisions[0], nil])
      #expect(records[0]?.value == "a")
    }
  }

  @Test("A range is read in pages, and at an earlier revision", arguments: Driver.allCases)
  func ranges(_ driver: Driver) async throws {
    try await with(driver) { subject in
      let keys = (100..<125).map { Bytes("k\($0)") }
      let revision = try #require(try await subject.put(keys).max())
      _ = try await subject.put(["k999"])
      var pages = StorePages(.prefix("k"), of: subject.store, limit: 10, revision: revision)
      var found: [[Bytes]] = []
      while let page = try await pages.next() { found.append(page.map(\.key)) }
      #expect(found == keys.parts(of: 10).map(Array.init))
    }
  }

  @Test("A watch reports changes in order from a past revision on", arguments: Driver.allCases)
  func watches(_ driver: Driver) async throws {
    try await with(driver) { subject in
      let revision = try await subject.put(["k", "other"])[0]
      _ = try await subject.store.commit([Transition(operations: [.delete(DeleteRequest(.single("k")))])])
      var events: [KeyspaceEvent] = []
      for try await batch in subject.store.watch(prefix: "k", from: revision, telling: .changes) {
        events += batch.events
        if events.count == 2 { break }
      }
      #expect(events.map { $0.kind == .put } == [true, false])
      #expect(try await !subject.store.mayHaveLostDeletes(since: revision))
    }
  }

  @Test("Records are removed in bulk, except those that have changed", arguments: Driver.allCases)
  func removal(_ driver: Driver) async throws {
    try await with(driver) { subject in
      let keys = (0..<2 * Limits.maxJournalChunkItems + 500).map { Bytes("k\($0)") }
      var items = zip(keys, try await subject.put(keys)).map { DeleteUnchangedRequest.Item($0, modRevision: $1) }
      items[7].modRevision += 1
      let cursor = Transition(operations: [.put(PutRequest("cursor", "1"))])
      let (removed, outcomes) = try await subject.store.commit(
        removing: DeleteUnchangedRequest(comparisons: [.isAbsent("roster")], items: items), with: [cursor])
      #expect(removed.count == keys.count && removed.indices.filter { removed[$0] == nil } == [7])
      #expect(outcomes.count == 1)
      #expect(try await subject.store.all(.prefix("k")).records.map(\.key) == [keys[7]])
      #expect(try await subject.store.get(["cursor"])[0]?.value == "1")
    }
  }

  @Test("A session's keys end with it", arguments: Driver.allCases)
  func sessions(_ driver: Driver) async throws {
    try await with(driver) { subject in
      let session = try await subject.store.openSession(ttlMilliseconds: 600_000)
      _ = try await subject.store.commit([Transition(operations: [.put(PutRequest("k", "", lease: session))])])
      #expect(try await subject.store.keepSession(session))
      try await subject.store.endSession(session)
      #expect(try await subject.store.get(["k"])[0] == nil)
      #expect(try await !subject.store.keepSession(session))
    }
  }

  @Test("An entry has its TTL, and can be renewed until it is evicted", arguments: Driver.allCases)
  func life(_ driver: Driver) async throws {
    try await with(driver) { subject in
      let (store, layout) = (subject.store, subject.layout)
      try await subject.register("k", lease: 5)
      let time = try #require(try await store.timeLeft([MarkerLease(try await subject.entry("k"))])[0])
      #expect(time.grantedMilliseconds >= 3_600_000 && time.remainingMilliseconds > 3_000_000)
      func renewal() async throws -> MarkerRenewal {
        guard case .renew(let renewal) = try await subject.plan(.hit, "k", lease: 6) else {
          throw TestFailure(description: "a hit does not renew")
        }
        return MarkerRenewal(entry: subject.name("k"), renewal: renewal)
      }
      #expect(try await store.renew([renewal()]) != [.gone])

      let (late, head) = (try await renewal(), JournalHead(epoch: 1))
      _ = try await store.commit([Transition(operations: [.put(PutRequest(layout.journalHead, head.encoded()))])])
      let verdict = EvictionDecision(
        [try await subject.entry("k")], of: "c", purpose: .removal(.deleted), basis: nil, layout: layout
      ).verdict(at: 1) { 7 }
      let plan = JournalPlanner(layout: layout).evictions(verdict.evictions, after: head, appendID: 1)
      let revision = try #require(try await store.commit(plan)?[0])
      #expect(try await store.commit(plan) == nil, "the journal's head has moved")
      #expect(try await subject.entry("k").isEvicting(as: 1))
      #expect(try await store.renew([late]) == [.gone])
      #expect(try await store.evictionsStand([(1, subject.name("k"))], at: [revision]))
      #expect(try await !store.evictionsStand([(1, subject.name("k"))], at: [revision - 1]))
    }
  }

  @Test("An entry is reported at its deadline, and not before", arguments: Driver.allCases)
  func deadlines(_ driver: Driver) async throws {
    try await with(driver) { subject in
      let store = subject.store
      let (start, begun) = (try await subject.put(["start"])[0], subject.now())
      try await subject.register("long", lease: 5)
      try await subject.register("short", ttl: "1s", lease: 6)
      let (ended, report) = AsyncStream<Bytes>.makeStream()
      try await withThrowingTaskGroup { group in
        group.addTask {
          try await store.enforceDeadlines { due in
            for stored in due.entries { report.yield(stored.entry.key) }
            return due.entries
          }
        }
        group.addTask {
          for try await batch in store.watchLeases(from: start) {
            for lease in batch.leases where lease.isOwed { report.yield(lease.entry.key) }
          }
        }
        group.addTask {
          while !Task.isCancelled {
            try await subject.pass()
            try await Task.sleep(for: .milliseconds(1))
          }
        }
        #expect(await ended.first { _ in true } == "short")
        let (short, long) = (try await subject.entry("short"), try await subject.entry("long"))
        #expect(short.isOver && !long.isOver)
        #expect(subject.now() >= begun + 1_000)
        group.cancelAll()
      }
    }
  }
}
