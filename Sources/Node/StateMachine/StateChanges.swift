import Keyspace
import Primitives

/// The small part of the state, stored in one record of the engine.
package struct StateHead: Hashable, Sendable {
  package var appliedIndex: UInt64
  package var appliedTerm: UInt64
  package var clock: LeaseClock
  package var revision: Int64
  /// -1 before the first compaction.
  package var compactedRevision: Int64
  package var keyCount: Int
  package var leaseCount: Int
  /// The ordinal of the next version.
  package var nextOrdinal: UInt64
  /// Sorted, distinct.
  package var alarms: [Alarm]
  package var cluster: ClusterState
  package var hash: StateHash
  package var auth: AuthState
  /// See `StateMachine.lastingPrefixes`.
  package var lastingPrefixes: [Bytes]

  package init(
    appliedIndex: UInt64, appliedTerm: UInt64, clock: LeaseClock, revision: Int64, compactedRevision: Int64,
    keyCount: Int, leaseCount: Int, nextOrdinal: UInt64, alarms: [Alarm], cluster: ClusterState, hash: StateHash,
    auth: AuthState = AuthState(), lastingPrefixes: [Bytes] = []
  ) {
    self.appliedIndex = appliedIndex
    self.appliedTerm = appliedTerm
    self.clock = clock
    self.revision = revision
    self.compactedRevision = compactedRevision
    self.keyCount = keyCount
    self.leaseCount = leaseCount
    self.nextOrdinal = nextOrdinal
    self.alarms = alarms
    self.cluster = cluster
    self.hash = hash
    self.auth = auth
    self.lastingPrefixes = lastingPrefixes
  }
}

/// A lease's state after a change. If a cut has several changes of one lease, the last one is valid. 24 bytes.
package struct LeaseChange: Hashable, Sendable {
  package var id: LeaseID
  /// 0 when the lease has ended.
  package var ttlMilliseconds: Int64
  package var deadlineMilliseconds: Int64

  package init(id: LeaseID, ttlMilliseconds: Int64, deadlineMilliseconds: Int64) {
    self.id = id
    self.ttlMilliseconds = ttlMilliseconds
    self.deadlineMilliseconds = deadlineMilliseconds
  }
}

/// All changes since the previous cut. They are committed as a whole or not at all.
package struct StateChanges: Sendable {
  package var head: StateHead
  package var keyspace: KeyspaceChanges
  private let leaseLog: ChunkedArray<LeaseChange>

  fileprivate init(head: StateHead, keyspace: KeyspaceChanges, leaseLog: ChunkedArray<LeaseChange>) {
    self.head = head
    self.keyspace = keyspace
    self.leaseLog = leaseLog
  }

  /// Lease changes in order. Computed at each call: read it once.
  package var leases: [LeaseChange] { leaseLog.contiguous }
}

extension StateMachine {
  /// Starts recording changes for `cut`; the first cut contains the whole state. A state with an archive (built by
  /// `StateLoader`) records them already. Do not call this unless cuts are made: the changes would accumulate.
  package mutating func recordChanges() {
    guard !recordsChanges else { return }
    recordsChanges = true
    leases.forEach { id, ttl, deadline in
      leaseChanges.append(
        LeaseChange(id: id, ttlMilliseconds: ttl, deadlineMilliseconds: deadline.milliseconds))
    }
  }

  /// See `Keyspace.cut`. Cheap, because it shares storage. Requires `recordChanges`.
  package mutating func cut() -> StateChanges {
    precondition(recordsChanges, "cut() requires recordChanges()")
    let keyspace = keyspace.cut()
    let head = StateHead(
      appliedIndex: appliedIndex, appliedTerm: appliedTerm, clock: clock, revision: keyspace.revision,
      compactedRevision: keyspace.compactedRevision, keyCount: keyspace.keyCount, leaseCount: leases.count,
      nextOrdinal: keyspace.nextOrdinal, alarms: alarms, cluster: cluster, hash: hash,
      auth: auth, lastingPrefixes: lastingPrefixes)
    let changes = StateChanges(head: head, keyspace: keyspace, leaseLog: leaseChanges)
    leaseChanges = ChunkedArray()
    return changes
  }

  /// See `Keyspace.rebase`.
  package mutating func rebase(
    onto archive: any VersionArchive, below ordinal: UInt64, archivedBytes: Int
  ) -> DiscardedVersions {
    keyspace.rebase(onto: archive, below: ordinal, archivedBytes: archivedBytes)
  }

  /// Bytes of versions, removals and leases that no cut has returned yet: the memory that write-behind holds.
  package var uncommittedBytes: Int {
    keyspace.uncutBytes + leaseChanges.count * MemoryLayout<LeaseChange>.stride
  }

  /// See `Keyspace.bumpRevision`: for a restored copy. Leases keep their remaining time.
  package mutating func bumpRevision(by amount: Int64) -> Bool { keyspace.bumpRevision(by: amount) }

  /// Records the state of a lease that was just granted or renewed.
  mutating func recordLease(_ id: LeaseID, at slot: Int) {
    guard recordsChanges else { return }
    leaseChanges.append(
      LeaseChange(
        id: id, ttlMilliseconds: leases.grantedTTLMilliseconds(at: slot),
        deadlineMilliseconds: leases.deadline(at: slot).milliseconds))
  }

  mutating func recordEnd(of id: LeaseID) {
    guard recordsChanges else { return }
    leaseChanges.append(LeaseChange(id: id, ttlMilliseconds: 0, deadlineMilliseconds: 0))
  }
}
