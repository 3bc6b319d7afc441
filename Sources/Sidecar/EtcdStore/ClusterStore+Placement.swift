import CacheSidecar
import Keyspace
import Logging
import Primitives
import SidecarCore

/// Assigns markers to shared leases, and grants new leases where they are needed.
extension ClusterStore {
  struct Placed {
    var transition: Transition
    var markers: [PlacedMarker] = []
    /// The leases that lose a marker by this transition.
    var left: [LeaseID] = []
  }

  /// The leases that are needed, by deadline: their TTL, and the number of markers without a lease.
  typealias Missing = [Int64: (seconds: Int64, markers: Int)]

  /// Returns the transitions with their markers under shared leases and with deadlines. Transitions without markers
  /// stay as they are.
  func place(_ transitions: [Transition]) async throws(SidecarStoreError) -> [Placed] {
    guard transitions.contains(where: { !$0.grants.isEmpty }) else { return transitions.map { Self.unplaced($0) } }
    _ = try await storeClock()
    var placed = [Placed?](repeating: nil, count: transitions.count)
    var open = Array(transitions.indices)
    while true {
      let now = clock.monotonicMilliseconds()
      var missing: Missing = [:]
      state.withLock { state in
        guard let clock = state.estimate.clock(at: now) else { preconditionFailure("the store clock has been read") }
        state.book.retire(clock: clock, now: now)
        for index in open {
          placed[index] = Self.place(transitions[index], &state.book, clock: clock, now: now, &missing)
        }
      }
      open = open.filter { placed[$0] == nil }
      if open.isEmpty { return placed.compactMap { $0 } }
      try await grant(missing)
    }
  }

  static func unplaced(_ transition: Transition) -> Placed {
    var placed = Placed(transition: transition, left: transition.revokes)
    placed.transition.grants = []
    placed.transition.revokes = []
    return placed
  }

  /// Returns nil if one of the markers has no lease yet.
  private static func place(
    _ transition: Transition, _ book: inout SharedLeaseBook, clock: Int64, now: Int64, _ missing: inout Missing
  ) -> Placed? {
    var placed = unplaced(transition)
    var isComplete = true
    for terms in transition.grants {
      switch book.place(terms, clock: clock, now: now) {
      case .nowhere(let deadline, let seconds):
        isComplete = false
        let known = missing[deadline] ?? (seconds, 0)
        missing[deadline] = (max(seconds, known.seconds), known.markers + 1)
      case .under(let lease, let deadline, let fresh):
        placed.markers.append(PlacedMarker(lease: lease, freshMilliseconds: fresh))
        placed.transition.hang(
          terms.id, under: lease, deadlineMilliseconds: deadline, grantedMilliseconds: deadline - clock)
      }
    }
    if isComplete { return placed }
    for marker in placed.markers { book.left(marker.lease) }
    return nil
  }

  /// Grants one lease for each deadline. The caller asks again for a deadline that needs several.
  func grant(_ missing: Missing) async throws(SidecarStoreError) {
    let wanted = missing.sorted { $0.key < $1.key }.map { (deadline: $0.key, seconds: $0.value.seconds) }
    var granted: [Grant] = []
    for start in stride(from: 0, to: wanted.count, by: Self.grantsAtATime) {
      let part = wanted[start..<min(start + Self.grantsAtATime, wanted.count)]
      let results = await withTaskGroup { group in
        for want in part { group.addTask { await self.grant(want.deadline, seconds: want.seconds) } }
        var results: [Result<Grant, EtcdFailure>] = []
        for await result in group { results.append(result) }
        return results
      }
      for result in results {
        // The other leases expire unused if one request has failed.
        do throws(EtcdFailure) { granted.append(try result.get()) } catch { throw error.storeError }
      }
    }
    try await announce(granted)
    state.withLock { state in
      for new in granted {
        state.book.add(new.lease, deadline: new.deadline, seconds: new.seconds, issuedAt: new.issuedAt)
      }
    }
  }

  private static let grantsAtATime = 8

  private struct Grant: Sendable {
    var lease: LeaseID
    var deadline: Int64
    var seconds: Int64
    var issuedAt: Int64
  }

  private func grant(_ deadline: Int64, seconds: Int64) async -> Result<Grant, EtcdFailure> {
    let issuedAt = clock.monotonicMilliseconds()
    do throws(EtcdFailure) {
      let given = try await backend.grant(seconds: seconds)
      return .success(Grant(lease: given.lease, deadline: deadline, seconds: given.seconds, issuedAt: issuedAt))
    } catch {
      return .failure(error)
    }
  }

