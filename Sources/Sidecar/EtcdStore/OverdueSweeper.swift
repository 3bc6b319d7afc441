import CacheSidecar
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Keeps the store clock, and deletes markers whose deadline has passed but which etcd still has. That happens because
/// every lease gets its whole TTL again after a change of leader, and because at most a thousand leases expire per
/// second. A watch can also miss a deletion. The watch and the scans handle the sweeper's deletions in the same way as
/// etcd's own.
///
/// The sweeper looks at shared leases instead of entries: it revokes each when its deadline has passed. A walk
/// over all markers, at the start and hourly, finds those whose shared lease is unknown.
struct OverdueSweeper: Sendable {
  private static let walkMilliseconds: Int64 = 3_600_000
  /// The time that the watch may take to report the end of a lease.
  private static let maxSilentMilliseconds: Int64 = 10_000

  let store: ClusterStore

  private var layout: StoreLayout { store.layout }

  func run() async throws {
    store.state.withLock { state in
      state.board = SharedLeaseBoard()
      state.reached = .min
    }
    let revision = try await learnSharedLeases()
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await self.keepClock() }
      group.addTask { try await self.followSharedLeases(from: revision + 1) }
      group.addTask { try await self.sweep() }
      // Each of them runs until it fails.
      try await group.next()
    }
  }

  // MARK: The clock

  private func keepClock() async throws {
    let clock = store.clock
    let issuedAt = clock.monotonicMilliseconds()
    var (record, revision) = try await store.readClock()
    var keeper = StoreClockKeeper(
      taking: record, answeredAt: clock.monotonicMilliseconds(), tickMilliseconds: store.tickMilliseconds)
    store.state.withLock { $0.estimate.note(record, issuedAt: issuedAt) }
    while true {
      try await clock.sleep(keeper.tickMilliseconds)
      let issuedAt = clock.monotonicMilliseconds()
      record = keeper.next(at: issuedAt)
      let step = Transition(
        comparisons: [.isAt(layout.clock, revision: revision)],
        operations: [.put(PutRequest(layout.clock, record.encoded()))])
      guard let committed = try await store.commit([step])[0].revision else {
        throw SidecarStoreError.unavailable("another sidecar keeps the store clock")
      }
      revision = committed
      keeper.note(record, issuedAt: issuedAt, answeredAt: clock.monotonicMilliseconds())
      store.state.withLock { state in
        state.estimate.note(record, issuedAt: issuedAt)
        state.reached = keeper.reached
      }
    }
  }

  // MARK: Shared leases

  /// Returns the revision at which the shared leases were read.
  private func learnSharedLeases() async throws(SidecarStoreError) -> Int64 {
    let found = try await store.all(.prefix(layout.allSharedLeases))
    for record in found.records { learn(record) }
    return found.revision
  }

  private func learn(_ record: KeyRecord) {
    guard let lease = layout.sharedLeaseID(of: record.key), let sharedLease = try? SharedLease(decoding: record.value)
    else {
      store.logger.error("sweeper: cannot read the shared lease", metadata: ["key": "\(record.key)"])
      return
    }
    store.state.withLock { $0.board.learn(lease, deadline: sharedLease.deadlineMilliseconds) }
  }

  private func followSharedLeases(from revision: Int64) async throws {
    for try await batch in store.watch(prefix: layout.allSharedLeases, from: revision, telling: .changes) {
      for event in batch.events {
        switch event.kind {
        case .put: learn(event.record)
        case .delete:
          if let lease = layout.sharedLeaseID(of: event.record.key) {
            store.state.withLock { _ = $0.board.forget(lease) }
          }
        }
      }
    }
    throw SidecarStoreError.unavailable("the watch on shared leases has ended")
  }

  // MARK: Sweeping

  private func sweep() async throws {
    var walkedAt: Int64?
    /// Leases that have ended without a report from the watch, and since when that is known.
    var silent: [LeaseID: Int64] = [:]
    while true {
      try await store.clock.sleep(store.tickMilliseconds / 2)
      let reached = store.state.withLock { $0.reached }
      guard reached != .min else { continue }
      let now = store.clock.monotonicMilliseconds()
      if walkedAt.map({ now - $0 >= Self.walkMilliseconds }) ?? true {
        for prefix in [layout.allMarkers, layout.allConfirmationMarkers] { try await walk(prefix, reached: reached) }
        walkedAt = now
      }
      let due = store.state.withLock { $0.board.due(reached: reached) }
      silent = silent.filter { lease, _ in due.contains(lease) }
      for lease in due {
        let isGone = try await sweep(lease)
        guard isGone else { continue }
        let since = silent[lease, default: now]
        silent[lease] = since
        // The watch may have missed the deletions of its markers too. Only a scan finds these.
        if now - since >= Self.maxSilentMilliseconds {
          throw SidecarStoreError.unavailable("the watch has not reported the end of a lease")
        }
      }
    }
  }

  /// Revokes a lease whose deadline has passed, and with it the markers that are still attached. A renewal moves a marker to
  /// another lease, so it comes either before or after. Returns true if the store does not have the lease any more.
  private func sweep(_ lease: LeaseID) async throws(SidecarStoreError) -> Bool {
    let keys = try await store.asking { () async throws(EtcdFailure) in try await store.backend.keys(of: lease) }
    guard let keys else { return true }
    // All markers of a lease have its deadline, and none is attached after that. The board keeps the lease until the watch
    // reports its end: as long as that report is missing, those on its markers may be missing too.
    try await store.endSession(lease)
    store.state.withLock { state in
      state.book.lost(lease)
      state.sweptMarkers += UInt64(keys.count { layout.isMarker($0) })
    }
    return false
  }

  /// Deletes the markers whose deadline has passed, unless they have been renewed in the meantime.
  private func end(_ markers: [KeyRecord], reached: Int64) async throws(SidecarStoreError) {
    let overdue = markers.filter { record in
      (try? EntryMarker(decoding: record.value))?.deadlineMilliseconds.map { $0 <= reached } ?? false
    }
    if overdue.isEmpty { return }
    let outcomes = try await store.commit(
      overdue.map { record in
        Transition(
          comparisons: [.isAt(record.key, revision: record.modRevision)],
          operations: [.delete(DeleteRequest(.single(record.key)))])
      })
    let count = outcomes.count { $0.revision != nil }
    store.state.withLock { $0.sweptMarkers += UInt64(count) }
  }

  /// Checks all markers of a kind, whichever lease they are attached to.
  private func walk(_ prefix: Bytes, reached: Int64) async throws(SidecarStoreError) {
    var pages = StorePages(.prefix(prefix), of: store)
    while let markers = try await pages.next() { try await end(markers, reached: reached) }
  }
}
