import CacheSidecar
import ClusterNode
import EmbeddedStore
import Glibc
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

  /// On a prefix that no sidecar has used, entries are single records from the start.
  private func useByEarlierVersion(_ store: NodeStore) async throws {
    _ = try await store.commit([
      Transition(operations: [.put(PutRequest(layout.journalHead, JournalHead(epoch: 1).encoded()))])
    ])
  }

  @Test("Pairs of an earlier version become single records, on the same leases")
  func conversion() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      try await useByEarlierVersion(store)
      let policies = ["long:ttl=1h,jitter=0", "short:ttl=3s,window=0s,jitter=0"]
      let sidecar = try await Sidecar.open(policies, on: store)
      // A sidecar that does not run yet leaves everything as it is.
      let keys = (0..<300).map { Bytes("k\($0)") }
      for cache in sidecar.caches.values {
        for result in await sidecar.perform(keys.map { ($0, .register(EntryRegistration())) }, in: cache, hook: .batch)
        {
          #expect(try result.get() == .registered)
        }
      }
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
      try await useByEarlierVersion(store)
      let sidecar = try await Sidecar.open(["c:ttl=1h"], on: store)
      let record = EntryRecord(
        labels: ["l": String(repeating: "x", count: 400_000)], registeredAtMilliseconds: 1, ttlMilliseconds: 3_600_000)
      let marker = EntryMarker(generation: 1, grantedMilliseconds: 3_700_000)
      // No page of the conversion has fewer.
      let pairs = (1...100).map { number in
        let name = EntryName(cache: "c", key: Bytes("k\(number)"))
        return Transition(
          grants: [EntryLease(id: LeaseID(number), ttlMilliseconds: 3_700_000)],
          operations: [
            .put(PutRequest(layout.record(name), record.encoded())),
            .put(PutRequest(layout.marker(name), marker.encoded(), lease: LeaseID(number))),
          ])
      }
      _ = try await store.commit(pairs)
      let running = Task { await sidecar.run() }
      try await eventually("all pairs are single records") { try await records(store, layout.allMarkers).isEmpty }
      #expect(try await records(store, layout.allRecords).count { $0.lease != 0 } == pairs.count)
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

  @Test("No marker is created once entries are single records")
  func lateMarker() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      try await useByEarlierVersion(store)
      let sidecar = try await Sidecar.open(["c:ttl=1h"], on: store)
      let marker = layout.marker(EntryName(cache: "c", key: "k"))
      func place(_ lease: LeaseID) async throws -> TransitionOutcome {
        let value = EntryMarker(generation: 1, grantedMilliseconds: 60_000).encoded()
        return try await store.commit([
          Transition(
            comparisons: [.isAt(marker, revision: 0)], grants: [EntryLease(id: lease, ttlMilliseconds: 60_000)],
            operations: [.put(PutRequest(marker, value, lease: lease))])
        ])[0]
      }
      guard case .done = try await place(1) else {
        Issue.record("entries are still pairs")
        return
      }
      _ = try await store.commit([Transition(operations: [.delete(DeleteRequest(.single(marker)))], revokes: [1])])
      let running = Task { await sidecar.run() }
      try await eventually("entries are single records") { try await store.get([layout.format])[0] != nil }
      guard case .conflict = try await place(2) else {
        Issue.record("a late marker is created")
        return
      }
      running.cancel()
      await running.value
    }
  }

  @Test("A key among the records that names no entry loses its lease and stays")
  func uselessKey() async throws {
    let folder = TemporaryDirectory()
    try await withNode(in: folder.path) { store in
      let sidecar = try await Sidecar.open(["c:ttl=1h"], on: store)
      let running = Task { await sidecar.run() }
      try await eventually("entries are single records") { try await store.get([layout.format])[0] != nil }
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
