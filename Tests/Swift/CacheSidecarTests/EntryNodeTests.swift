import CacheSidecar
import ClusterNode
import EmbeddedStore
import Glibc
import HostSupport
import Keyspace
import LogStorage
import Logging
import NIOPosix
import Primitives
import SidecarCore
import StateMachine
import TestSupport
import Testing

/// The sidecar on the real node, with its log on disk.
@Suite(.timeLimit(.minutes(10))) struct EntryNodeTests {
  @Test("An eviction survives a restart")
  func restart() async throws {
    let folder = TemporaryDirectory()
    let policies = ["c:ttl=1s,window=0s,jitter=0"]
    try await withNode(in: folder.path) { store in
      let sidecar = try await Sidecar.open(policies, on: store)
      let running = Task { await sidecar.run() }
      // An entry that ends between the first read of the store and the first scan may be found by both, and be in the
      // journal twice.
      try await eventually("the first scan is over") {
        sidecar.metrics.snapshot.isEvictor && sidecar.metrics.snapshot.scans > 0
      }
      let cache = try #require(sidecar.caches["c"])
      let keys = (0..<200).map { Bytes("k\($0)") }
      let results = await sidecar.perform(
        keys.map { ($0, .register(EntryRegistration(sizeBytes: 1))) }, in: cache, hook: .batch)
      for result in results { #expect(try result.get() == .registered) }
      try await eventually("all are evicted") { sidecar.totals(of: cache).totals.evictingEntries == 200 }
      running.cancel()
      await running.value
    }
    try await withNode(in: folder.path) { store in
      let sidecar = try await Sidecar.open(policies, on: store)
      let items = try await sidecar.journal.items(from: 1, limit: 1_000)
      #expect(items.map(\.sequence) == Array(1...UInt64(items.count)))
      let due = try await sidecar.journal.areDue(
        items.compactMap { item in
          guard case .evict(let entry, _, _, _, _, _, _) = item.item else { return nil }
          return (item.sequence, entry)
        })
      #expect(due.count { $0 } == 200, "each once; the rest is void")
      let cache = try #require(sidecar.caches["c"])
      let results = await sidecar.perform([("k7", .hit)], in: cache, hook: .http)
      #expect(try results[0].get() == .revived)
    }
  }

  // MARK: The form of entries

  private let layout = StoreLayout()

  private func records(_ store: NodeStore, _ prefix: Bytes) async throws -> [KeyRecord] {
    try await store.range(RangeQuery(.prefix(prefix))).records
  }

  /// Stores entries as release 0.1 has done, each with a lease of its own.
  private func storePairs(_ names: [EntryName], _ record: EntryRecord, firstLease: LeaseID, in store: NodeStore)
    async throws
  {
    let marker = EntryMarker(generation: 1, grantedMilliseconds: record.ttlMilliseconds)
    let pairs = zip(names, firstLease...).map { name, lease in
      Transition(
        grants: [EntryLease(id: lease, ttlMilliseconds: record.ttlMilliseconds)],
        operations: [
          .put(PutRequest(layout.record(name), record.encoded())),
          .put(PutRequest(layout.marker(name), marker.encoded(), lease: lease)),
        ])
    }
    _ = try await store.commit(pairs)
  }

  @Test("Pairs of an earlier version become single records, on the same leases")
  func conversion() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      let keys = (0..<300).map { Bytes("k\($0)") }
      let now = SidecarClock.system.wallMilliseconds()
      for (cache, ttl, lease) in [("long", 3_600_000, 1), ("short", 3_000, 1_001)] as [(String, Int64, LeaseID)] {
        let record = EntryRecord(registeredAtMilliseconds: now, ttlMilliseconds: ttl)
        try await storePairs(keys.map { EntryName(cache: cache, key: $0) }, record, firstLease: lease, in: store)
      }
      let sidecar = try await Sidecar.open(["long:ttl=1h,jitter=0", "short:ttl=3s,window=0s,jitter=0"], on: store)
      // A sidecar that does not run yet leaves the entries as they are.
      let markers = try await records(store, layout.markers(of: "long"))
      #expect(markers.count == keys.count)
      let before = try await store.timeLeft(of: markers.map(\.lease))
      let running = Task { await sidecar.run() }
      try await eventually("all pairs are single records") { try await records(store, layout.allMarkers).isEmpty }
      let after = try await records(store, layout.records(of: "long"))
      #expect(after.map(\.lease) == markers.map(\.lease))
      for (old, new) in zip(before, try await store.timeLeft(of: after.map(\.lease))) {
        #expect(new?.grantedMilliseconds == old?.grantedMilliseconds)
        #expect(try #require(new).remainingMilliseconds <= old?.remainingMilliseconds ?? 0)
      }
      let long = try #require(sidecar.caches["long"])
      let hit = try await sidecar.perform([("k7", .hit)], in: long, hook: .http)[0].get()
      #expect([.renewed, .coalesced].contains(hit), "\(hit)")
      try await eventually("the others are evicted") { sidecar.journal.head >= UInt64(keys.count) }
      #expect(
        try await sidecar.journal.items(from: 1, limit: 1_000).allSatisfy { item in
          if case .evict(let entry, _, .expired, _, _, _, _) = item.item { entry.cache == "short" } else { false }
        })
      running.cancel()
      await running.value
    }
  }

  @Test("Pairs that are too large for one log entry together become single records")
  func largePairs() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      let record = EntryRecord(
        labels: ["l": String(repeating: "x", count: 400_000)], registeredAtMilliseconds: 1, ttlMilliseconds: 3_600_000)
      // No page of the conversion has fewer.
      let names = (1...100).map { EntryName(cache: "c", key: Bytes("k\($0)")) }
      try await storePairs(names, record, firstLease: 1, in: store)
      let sidecar = try await Sidecar.open(["c:ttl=1h"], on: store)
      let running = Task { await sidecar.run() }
      try await eventually("all pairs are single records") { try await records(store, layout.allMarkers).isEmpty }
      #expect(try await records(store, layout.allRecords).count { $0.lease != 0 } == names.count)
      running.cancel()
      await running.value
    }
  }

  @Test("Records that were copied without their leases live for another whole lease")
  func mirrored() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      let record = EntryRecord(registeredAtMilliseconds: 1, ttlMilliseconds: 3_600_000)
      let marker = EntryMarker(generation: 1, grantedMilliseconds: 3_700_000)
      let keys = (0..<300).map { layout.record(EntryName(cache: "c", key: Bytes("k\($0)"))) }
      let copied = keys.map { PutRequest($0, record.encoded(with: marker)) }
      _ = try await store.commit(
        (copied + [PutRequest(layout.format, StoreLayout.formatVersion)]).map { Transition(operations: [.put($0)]) })
      let sidecar = try await Sidecar.open(["c:ttl=1h"], on: store)
      let running = Task { await sidecar.run() }
      try await eventually("the first scan is over") {
        sidecar.metrics.snapshot.isEvictor && sidecar.metrics.snapshot.scans > 0
      }
      let leases = try await store.get(keys).map { $0?.lease ?? 0 }
      #expect(Set(leases).count == keys.count)
      #expect(try await store.timeLeft(of: leases).allSatisfy { $0?.grantedMilliseconds == 3_700_000 })
      #expect(sidecar.journal.head == 0)
      running.cancel()
      await running.value
    }
  }

  @Test("A sidecar gives a full node the present format before its first request, and the alarm stays")
  func fullNode() async throws {
    let node = VirtualNode(quotaBytes: 1_000)
    node.put("filler", Bytes([UInt8](repeating: 0, count: 2_000)))
    node.propose([.put(PutRequest("more", "v"))]) { _ in }
    let fixture = try await EntryFixture(node: node)
    #expect(try await fixture.store.get([layout.format])[0]?.value == StoreLayout.formatVersion)
    let form = node.read { $0.form(of: layout) }
    let hasAlarm = node.read { $0.isActive(.noSpace) }
    #expect(form == .single)
    #expect(hasAlarm)
  }

  @Test("A key among the records that names no entry loses its lease and stays")
  func uselessKey() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      let sidecar = try await Sidecar.open(["c:ttl=1h"], on: store)
      let running = Task { await sidecar.run() }
      let key = layout.allRecords + "odd"
      _ = try await store.commit([
        Transition(
          grants: [EntryLease(id: 5, ttlMilliseconds: 1_000)], operations: [.put(PutRequest(key, "v", lease: 5))])
      ])
      try await eventually("its lease is over") { try await store.get([key])[0]?.lease == 0 }
      #expect(try await store.get([key])[0]?.value == "v")
      #expect(try await store.timeLeft(of: [5]) == [nil])
      running.cancel()
      await running.value
    }
  }
}

/// Runs `body` with the store of a real node that has its data in this folder.
func withNode(in folder: String, _ body: (NodeStore) async throws -> Void) async throws {
  var opened: Node?
  // The watches of an earlier node release its files a moment after it has stopped.
  try await eventually("the folder is free") {
    do {
      opened = try Node(configuration: NodeConfiguration(name: "n", dataDirectory: folder), logger: quietLogger)
      return true
    } catch StorageError.locked { return false }
  }
  let node = try #require(opened)
  opened = nil
  let store = NodeStore(node: node, eventLoop: MultiThreadedEventLoopGroup.singleton.any())
  // A fresh member elects itself first.
  try await eventually("the node leads") { node.status.leaderID != 0 }
  let result: Result<Void, any Error>
  do { result = .success(try await body(store)) } catch { result = .failure(error) }
  await node.stop()
  try result.get()
}

extension SidecarStore {
  fileprivate func timeLeft(of leases: [LeaseID]) async throws -> [LeaseTime?] {
    try await timeLeft(leases.map { MarkerLease(marker: nil, lease: $0) })
  }
}