  /// Tells the evictor about new shared leases before any markers are in them.
  private func announce(_ sharedLeases: [Grant]) async throws(SidecarStoreError) {
    for start in stride(from: 0, to: sharedLeases.count, by: NestedRequests.maxInner) {
      let part = sharedLeases[start..<min(start + NestedRequests.maxInner, sharedLeases.count)]
      let puts = part.map { sharedLease in
        Operation.put(
          PutRequest(
            layout.sharedLease(sharedLease.lease), SharedLease(deadlineMilliseconds: sharedLease.deadline).encoded(),
            lease: sharedLease.lease))
      }
      _ = try await asking { () async throws(EtcdFailure) in
        try await backend.transact(TransactionRequest(success: puts))
      }
    }
  }

  /// Finds out which of these leases have ended.
  func forgetEnded(_ markers: [PlacedMarker]) async {
    for lease in Set(markers.map(\.lease)) {
      let isGone: Bool
      do throws(EtcdFailure) { isGone = try await backend.keys(of: lease) == nil } catch {
        // The state of the lease is unknown. It is safe to use another one.
        isGone = true
      }
      state.withLock { state in
        if isGone { state.book.lost(lease) }
      }
    }
    state.withLock { state in for marker in markers { state.book.left(marker.lease) } }
  }

  /// Revokes leases that have become empty. If that fails, the lease expires later.
  func revokeEmptied() async {
    let emptied = state.withLock { $0.book.takeEmptied() }
    for lease in emptied {
      do throws(EtcdFailure) {
        // Markers that left the lease while it was being counted may have been subtracted twice. Check that it is
        // empty.
        let keys = try await backend.keys(of: lease) ?? []
        guard !keys.contains(where: { layout.isMarker($0) }) else { continue }
        try await backend.revoke(lease)
        state.withLock { $0.revokedLeases += 1 }
      } catch {
        logger.debug("an empty lease was not revoked; it expires by itself", metadata: ["error": "\(error)"])
      }
    }
  }

  // MARK: The store clock

  /// Returns an upper bound of the store clock, apart from the leap in its record. Reads the clock if the last reading
  /// is old.
  func storeClock() async throws(SidecarStoreError) -> Int64 {
    let now = clock.monotonicMilliseconds()
    let known = state.withLock { $0.estimate.isOld(at: now) ? nil : $0.estimate.clock(at: now) }
    if let known { return known }
    let record = try await readClock().record
    return state.withLock { state in
      state.estimate.note(record, issuedAt: now)
      guard let clock = state.estimate.clock(at: clock.monotonicMilliseconds()) else {
        preconditionFailure("the store clock has just been read")
      }
      return clock
    }
  }

  /// Reads the store clock, and creates it if there is none.
  func readClock() async throws(SidecarStoreError) -> (record: StoreClockRecord, revision: Int64) {
    for _ in 0..<3 {
      if let stored = try await range(RangeQuery(.single(layout.clock))).records.first {
        do { return (try StoreClockRecord(decoding: stored.value), stored.modRevision) } catch {
          throw .refused(
            "the key \(layout.clock), in which the sidecars record the store's time, cannot be read: \(error)")
        }
      }
      let creation = Transition(
        comparisons: [.isAbsent(layout.clock)],
        operations: [.put(PutRequest(layout.clock, StoreClockRecord().encoded()))])
      _ = try await asking { () async throws(EtcdFailure) in try await backend.transact(creation.request) }
    }
    throw .unavailable(
      "the key in which the sidecars record the store's time could not be read or created in three attempts")
  }
}

extension Transition {
  /// Attaches the marker that was to have a lease of its own to a shared one, and sets its deadline.
  fileprivate mutating func hang(
    _ own: LeaseID, under lease: LeaseID, deadlineMilliseconds: Int64, grantedMilliseconds: Int64
  ) {
    for index in operations.indices {
      guard case .put(var put) = operations[index], put.lease == own else { continue }
      guard var marker = try? EntryMarker(decoding: put.value) else {
        preconditionFailure("a grant is a marker's: \(put.key)")
      }
      marker.deadlineMilliseconds = deadlineMilliseconds
      marker.grantedMilliseconds = grantedMilliseconds
      put.lease = lease
      put.value = marker.encoded()
      operations[index] = .put(put)
    }
  }
}
