import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// The interface between the sidecar and its store: a subset of etcd's API, in batches. There are two implementations.
/// `EmbeddedStore` is the node in this process, where each entry has its own lease, which keeps its deadline.
/// `EtcdStore` is an etcd cluster, where entries share leases and the marker has the deadline. The sidecar's logic does
/// not depend on which one it uses, and `EntryForm` has what differs in the keys.
package protocol SidecarStore: Sendable {
  /// Reads a range, linearizably. `count` need not include the keys beyond the limit.
  func range(_ query: RangeQuery) async throws(SidecarStoreError) -> RangeResult

  /// Returns the current records of these keys, nil for those that are absent. The keys at positions 2n and 2n + 1 are
  /// read at the same revision; others may not be.
  func get(_ keys: [Bytes]) async throws(SidecarStoreError) -> [KeyRecord?]

  /// Reads entries, in the order of the names. One that cannot be decoded fails by itself.
  func readEntries(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>]

  /// Does the same for entries whose leases have just ended. A store may leave out their markers: every change compares
  /// that there is none.
  func readEnded(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>]

  /// Whether all of these keys are still at these revisions. A store for which a read costs no more says no at once.
  func areUnchanged(_ keys: [Bytes], at revisions: [Int64]) async throws(SidecarStoreError) -> Bool

  /// Whether none of the evictions that this process has committed at this revision or later was cancelled. Their records
  /// may be gone all the same, after the last acknowledgement. A store that has to look at the records says no at once.
  func evictionsStand(since revision: Int64) async throws(SidecarStoreError) -> Bool

  /// Commits independent transactions in order, each atomic by itself, and returns one result for each. On the embedded
  /// node, up to `Transition.maxCommitBytes` of them form one log entry, which readers see as a whole or not at all.
  func commit(_ transitions: [Transition]) async throws(SidecarStoreError) -> [TransitionOutcome]

  /// Deletes each record that has not changed since it was read, and commits `transitions` together with them or after
  /// them. Returns the revision at which each record was deleted, nil for one that stays.
  func commit(
    removing request: DeleteUnchangedRequest, with transitions: [Transition]
  ) async throws(SidecarStoreError) -> (removed: [Int64?], outcomes: [TransitionOutcome])

  /// Commits `lead`, and then the transitions that may only happen if it succeeds: at most `maxFollowers`, each atomic
  /// by itself. Every follower compares `proof`, which holds if the lead has succeeded and nothing has undone it since.
  /// A store that commits all of them together does not need it. The lead's outcome is the first.
  func commit(
    lead: Transition, followers: [Transition], proof: Comparison
  ) async throws(SidecarStoreError) -> [TransitionOutcome]
  /// Does the same with records that change in bulk, at most `maxFollowers`. Returns the revision at which each was
  /// written, nil for one that stays. Returns nil as a whole if the lead has failed.
  func commit(
    lead: Transition, putting request: PutUnchangedRequest, proof: Comparison
  ) async throws(SidecarStoreError) -> [Int64?]?
  var maxFollowers: Int { get }
  /// The maximum number of records in one page of a walk. It is larger if a page costs the store as much as all records
  /// after it.
  var maxWalkPage: Int64 { get }
  /// Whether a follower's comparisons see the changes of the followers before it. Otherwise they see the state from
  /// before the lead.
  var followersSeeEachOther: Bool { get }

  /// Gives these markers their whole TTL again. Returns after the commit.
  func renew(_ renewals: [MarkerRenewal]) async throws(SidecarStoreError) -> [RenewalOutcome]

  /// The time, in milliseconds, of the clock by which leases expire.
  func leaseTime() async throws(SidecarStoreError) -> Int64

  /// The time that each entry has left; nil for an entry without a marker.
  func timeLeft(_ markers: [MarkerLease]) async throws(SidecarStoreError) -> [LeaseTime?]

  /// The same as far as this process knows it without asking the store, for figures that need not be exact; nil if it
  /// does not know.
  func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?]

  /// What an operator wants to know of the store; nil if it is not in this process.
  func overview() async -> StoreOverview?
  /// The cost grows with the number of leases: ask seldom.
  func leasesByTime() -> LeasesByTime?

  /// Watches the changes under a prefix from a revision on, in order, without splitting a revision. Ends with an error
  /// if the start has been compacted: the caller scans and starts again. With `deletesOnly`, puts may be left out.
  func watch(prefix: Bytes, from revision: Int64, deletesOnly: Bool) -> AsyncThrowingStream<WatchBatch, any Error>

  /// Watches the changes by which entries lose their leases, for `EvictionPlanner`. May include others.
  func watchLeases(of layout: StoreLayout, from revision: Int64) -> AsyncThrowingStream<WatchBatch, any Error>

  /// Whether deletions after this revision may be missing from a watch because they were compacted: etcd is known to
  /// lose some.
  func mayHaveLostDeletes(since revision: Int64) async throws(SidecarStoreError) -> Bool

  /// Opens a lease that represents this process. Keys that show its presence, such as that of a candidate for evictor,
  /// are attached to it.
  func openSession(ttlMilliseconds: Int64) async throws(SidecarStoreError) -> LeaseID
  /// Renews the session's lease. Returns false if it has ended.
  func keepSession(_ lease: LeaseID) async throws(SidecarStoreError) -> Bool
  func endSession(_ lease: LeaseID) async throws(SidecarStoreError)

  /// Refuses a prefix whose contents this kind of store does not understand. Must be called before anything else.
  func prepare(_ layout: StoreLayout) async throws(SidecarStoreError)

  /// Whether entries are in the form in which their records can have the last use.
  var canStoreUse: Bool { get }

  /// How much of its quota the store uses; nil if that is unknown, or if there is no limit.
  var space: Checkup.Space? { get }

  /// Does the store's background work while a sidecar runs, until cancelled.
  func maintain() async

  /// Changes entries to the form in which new ones are stored. Runs on the sidecar that is the evictor, until cancelled.
  func convertEntries(of layout: StoreLayout) async throws

  /// The store's own metrics, for `/metrics`.
  var gauges: [StoreGauge] { get }

  /// The time since the deadline of the markers on a lease that has just ended; 0 if leases end at their deadlines.
  func overdueMilliseconds(of lease: LeaseID) -> Int64

  /// Deletes markers that the store has not removed in time; nil if leases keep their deadlines.
  var overdue: (any OverdueMarkers)? { get }

  /// The entries that stay on their lease when it is over; nil if the store only has markers, which it deletes.
  var due: (any DueEntries)? { get }
}

