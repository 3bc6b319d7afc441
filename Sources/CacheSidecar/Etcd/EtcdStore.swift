import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Uses an etcd cluster as the sidecar's store. An etcd lease cannot be granted within a transaction, gets its whole
/// TTL again at every change of leader, and at most a thousand leases expire per second. Entries therefore share leases
/// (`BucketBook`), and a renewal moves the marker to a newer one. Markers contain their own deadlines, which
/// `OverdueSweeper` enforces.
package final class EtcdStore: SidecarStore {
  struct State {
    var book = BucketBook()
    var estimate = StoreClockEstimate()
    var board = BucketBoard()
    var reached = Int64.min
    var sweptMarkers: UInt64 = 0
    var revokedLeases: UInt64 = 0
    var refusedShare = RefusedShare()
    var ownAppends = OwnAppends()
  }

  let backend: any EtcdBackend
  let layout: StoreLayout
  let clock: SidecarClock
  let logger: Logger
  let tickMilliseconds: Int64
  let state = Mutex(State())

  /// `shortestWindowMilliseconds` is the shortest renewal window of all caches.
  package init(
    backend: any EtcdBackend, layout: StoreLayout, shortestWindowMilliseconds: Int64, clock: SidecarClock = .system,
    logger: Logger
  ) {
    self.backend = backend
    self.layout = layout
    self.clock = clock
    self.logger = logger
    tickMilliseconds = StoreClockKeeper.tick(shortestWindowMilliseconds: shortestWindowMilliseconds)
  }

  package var overdue: (any OverdueMarkers)? { OverdueSweeper(store: self) }
  package var canStoreUse: Bool { true }
  package var maxFollowers: Int { NestedRequests.maxChanges }
  package var maxWalkPage: Int64 { 20_000 }
  package var followersSeeEachOther: Bool { false }

  func asking<Value>(
    _ body: () async throws(EtcdFailure) -> Value
  ) async throws(SidecarStoreError) -> Value {
    do { return try await body() } catch { throw error.storeError }
  }

  // MARK: Reads

  package func range(_ query: RangeQuery) async throws(SidecarStoreError) -> RangeResult {
    try await asking { () async throws(EtcdFailure) in try await backend.range(query) }
  }

  package func get(_ keys: [Bytes]) async throws(SidecarStoreError) -> [KeyRecord?] {
    var records: [KeyRecord?] = []
    records.reserveCapacity(keys.count)
    var rest = keys[...]
    while !rest.isEmpty {
      let page = NestedRequests.page(of: rest)
      rest = rest.dropFirst(page.count)
      records += try await read(Array(page))
    }
    return records
  }

  private func read(_ keys: [Bytes]) async throws(SidecarStoreError) -> [KeyRecord?] {
    if keys.count == 1 { return [try await range(RangeQuery(.single(keys[0]))).records.first] }
    var groups: [Operation] = []
    for start in stride(from: 0, to: keys.count, by: NestedRequests.maxInnerOperations) {
      let part = keys[start..<min(start + NestedRequests.maxInnerOperations, keys.count)]
      groups.append(.transaction(TransactionRequest(success: part.map { .range(RangeQuery(.single($0))) })))
    }
    let request = TransactionRequest(success: groups)
    let answer = try await asking { () async throws(EtcdFailure) in try await backend.transact(request) }
    var records: [KeyRecord?] = []
    for case .transaction(let group) in answer.result.results {
      for case .range(let found) in group.results { records.append(found.records.first) }
    }
    guard records.count == keys.count else { throw .refused("a read of \(keys.count) keys tells of \(records.count)") }
    return records
  }

  /// Looking for an absent marker costs etcd half as much as reading the record.
  package func readEnded(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    let records = try await get(names.map { layout.record($0) })
    return zip(names, records).map { name, record in
      do { return .success(try StoredEntry(name, record: record, marker: nil)) } catch {
        return .failure(.refused("the entry \(name.path) in the store cannot be read: \(error)"))
      }
    }
  }

  /// Compares instead of reading, so that no records are sent.
  package func areUnchanged(_ keys: [Bytes], at revisions: [Int64]) async throws(SidecarStoreError) -> Bool {
    guard NestedRequests.page(of: keys[...]).count == keys.count else { return false }
    // The transactions are inside another one, even if there is only one: etcd would answer one without operations from
    // old data.
    let groups = stride(from: 0, to: keys.count, by: NestedRequests.maxInnerOperations).map { start in
      let part = start..<min(start + NestedRequests.maxInnerOperations, keys.count)
      return Operation.transaction(
        TransactionRequest(comparisons: part.map { .isAt(keys[$0], revision: revisions[$0]) }))
    }
    let request = TransactionRequest(success: groups)
    let answer = try await asking { () async throws(EtcdFailure) in try await backend.transact(request) }
    return answer.result.results.allSatisfy { result in
      if case .transaction(let group) = result { group.succeeded } else { false }
    }
  }

  /// The journal's head tells it of the latest evictions. See `OwnAppends.stand`.
  package func evictionsStand(since revision: Int64) async throws(SidecarStoreError) -> Bool {
    let now = clock.monotonicMilliseconds()
    guard state.withLock({ $0.ownAppends.include(revision, at: now) }) else { return false }
    guard let head = try await range(RangeQuery(.single(layout.journalHead))).records.first else { return false }
    return state.withLock { $0.ownAppends.stand(since: revision, head: head.value, at: now) }
  }

  // MARK: Renewals

  package func renew(_ renewals: [MarkerRenewal]) async throws(SidecarStoreError) -> [RenewalOutcome] {
    let issuedAt = clock.monotonicMilliseconds()
    let transitions = renewals.map { renewal -> Transition in
      let key = layout.marker(renewal.entry)
      var terms = renewal.renewal.terms
      terms.id = FreshLease.pick()
      let marker = EntryMarker(
        generation: renewal.renewal.generation, grantedMilliseconds: terms.ttlMilliseconds)
      var transition = Transition(
        comparisons: [.isAt(key, revision: renewal.renewal.markerRevision)], grants: [terms],
        operations: [.put(PutRequest(key, marker.encoded(), lease: terms.id))], revokes: [renewal.renewal.lease])
      if let record = renewal.renewal.record {
        let recordKey = layout.record(renewal.entry)
        transition.comparisons.append(.isAt(recordKey, revision: renewal.renewal.recordRevision))
        transition.operations.append(.put(PutRequest(recordKey, record)))
      }
      return transition
    }
    let outcomes = try await commit(transitions)
    let passed = clock.monotonicMilliseconds() - issuedAt
    let results = outcomes.map { outcome -> RenewalOutcome in
      guard let placement = outcome.placements.first else { return .gone }
      // The renewal took so long that the hit must be processed again.
      return passed > max(placement.freshMilliseconds, tickMilliseconds) ? .gone : .placed(placement)
    }
    return results
  }

  package func timeLeft(_ markers: [MarkerLease]) async throws(SidecarStoreError) -> [LeaseTime?] {
    let now = try await storeClock()
    return markers.map { held in
      guard let marker = held.marker, let deadline = marker.deadlineMilliseconds else { return nil }
      return LeaseTime(deadlineMilliseconds: deadline, grantedMilliseconds: marker.grantedMilliseconds, at: now)
    }
  }

  package func leaseTime() async throws(SidecarStoreError) -> Int64 { try await storeClock() }

  package func overdueMilliseconds(of lease: LeaseID) -> Int64 {
    let now = clock.monotonicMilliseconds()
    return state.withLock { state in
      guard let deadline = state.board.deadline(of: lease), let clock = state.estimate.clock(at: now) else { return 0 }
      return max(0, clock - deadline)
    }
  }

  package func prepare(_ layout: StoreLayout) async throws(SidecarStoreError) {
    let found = try await get([layout.clock, layout.journalHead])
    guard found[0] != nil || found[1] == nil else {
      throw .refused(
        "the entries under \(layout.prefix) have leases of their own, as the sidecar in a node keeps them: "
          + "take another --sidecar-prefix")
    }
    _ = try await storeClock()
  }

  package var gauges: [StoreGauge] {
    state.withLock { state in
      [
        StoreGauge(
          "leasehold_store_leases", "Shared leases that this sidecar uses.", Int64(state.book.leaseCount)),
        StoreGauge(
          "leasehold_store_lease_markers", "Entries on these leases.", Int64(state.book.markerCount)),
        StoreGauge(
          "leasehold_store_buckets", "Shared leases of all sidecars, reported by the evictor.",
          Int64(state.board.count)),
        StoreGauge(
          "leasehold_store_clock_seconds", "The store clock, reported by the evictor.",
          max(0, state.reached) / 1_000),
        StoreGauge(
          "leasehold_sweeper_evictions_total", "Entries evicted although the store had not expired their lease yet.",
          isCounter: true,
          Int64(state.sweptMarkers)),
        StoreGauge(
          "leasehold_store_revoked_leases_total", "Shared leases revoked because they were empty.",
          isCounter: true, Int64(state.revokedLeases)),
      ]
    }
  }

  // MARK: Watches and sessions

  package func watch(
    prefix: Bytes, from revision: Int64, deletesOnly: Bool
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    backend.watch(.prefix(prefix), from: revision, deletesOnly: deletesOnly)
  }

  package func watchLeases(
    of layout: StoreLayout, from revision: Int64
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    let deletions = backend.watch(layout.bucketsAndMarkers, from: revision, deletesOnly: true)
    return AsyncThrowingStream {
      // The iterator has no state of its own, so each call can make a new one.
      var iterator = deletions.makeAsyncIterator()
      return try await iterator.next().map { batch in
        WatchBatch(events: layout.endedMarkers(in: batch.events), revision: batch.revision)
      }
    }
  }

  package func mayHaveLostDeletes(since revision: Int64) async throws(SidecarStoreError) -> Bool {
    do throws(EtcdFailure) {
      _ = try await backend.range(RangeQuery(.single(layout.clock), revision: revision))
      return false
    } catch .compacted {
      return true
    } catch {
      throw error.storeError
    }
  }

  package func openSession(ttlMilliseconds: Int64) async throws(SidecarStoreError) -> LeaseID {
    try await asking { () async throws(EtcdFailure) in
      try await backend.grant(seconds: (ttlMilliseconds + 999) / 1_000).lease
    }
  }

  package func keepSession(_ lease: LeaseID) async throws(SidecarStoreError) -> Bool {
    try await asking { () async throws(EtcdFailure) in try await backend.keepAlive(lease) }
  }

  package func endSession(_ lease: LeaseID) async throws(SidecarStoreError) {
    try await asking { () async throws(EtcdFailure) in try await backend.revoke(lease) }
  }
}
