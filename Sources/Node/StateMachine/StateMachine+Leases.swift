import Keyspace
import Leases
import Primitives

extension StateMachine {
  /// Makes etcd's checks in etcd's order. The proposer enforces the minimum TTL by silently raising the TTL.
  mutating func grant(_ grant: LeaseGrant) throws(CommandError) -> CommandResult {
    try check(grant)
    establish(grant)
    return .leaseGranted(id: grant.id, ttlMilliseconds: grant.ttlMilliseconds, revision: keyspace.revision)
  }

  private func check(_ grant: LeaseGrant) throws(CommandError) {
    guard grant.id != 0 else { throw .leaseNotFound }
    guard (1...Limits.maxLeaseTTLSeconds * 1_000).contains(grant.ttlMilliseconds) else { throw .leaseTTLTooLarge }
    guard !leases.contains(grant.id) else { throw .leaseExists }
  }

  private mutating func establish(_ grant: LeaseGrant) {
    let isNew = leases.grant(grant.id, ttlMilliseconds: grant.ttlMilliseconds, at: clock)
    precondition(isNew, "lease \(grant.id) granted twice")
    hash.mix(grant.id)
    hash.mix(clock.advanced(byMilliseconds: grant.ttlMilliseconds).milliseconds)
    if recordsChanges, let slot = leases.slot(of: grant.id) { recordLease(grant.id, at: slot) }
  }

  /// Deletes all keys of the lease at one revision. Without keys the revision does not change.
  mutating func revoke(_ id: LeaseID, _ events: inout [KeyspaceEvent]) throws(CommandError) -> CommandResult {
    guard let slot = leases.slot(of: id) else { throw .leaseNotFound }
    end(id, at: slot, cause: .leaseRevoked, &events)
    return .leaseRevoked(revision: keyspace.revision)
  }

  /// Sets the deadlines to `clock` plus the TTL. An unknown lease is not an error: its result is a TTL of 0. So is that
  /// of a lease that is due and has a lasting key.
  mutating func renew(_ ids: [LeaseID]) -> CommandResult {
    var ttls: [Int64] = []
    ttls.reserveCapacity(ids.count)
    var prefetched = 0
    for (place, id) in ids.enumerated() {
      if place == prefetched { prefetched = leases.prefetch(place..<ids.count) { ids[$0] } }
      guard let slot = leases.slot(of: id), !isOver(at: slot) else {
        ttls.append(0)
        continue
      }
      if leases.renew(at: slot, at: clock) {
        hash.mix(id)
        hash.mix(leases.deadline(at: slot).milliseconds)
        recordLease(id, at: slot)
      }
      ttls.append(leases.grantedTTLMilliseconds(at: slot))
    }
    return .leasesRenewed(ttls, revision: keyspace.revision)
  }

  /// Ends those of the leases that are due at `clock`. A lease that an earlier entry renewed stays. Each lease with
  /// keys gets its own revision, in the order of the command.
  mutating func expire(_ ids: [LeaseID], _ events: inout [KeyspaceEvent]) -> CommandResult {
    var count = 0
    var slots: [Int] = []
    leases.slots(of: ids, into: &slots)
    for (id, slot) in zip(ids, slots) {
      // A lease that is named twice has gone from its slot.
      guard slot >= 0, leases.holds(id, at: slot), leases.deadline(at: slot) <= clock else { continue }
      end(id, at: slot, cause: .leaseExpired, &events)
      count += 1
    }
    return .leasesExpired(count: count, revision: keyspace.revision)
  }

  private mutating func end(
    _ id: LeaseID, at slot: Int, cause: DeletionCause, _ events: inout [KeyspaceEvent]
  ) {
    let keys = attachments.detachAll(at: slot)
    leases.remove(at: slot)
    hash.mix(id)
    recordEnd(of: id)
    if keys.isEmpty { return }
    let prefixes = lastingPrefixes
    keyspace.delete(
      keys: keys, of: id, cause: cause, isLasting: { key in prefixes.contains { key.hasPrefix($0) } }, events: &events)
  }

  /// Creates the leases only if the request's comparisons hold and nothing is rejected. A failure branch runs as in any
  /// transaction but must not use a new lease: that is rejected whatever the comparisons yield.
  mutating func grantAndTransact(
    _ grants: [LeaseGrant], _ request: TransactionRequest, _ revokes: [LeaseID], _ events: inout [KeyspaceEvent]
  ) throws(CommandError) -> CommandResult {
    for (position, grant) in grants.enumerated() {
      try check(grant)
      guard !grants[..<position].contains(where: { $0.id == grant.id }) else { throw .leaseExists }
      guard !request.failure.contains(where: { $0.puts(on: grant.id) }) else { throw .leaseNotFound }
    }
    let firstEvent = events.count
    let result = try Self.transact(request, in: &keyspace, leases, granting: grants, &events)
    if result.succeeded {
      for grant in grants { establish(grant) }
    }
    follow(events, from: firstEvent)
    let revision = keyspace.revision
    if result.succeeded {
      for id in revokes {
        if let slot = leases.slot(of: id) { end(id, at: slot, cause: .leaseRevoked, &events) }
      }
    }
    return .transaction(result, revision: revision)
  }
}

extension Operation {
  fileprivate func puts(on lease: LeaseID) -> Bool {
    switch self {
    case .range, .delete: false
    case .put(let request): request.lease == lease && !request.ignoresLease
    case .transaction(let request): (request.success + request.failure).contains { $0.puts(on: lease) }
    }
  }
}

// MARK: - Reading leases

extension StateMachine {
  /// The keys attached to a lease, sorted.
  package func keys(of lease: LeaseID) -> [Bytes] {
    leases.slot(of: lease).map { attachments.keys(at: $0) } ?? []
  }

  /// Milliseconds left at `clock`, at least 0; nil when the lease is unknown.
  package func remainingMilliseconds(of lease: LeaseID, at clock: LeaseClock) -> Int64? {
    guard let deadline = leases.deadline(of: lease), deadline > clock else {
      return leases.contains(lease) ? 0 : nil
    }
    let (rest, overflow) = deadline.milliseconds.subtractingReportingOverflow(clock.milliseconds)
    return overflow ? .max : rest
  }

  /// Leases due at `clock` for one expiry command, with at most `maxUnits` leases and keys together. Contains at least
  /// one lease when any is due, even if its keys alone exceed the limit. `isCut`: more leases may be due, for the next
  /// command.
  package func expiryBatch(
    at clock: LeaseClock, maxUnits: Int = Limits.maxExpiredUnitsPerCommand
  ) -> (ids: [LeaseID], isCut: Bool) {
    // Nearly every lease has a key.
    let limit = max(1, maxUnits / 2)
    var due = leases.due(at: clock, limit: limit)
    var units = 0
    var slots: [Int] = []
    leases.slots(of: due, into: &slots)
    for (position, slot) in slots.enumerated() {
      units += 1 + attachments.count(at: slot)
      if units > maxUnits, position > 0 {
        due.removeLast(due.count - position)
        return (due, true)
      }
    }
    return (due, due.count == limit)
  }

  /// Advances the deadline wheel without an entry; no replicated state changes. So an idle leader that calls
  /// `expiryBatch` ten times a second need not visit the same leases again.
  package mutating func turnWheel(to clock: LeaseClock) { leases.advance(to: clock, kept: self.clock) }

  /// Releases a bounded part of the versions that a compaction has made unreachable. No replicated state changes.
  @discardableResult
  package mutating func advanceCompaction(maxKeys: Int) -> Bool { keyspace.compactStep(maxKeys: maxKeys) }
}