/// Entries whose lease is over, as they were read together.
package struct DueBatch: Sendable {
  package var entries: [StoredEntry]
  /// The leases by which the entries were found, including those of entries that had changed when they were read.
  package var leases: [LeaseID]

  package init(entries: [StoredEntry] = [], leases: [LeaseID] = []) {
    self.entries = entries
    self.leases = leases
  }
}

/// The single records whose time is over. Each stays here until it is written or deleted, so none is missed.
package protocol DueEntries: Sendable {
  /// Reads at most `limit` of those that are due now, in the order of their deadlines. Each occurs once, is LIVE, and has
  /// its `endedAtMilliseconds`; `now` is the time on the same clock.
  /// - Parameter besides: leases that are left out, because their entries are being evicted.
  func read(limit: Int, besides: Set<LeaseID>, at now: Int64) async throws(SidecarStoreError) -> DueBatch

  /// Whether the store serves other callers. The evictor then does not read ahead, to leave them a processor.
  var hasCallers: Bool { get }

  /// Waits until more may be due.
  func wait() async throws

  /// Takes these entries off their leases. They are then pending evictions that a scan finds. One that has changed stays
  /// as it is.
  func release(_ entries: [StoredEntry]) async throws(SidecarStoreError)
}

/// Deletes markers whose deadline has passed although their lease still runs. The watch on markers then reports the
/// deletions. Runs on the sidecar that is the evictor.
package protocol OverdueMarkers: Sendable {
  /// Runs until cancelled, or until something fails.
  func run() async throws
}

package struct StoreGauge: Sendable {
  package var name: String
  package var help: String
  package var isCounter: Bool
  package var value: Int64

  package init(_ name: String, _ help: String, isCounter: Bool = false, _ value: Int64) {
    self.name = name
    self.help = help
    self.isCounter = isCounter
    self.value = value
  }
}

