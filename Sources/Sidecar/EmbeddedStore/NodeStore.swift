import CacheSidecar
import ClusterNode
import HostSupport
import Keyspace
import NIOCore
import Primitives
import SidecarCore
import StateMachine
import Synchronization

/// Uses the node in this process as the sidecar's store. Each entry has a lease of its own, whose deadline survives
/// restarts and changes of the leader. Renewing an entry renews its lease.
package final class NodeStore: SidecarStore, KeyIndexStore {
  package let layout: StoreLayout
  let node: any NodeHandle
  let eventLoop: any EventLoop
  let clock: SidecarClock
  let leaseNumbers: LeaseNumbers
  let compaction = Mutex(QuotaCompaction())
  let refusedCount = Atomic<Int64>(0)

  /// `eventLoop` delivers the results of read barriers and the watches.
  package init(
    node: any NodeHandle, layout: StoreLayout = StoreLayout(), eventLoop: any EventLoop, clock: SidecarClock = .system
  ) {
    self.node = node
    self.layout = layout
    self.eventLoop = eventLoop
    self.clock = clock
    leaseNumbers = LeaseNumbers(clock)
  }

  /// Evictions and removals give way to the node's other callers, so a commit has only as many as they do not notice.
  package var limits: StoreLimits {
    var limits = StoreLimits()
    limits.maxEvictions = min(node.backgroundUnits, limits.maxEvictions)
    return limits
  }

  package func hasLeader() -> Bool { node.status.leaderID != 0 }

  package func forEachKey(in range: KeyRange, _ body: (_ key: Bytes, _ modRevision: Int64) -> Bool) -> Int64 {
    let keyspace = node.read { $0.keyspace }
    keyspace.forEachKey(in: range, body)
    return keyspace.revision
  }

  /// Reads from a copy, which shares its memory with the state: nothing waits for a long page.
  package func range(_ query: RangeQuery) async throws(SidecarStoreError) -> RangeResult {
    try await barrier()
    if query.revision > 0 { compaction.withLock { $0.noteRead(at: query.revision) } }
    let keyspace = node.read { $0.keyspace }
    do { return try keyspace.page(query) } catch {
      if case .compacted = error { throw .compaction }
      throw .refused("range: \(error)")
    }
  }

  package func get(_ keys: [Bytes]) async throws(SidecarStoreError) -> [KeyRecord?] {
    try await barrier()
    var records: [KeyRecord?] = []
    records.reserveCapacity(keys.count)
    for part in keys.parts(of: Self.keysPerRead) {
      // Others wait for the state.
      if !records.isEmpty { await Task.yield() }
      // A record may have to come from the disk, so it is read without the state's lock.
      let located = node.read { $0.keyspace.locate(part) }
      for place in 0..<located.count { records.append(located[place]) }
    }
    return records
  }

  /// Looks only into the index.
  package func evictionsStand(
    _ evictions: [NumberedEviction], at revisions: [Int64]
  ) async throws(SidecarStoreError) -> Bool {
    let keys = evictions.map { layout.record($0.entry) }
    try await barrier()
    return keys.parts(of: Self.keysPerRead).allSatisfy { part in
      node.read { $0.keyspace.areUnchanged(part, at: revisions) }
    }
  }

  /// Keys that are read under the state's lock. Even, because keys are read in pairs.
  private static let keysPerRead = 128

  package func commit(_ transitions: [Transition]) async throws(SidecarStoreError) -> [TransitionOutcome] {
    var outcomes: [TransitionOutcome] = []
    outcomes.reserveCapacity(transitions.count)
    var rest = transitions[...]
    while !rest.isEmpty {
      let part = rest.prefixOfOneEntry(\.approximateBytes)
      rest = rest.dropFirst(part.count)
      let commands = part.map(\.command)
      let results =
        try await part.contains(where: \.needsRoom)
        ? proposeWithinQuota(commands) : propose(commands, inBackground: part.allSatisfy(\.isBackground))
      var refusal: SidecarStoreError?
      for result in results {
        switch Self.outcome(of: result) {
        case .success(let outcome): outcomes.append(outcome)
        case .failure(let error): refusal = error
        }
      }
      if let refusal { throw refusal }
    }
    return outcomes
  }

  /// Removes records in bulk: one log command covers many of them.
  package func commit(
    removing request: DeleteUnchangedRequest, with transitions: [Transition]
  ) async throws(SidecarStoreError) -> (removed: [Int64?], outcomes: [TransitionOutcome]) {
    var removed: [Int64?] = []
    removed.reserveCapacity(request.items.count)
    var outcomes: [TransitionOutcome] = []
    var rest = request.items[...]
    while !rest.isEmpty {
      let part = rest.prefix(limits.maxEvictions).prefixOfOneEntry { $0.key.count + 8 }
      rest = rest.dropFirst(part.count)
      let last = rest.isEmpty ? transitions[...].prefixOfOneEntry(\.approximateBytes) : []
      let command = Command.deleteUnchanged(
        DeleteUnchangedRequest(comparisons: request.comparisons, items: Array(part)))
      let results = try await propose([command] + last.map(\.command), inBackground: true)
      guard case .bulk(let staying, let revision)? = results.first else {
        throw .refused("a removal of records was refused")
      }
      removed += Self.revisions(part.count, at: revision, except: staying)
      for result in results.dropFirst() { outcomes.append(try Self.outcome(of: result).get()) }
    }
    return (removed, outcomes + (try await commit(Array(transitions.dropFirst(outcomes.count)))))
  }

  /// Commits the append and the changes in one log entry.
  package func commit(_ evictions: JournalPlanner.Evictions) async throws(SidecarStoreError) -> [Int64?]? {
    let lead = Transition(evictions.append)
    switch evictions.changes {
    case .inBulk(let request): return try await commit(lead, putting: request)
    case .each(let changes):
      let outcomes = try await commit([lead] + changes.map(Transition.init))
      return outcomes[0].revision == nil ? nil : outcomes.dropFirst().map(\.revision)
    }
  }

  private func commit(
    _ lead: Transition, putting request: PutUnchangedRequest
  ) async throws(SidecarStoreError) -> [Int64?]? {
    let results = try await propose([lead.command, .putUnchanged(request)], inBackground: true)
    guard let first = results.first, case .done = try Self.outcome(of: first).get() else { return nil }
    switch results.last {
    case .bulk(let staying, let revision)?:
      return Self.revisions(request.items.count, at: revision, except: staying)
    case .refused(.noSpace)?: throw .spaceExceeded
    default: throw .refused("an unexpected answer to a change of records in bulk")
    }
  }

  // MARK: Leases

  package func renew(_ renewals: [MarkerRenewal]) async throws(SidecarStoreError) -> [RenewalOutcome] {
    try await renew(renewals.map(\.renewal.lease)).map { $0 > 0 ? .renewed : .gone }
  }

  /// Returns the granted TTL of each lease, 0 if it is gone.
  private func renew(_ leases: [LeaseID]) async throws(SidecarStoreError) -> [Int64] {
    guard !leases.isEmpty else { return [] }
    guard case .leasesRenewed(let granted, _)? = try await propose([.leaseRenew(ids: leases)]).first else {
      throw .refused("a renewal was refused")
    }
    return granted
  }

  package func leaseTime() -> Int64 { node.leaseClock.milliseconds }

  package func timeLeft(_ markers: [MarkerLease]) async throws(SidecarStoreError) -> [LeaseTime?] {
    try await barrier()
    return times(of: markers.map(\.lease))
  }

  /// Reads what this member has applied, which may be a moment behind the leader.
  package func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?] {
    // New entries have no lease yet.
    markers.allSatisfy { $0.lease == 0 } ? markers.map { _ in nil } : times(of: markers.map(\.lease))
  }

  /// Reads the times as this member has applied them. The lease 0 has none.
  private func times(of leases: [LeaseID]) -> [LeaseTime?] {
    let now = node.leaseClock
    var times: [LeaseTime?] = []
    times.reserveCapacity(leases.count)
    while times.count < leases.count {
      // Others wait for the state.
      let part = leases[times.count...].prefix(Self.keysPerRead)
      node.read { machine in
        // Read the property once: each access copies it.
        let table = machine.leases
        var prefetched = part.startIndex
        for place in part.indices {
          if place == prefetched { prefetched = table.prefetch(place..<part.endIndex) { leases[$0] } }
          let time = table.slot(of: leases[place]).map { slot in
            LeaseTime(
              deadlineMilliseconds: table.deadline(at: slot).milliseconds,
              grantedMilliseconds: table.grantedTTLMilliseconds(at: slot), at: now.milliseconds)
          }
          times.append(time)
        }
      }
    }
    return times
  }

  package func openSession(ttlMilliseconds: Int64) async throws(SidecarStoreError) -> LeaseID {
    let lease = leaseNumbers.next()
    let granting = Transition(grants: [EntryLease(id: lease, ttlMilliseconds: ttlMilliseconds)])
    guard case .done = try await commit([granting])[0] else { throw .unavailable("the lease's ID is taken") }
    return lease
  }

  package func keepSession(_ lease: LeaseID) async throws(SidecarStoreError) -> Bool { try await renew([lease])[0] > 0 }

  package func endSession(_ lease: LeaseID) async throws(SidecarStoreError) {
    _ = try await propose([.leaseRevoke(id: lease)])
  }

  // MARK: Watches

  package func mayHaveLostDeletes(since revision: Int64) -> Bool { false }

  package func watch(
    prefix: Bytes, from revision: Int64, telling kind: WatchKind
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    let subscription = WatchSubscription(
      node: node, eventLoop: eventLoop, range: .prefix(prefix), startRevision: revision,
      wantsPrevious: kind == .changesWithPrevious)
    return AsyncThrowingStream { try await subscription.feed.next() }
  }

  // MARK: Proposals

  func barrier() async throws(SidecarStoreError) {
    let result = await withCheckedContinuation { continuation in
      node.readBarrier(on: eventLoop) { continuation.resume(returning: $0) }
    }
    do { try result.get() } catch { throw SidecarStoreError(error) }
  }

  /// The sidecar is a part of the member, so user permissions do not apply to its commands.
  func own(_ commands: [Command]) -> [Command] {
    node.auth.isEnabled ? commands.map { .authored(.member, $0) } : commands
  }

  private static func revisions(_ count: Int, at revision: Int64, except staying: [Int]) -> [Int64?] {
    var revisions = [Int64?](repeating: revision, count: count)
    for place in staying { revisions[place] = nil }
    return revisions
  }

  private static func outcome(of result: CommandResult) -> Result<TransitionOutcome, SidecarStoreError> {
    switch result {
    case .transaction(let result, let revision):
      .success(result.succeeded ? .done(placements: [], revision: revision) : .conflict)
    // The lease ID is taken, or the lease has ended in the meantime: the caller plans again.
    case .refused(.leaseExists), .refused(.leaseNotFound): .success(.conflict)
    case .refused(.noSpace): .failure(.spaceExceeded)
    // Authentication was enabled while the proposal was under way.
    case .refused(.auth(.userEmpty)): .failure(.unavailable("authentication was enabled during the request; try again"))
    case .refused(let error): .failure(.refused("\(error)"))
    default: .failure(.refused("an unexpected answer to a transition"))
    }
  }
}

