import CacheSidecar
import HostSupport
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Uses an etcd cluster as the sidecar's store. An etcd lease cannot be granted within a transaction, gets its whole
/// TTL again at every change of leader, and at most a thousand leases expire per second. Entries therefore share leases
/// (`SharedLeaseBook`), and a renewal moves the marker to a newer one. Markers contain their own deadlines, which
/// `OverdueSweeper` enforces.
package final class ClusterStore: SidecarStore {
  private static let leaderPatience = Duration.seconds(2)

  struct State {
    var book = SharedLeaseBook()
    var estimate = StoreClockEstimate()
    var board = SharedLeaseBoard()
    var reached = Int64.min
    var sweptMarkers: UInt64 = 0
    var revokedLeases: UInt64 = 0
    var refusedShare = RefusedShare()
  }

  private let writes: WatchedWrites
  var backend: any EtcdBackend { writes }
  package let layout: StoreLayout
  let clock: SidecarClock
  let leaseNumbers: LeaseNumbers
  let logger: Logger
  let tickMilliseconds: Int64
  let state = Mutex(State())

  /// `shortestWindowMilliseconds` is the shortest renewal window of all caches.
  package init(
    backend: any EtcdBackend, layout: StoreLayout, shortestWindowMilliseconds: Int64, clock: SidecarClock = .system,
    logger: Logger
  ) {
    writes = WatchedWrites(backend, below: layout.prefix)
    self.layout = layout
    self.clock = clock
    self.logger = logger
    leaseNumbers = LeaseNumbers(clock)
    tickMilliseconds = StoreClockKeeper.tick(shortestWindowMilliseconds: shortestWindowMilliseconds)
  }

  package var limits: StoreLimits {
    var limits = StoreLimits()
    limits.maxEvictions = min(NestedRequests.maxChanges, limits.maxEvictions)
    limits.evictionsSeeEachOther = false
    limits.maxWalkPage = 20_000
    limits.leasesKeepUse = false
    // etcd's watches are known to miss deletions.
    limits.rescanMilliseconds = 60_000
    return limits
  }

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
  package func readEntries(
    _ names: [EntryName], haveEnded: Bool
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    var entries: [Result<StoredEntry, SidecarStoreError>] = []
    entries.reserveCapacity(names.count)
    for page in names.parts(of: Limits.maxJournalChunkItems) {
      let found = try await get(
        haveEnded ? page.map { layout.record($0) } : page.flatMap { [layout.record($0), layout.marker($0)] })
      for (place, name) in page.enumerated() {
        let (record, marker) = haveEnded ? (found[place], nil) : (found[2 * place], found[2 * place + 1])
        entries.append(
          Result(name) { () throws(DecodingFailure) in try StoredEntry(name, record: record, marker: marker) })
      }
    }
    return entries
  }

  package func evictionsStand(
    _ evictions: [NumberedEviction], at revisions: [Int64]
  ) async throws(SidecarStoreError) -> Bool {
    try await areUnchanged(evictions.map { layout.record($0.entry) }, at: revisions)
  }

  /// Compares instead of reading, so that no records are sent.
  private func areUnchanged(_ keys: [Bytes], at revisions: [Int64]) async throws(SidecarStoreError) -> Bool {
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

  // MARK: Renewals

  package func renew(_ renewals: [MarkerRenewal]) async throws(SidecarStoreError) -> [RenewalOutcome] {
    let issuedAt = clock.monotonicMilliseconds()
    let transitions = renewals.map { renewal -> Transition in
      let key = layout.marker(renewal.entry)
      var terms = renewal.renewal.terms
      terms.id = leaseNumbers.next()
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
    return outcomes.map { outcome -> RenewalOutcome in
      guard let placement = outcome.placements.first else { return .gone }
      // The renewal took so long that the hit must be processed again.
      return passed > max(placement.freshMilliseconds, tickMilliseconds) ? .gone : .placed(placement)
    }
  }

  package func timeLeft(_ markers: [MarkerLease]) async throws(SidecarStoreError) -> [LeaseTime?] {
    Self.times(of: markers, at: try await storeClock())
  }

  private static func times(of markers: [MarkerLease], at now: Int64) -> [LeaseTime?] {
    markers.map { held in
      guard let marker = held.marker, let deadline = marker.deadlineMilliseconds else { return nil }
      return LeaseTime(deadlineMilliseconds: deadline, grantedMilliseconds: marker.grantedMilliseconds, at: now)
    }
  }

  package func leaseTime() async throws(SidecarStoreError) -> Int64 { try await storeClock() }

  package func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?] {
    let now = clock.monotonicMilliseconds()
    guard let storeClock = state.withLock({ $0.estimate.clock(at: now) }) else { return markers.map { _ in nil } }
    return Self.times(of: markers, at: storeClock)
  }

  /// Only a leader with a quorum lets a member answer a linearizable read.
  package func hasLeader() async -> Bool {
    await within(Self.leaderPatience) { [self] in (try? await get([layout.format])) != nil } ?? false
  }

  package func prepare() async throws(SidecarStoreError) {
    let found = try await get([layout.clock, layout.journalHead])
    guard found[0] != nil || found[1] == nil else {
      throw .refused(
        """
        the entries under \(layout.prefix) have leases of their own, as the sidecar in a node keeps them: to \
        attach to these nodes, use a user that may write there; otherwise use another --sidecar-prefix
        """)
    }
    _ = try await storeClock()
  }

  /// Entries on etcd are always pairs.
  package func beginEntries() {}

  package var figures: StoreFigures {
    var figures = StoreFigures(gauges: gauges)
    figures.refusedWrite = writes.refusal
    return figures
  }

  private var gauges: [StoreGauge] {
    state.withLock { state in
      [
        StoreGauge(
          "leasehold_store_leases", "Shared leases that this sidecar uses.", Int64(state.book.leaseCount)),
        StoreGauge(
          "leasehold_store_lease_markers", "Entries on the shared leases that this sidecar uses.",
          Int64(state.book.markerCount)),
        StoreGauge(
          "leasehold_store_buckets", "Shared leases of all sidecars, reported by the evictor.",
          Int64(state.board.count)),
        StoreGauge(
          "leasehold_store_clock_seconds",
          "The time by which the sidecars measure leases on etcd (the store clock), reported by the evictor.",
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
    prefix: Bytes, from revision: Int64, telling kind: WatchKind
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    backend.watch(.prefix(prefix), from: revision, telling: kind)
  }

  package func watchLeases(from revision: Int64) -> AsyncThrowingStream<EndedLeases, any Error> {
    let deletions = backend.watch(layout.sharedLeasesAndMarkers, from: revision, telling: .deletions)
    return AsyncThrowingStream {
      // The iterator has no state of its own, so each call can make a new one.
      var iterator = deletions.makeAsyncIterator()
      return try await iterator.next().map { self.endedLeases(in: self.layout.endedMarkers(in: $0.events)) }
    }
  }

  private func endedLeases(in events: [KeyspaceEvent]) -> EndedLeases {
    var leases = EvictionPlanner(layout: layout).endedLeases(in: events)
    let now = clock.monotonicMilliseconds()
    state.withLock { state in
      let clock = state.estimate.clock(at: now)
      for place in leases.indices {
        // A deletion does not show its cause.
        leases[place].cause = .ended
        guard let clock, let deadline = state.board.deadline(of: leases[place].lease) else { continue }
        leases[place].overdueMilliseconds = max(0, clock - deadline)
      }
    }
    return EndedLeases(leases, of: events)
  }

  package func enforceDeadlines(_ evict: @escaping DueEntries.Handler) async throws {
    try await OverdueSweeper(store: self).run()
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
