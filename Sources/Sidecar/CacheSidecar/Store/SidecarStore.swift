import Keyspace
import Primitives
import SidecarCore

/// What the sidecar needs of a store: a subset of etcd's API, in batches. A driver implements all of it, and
/// `StoreContractTests` hold for each. `EntryForm` has what differs in the keys.
package protocol SidecarStore: Sendable {
  var layout: StoreLayout { get }
  var limits: StoreLimits { get }
  /// For `/metrics` and `doctor`.
  var figures: StoreFigures { get }

  /// Refuses a prefix whose contents this kind of store does not understand. Must be called before anything else.
  func prepare() async throws(SidecarStoreError)
  /// Lets new entries have this store's `EntryForm`. Must be called before the first of them, and after all that may refuse the
  /// stored data.
  func beginEntries() async throws(SidecarStoreError)
  /// Does the store's background work on every sidecar, until cancelled or until something fails.
  func maintain() async throws
  /// Whether this process is in contact with a leader. It answers within two seconds.
  func hasLeader() async -> Bool

  // MARK: Reads

  /// Reads a range, linearizably. `count` need not include the keys beyond the limit.
  func range(_ query: RangeQuery) async throws(SidecarStoreError) -> RangeResult

  /// Returns the current records of these keys, nil for those that are absent. The keys at positions 2n and 2n + 1 are
  /// read at the same revision; others may not be.
  func get(_ keys: [Bytes]) async throws(SidecarStoreError) -> [KeyRecord?]

  /// Reads entries, in the order of the names. One that cannot be decoded fails by itself.
  /// - Parameter haveEnded: their leases have just ended. A store may then leave out their markers, because every
  ///   change compares that there is none.
  func readEntries(
    _ names: [EntryName], haveEnded: Bool
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>]

  /// Whether the records of these evictions are still at these revisions. A store may say no without looking.
  func evictionsStand(
    _ evictions: [NumberedEviction], at revisions: [Int64]
  ) async throws(SidecarStoreError) -> Bool

  /// Watches the changes under a prefix from a revision on, in order, without splitting a revision. Ends with an error
  /// if the start has been compacted: the caller scans and starts again.
  func watch(prefix: Bytes, from revision: Int64, telling kind: WatchKind) -> AsyncThrowingStream<WatchBatch, any Error>

  /// Whether deletions after this revision may be missing from a watch because they were compacted.
  func mayHaveLostDeletes(since revision: Int64) async throws(SidecarStoreError) -> Bool

  // MARK: Changes

  /// Commits independent transactions in order, each atomic by itself, and returns one result for each.
  func commit(_ transitions: [Transition]) async throws(SidecarStoreError) -> [TransitionOutcome]

  /// Appends at most `limits.maxEvictions` evictions to the journal, and changes their entries. Returns the revision of
  /// each change, nil for one whose guard failed. Returns nil as a whole if the append's guard failed.
  func commit(_ evictions: JournalPlanner.Evictions) async throws(SidecarStoreError) -> [Int64?]?

  /// Deletes each record that has not changed since it was read, and commits `transitions` together with them or after
  /// them. Returns the revision at which each record was deleted, nil for one that stays.
  func commit(
    removing request: DeleteUnchangedRequest, with transitions: [Transition]
  ) async throws(SidecarStoreError) -> (removed: [Int64?], outcomes: [TransitionOutcome])

  // MARK: Leases

  /// The time, in milliseconds, of the clock by which leases expire.
  func leaseTime() async throws(SidecarStoreError) -> Int64

  /// Gives these markers their whole TTL again. Returns after the commit.
  func renew(_ renewals: [MarkerRenewal]) async throws(SidecarStoreError) -> [RenewalOutcome]

  /// The time that each entry has left; nil for an entry without a marker.
  func timeLeft(_ markers: [MarkerLease]) async throws(SidecarStoreError) -> [LeaseTime?]

  /// The same as far as this process knows it without asking the store, for figures that need not be exact; nil if it
  /// does not know.
  func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?]

  /// Watches for entries that lose their leases, from a revision on. Ends as `watch` does.
  func watchLeases(from revision: Int64) -> AsyncThrowingStream<EndedLeases, any Error>

  /// Sees to it that entries end at their deadlines: each is reported by `watchLeases`, or passed to `evict`. Runs on
  /// the sidecar that is the evictor, until cancelled or until something fails.
  func enforceDeadlines(_ evict: @escaping DueEntries.Handler) async throws

  /// Opens a lease that represents this process. Keys that show its presence, such as that of a candidate for evictor,
  /// are attached to it.
  func openSession(ttlMilliseconds: Int64) async throws(SidecarStoreError) -> LeaseID
  /// Renews the session's lease. Returns false if it has ended.
  func keepSession(_ lease: LeaseID) async throws(SidecarStoreError) -> Bool
  func endSession(_ lease: LeaseID) async throws(SidecarStoreError)
}