extension SidecarStoreError {
  init(_ error: ProposalError) {
    switch error {
    case .requestTooLarge: self = .refused("the request is too large")
    case .noSpace: self = .spaceExceeded
    case .noLeader: self = .unavailable("no leader")
    case .notLeader: self = .unavailable("not the leader")
    case .tooManyRequests: self = .unavailable("too many requests")
    case .stopped: self = .unavailable("the node is stopping")
    case .timedOut, .timedOutByLeaderFailure: self = .unavailable("timed out")
    case .corrupt: self = .unavailable("the member's state is corrupt")
    case .badLeaderTransferee, .membership: self = .refused("\(error)")
    }
  }
}

extension Transition {
  var command: Command {
    let request = TransactionRequest(comparisons: comparisons, success: operations)
    if grants.isEmpty, revokes.isEmpty { return .transaction(request) }
    let grants = grants.map { LeaseGrant(id: $0.id, ttlMilliseconds: $0.ttlMilliseconds) }
    return .grantAndTransact(grants: grants, request: request, revokes: revokes)
  }
}

extension ArraySlice {
  /// The first elements that together fit into one log entry, which also delays no caller's for long. At least one.
  func prefixOfOneEntry(_ bytes: (Element) -> Int) -> Self {
    var total = 0
    let count = prefix { element in
      total += bytes(element)
      return total <= Transition.maxCommitBytes
    }.count
    return prefix(Swift.max(count, 1))
  }
}