package struct WatchBatch: Sendable {
  package var events: [KeyspaceEvent]
  /// The watch has reported all changes up to this revision.
  package var revision: Int64

  package init(events: [KeyspaceEvent], revision: Int64) {
    self.events = events
    self.revision = revision
  }
}

package struct LeaseTime: Hashable, Sendable {
  package var remainingMilliseconds: Int64
  package var grantedMilliseconds: Int64
  /// By the store's clock.
  package var deadlineMilliseconds: Int64

  package init(deadlineMilliseconds: Int64, grantedMilliseconds: Int64, at now: Int64) {
    remainingMilliseconds = max(0, deadlineMilliseconds - now)
    self.grantedMilliseconds = grantedMilliseconds
    self.deadlineMilliseconds = deadlineMilliseconds
  }
}

/// A marker's value with the lease that it is attached to.
package struct MarkerLease: Hashable, Sendable {
  package var marker: EntryMarker?
  package var lease: LeaseID

  package init(marker: EntryMarker?, lease: LeaseID) {
    self.marker = marker
    self.lease = lease
  }
}

package struct MarkerRenewal: Sendable {
  package var entry: EntryName
  package var renewal: EntryRenewal

  package init(entry: EntryName, renewal: EntryRenewal) {
    self.entry = entry
    self.renewal = renewal
  }
}

package enum RenewalOutcome: Hashable, Sendable {
  /// The marker's lease has been renewed.
  case renewed
  /// The marker has moved to another lease.
  case placed(MarkerPlacement)
  /// The lease or the marker has changed: read the entry again.
  case gone
}

/// The lease to which a marker is attached, if entries share leases.
package struct MarkerPlacement: Hashable, Sendable {
  package var lease: LeaseID
  package var revision: Int64
  /// The time for which hits need not renew the marker, counted from the request.
  package var freshMilliseconds: Int64

  package init(lease: LeaseID, revision: Int64, freshMilliseconds: Int64) {
    self.lease = lease
    self.revision = revision
    self.freshMilliseconds = freshMilliseconds
  }
}

/// A guarded, atomic change. If the comparisons hold, `grants` are granted, `operations` run and `revokes` end;
/// otherwise nothing happens. All of it happens at once, so that nobody can renew a lease that has lost its marker.
///
/// Each grant is for the marker that an operation attaches to its ID. A store whose entries share leases attaches the
/// marker to a shared lease instead, and takes `revokes` as leases that lose a marker. The comparisons must therefore
/// verify that each removed marker is as it was read.
package struct Transition: Sendable {
  /// Well below the size limit of a log entry.
  package static let maxCommitBytes = 1024 * 1024

  package var comparisons: [Comparison]
  package var grants: [EntryLease]
  package var operations: [Operation]
  /// Leases that end with this transition. Their keys do not expire: the operations delete them or put them again.
  package var revokes: [LeaseID]
  /// It adds what a caller has sent. A node refuses only such transitions at its quota: the others keep what is used and
  /// remove what is not, which is how the node gets below its quota again.
  package var needsRoom = false

  package init(
    comparisons: [Comparison] = [], grants: [EntryLease] = [], operations: [Operation] = [], revokes: [LeaseID] = []
  ) {
    self.comparisons = comparisons
    self.grants = grants
    self.operations = operations
    self.revokes = revokes
  }
}

package enum TransitionOutcome: Sendable {
  /// Has one placement for each grant if entries share leases, otherwise none.
  case done(placements: [MarkerPlacement], revision: Int64)
  /// The guard failed because of another change: read again.
  case conflict
}

package enum SidecarStoreError: Error, Sendable, CustomStringConvertible {
  /// The outcome is unknown (time-out, connection lost). Idempotent work may be repeated.
  case unavailable(String)
  case refused(String)
  case spaceExceeded

  package var description: String {
    switch self {
    case .unavailable(let why): "unavailable: \(why)"
    case .refused(let why): why
    case .spaceExceeded: "the store is over its space quota"
    }
  }
}