package typealias NumberedEviction = (sequence: UInt64, entry: EntryName)

/// How requests to a store have to be cut. The figures may change with the store's load.
package struct StoreLimits: Sendable {
  /// The most evictions in one commit.
  package var maxEvictions = Limits.maxJournalChunkItems
  /// Whether the comparisons of an eviction see those before it in the same commit.
  package var evictionsSeeEachOther = true
  /// The most records in one page of a walk. It is larger if a page costs the store as much as all records after it.
  package var maxWalkPage = WalkPage.firstRecords
  /// Whether a lease tells when it was renewed. Otherwise a renewal has to write the last use into the record.
  package var leasesKeepUse = true
  /// How often small sets of keys are read again although they are watched.
  package var rescanMilliseconds: Int64 = 3_600_000

  package init() {}
}

/// Entries that are still on their leases although these are over, in the order of their deadlines. Each occurs once,
/// is LIVE, and has its `endedAtMilliseconds`. The store passes them on again until they are written or deleted.
package struct DueEntries: Sendable {
  /// Returns the entries that have to wait. The store takes them off their leases, and a scan finds them.
  package typealias Handler = @Sendable (DueEntries) async throws(SidecarStoreError) -> [StoredEntry]

  package var entries: [StoredEntry] = []
  /// Whether more are due than one commit takes.
  package var hasMore = false

  package init() {}
}

package struct EndedLeases: Sendable {
  package var leases: [EvictionPlanner.EndedLease]
  /// The revision of the watch's last event; nil if there was none.
  package var revision: Int64?

  package init(_ leases: [EvictionPlanner.EndedLease], of events: [KeyspaceEvent]) {
    self.leases = leases
    revision = events.last?.record.modRevision
  }
}

/// What a watch has to tell.
package enum WatchKind: Sendable {
  /// Puts may be left out.
  case deletions
  case changes
  /// Each event has the previous record too, unless that has been compacted. etcd reads each of them by itself, which costs it
  /// more than the rest of an entry's life.
  case changesWithPrevious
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

package enum SidecarStoreError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The outcome is unknown (time-out, connection lost). Idempotent work may be repeated.
  case unavailable(String)
  case refused(String)
  case spaceExceeded

  /// A read has asked for a revision that the store has compacted.
  package static let compaction = SidecarStoreError.unavailable("the revision has been compacted")

  package var description: String {
    switch self {
    case .unavailable(let why): "unavailable: \(why)"
    case .refused(let why): why
    case .spaceExceeded: "the store is over its space quota"
    }
  }
}

/// A store whose keys are in this process's memory.
package protocol KeyIndexStore {
  /// Visits the keys of a range until `body` returns false. Returns the revision of what it has seen.
  func forEachKey(in range: KeyRange, _ body: (_ key: Bytes, _ modRevision: Int64) -> Bool) -> Int64
}
