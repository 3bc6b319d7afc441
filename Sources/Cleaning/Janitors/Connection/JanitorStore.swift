import DeliveryCore
import Primitives
import SidecarCore

/// A place that has the blobs of a cache: a folder, a bucket, a container engine, or whatever a command deletes from. It
/// lists what it has, decides whether an evicted entry may go, and deletes it. `JanitorLoop` does the rest.
///
/// `now` is in milliseconds on the monotonic clock.
package protocol JanitorStore {
  /// The end of the subscriber's usual name, and the number of events that may be without an answer.
  var subscription: (suffix: String, inflight: Int) { get }

  // MARK: Listing

  /// Keeps the sidecar's entries like the store's contents, and the store within its limits. It is called several times
  /// a second, also without a subscription.
  mutating func keepHouse()
  /// Whether the store has to see the keys of live entries, to find out if it is the cache's.
  func proofNeed(at now: Int64) -> ProofNeed
  mutating func look(for keys: [Bytes], _ reply: inout JanitorReply, at now: Int64)

  // MARK: Deciding and deleting

  /// A subscription has begun, and the events without an answer come again.
  mutating func begin(epoch: UInt32, isFirst: Bool)
  mutating func endSubscription()
  /// Deletes each blob that may go, and vetoes the other evictions. The answers may also follow in `work`.
  mutating func evict(_ events: [EvictEvent], _ reply: inout JanitorReply, at now: Int64)
  mutating func cancel(_ cancel: CancelledEviction, _ reply: inout JanitorReply, at now: Int64)
  /// Takes the sidecar's answer to `wip`: the blob is still to be deleted.
  mutating func noteConfirmed(_ sequence: UInt64)
  /// The event no longer waits for an answer. Its cancel may come much later.
  mutating func noteStale(_ sequence: UInt64)
  /// Goes on with the events that have no answer yet. It is called several times a second while the janitor is subscribed.
  mutating func work(_ reply: inout JanitorReply, at now: Int64)
  var unanswered: [UInt64] { get }
  var hasUnanswered: Bool { get }

  // MARK: Reports

  /// Nil if the store knows nothing about its place or its disk.
  mutating func makeReport(_ reply: inout JanitorReply, at now: Int64) -> JanitorReport?
  /// Takes the free space that the cache's policy asks for, from the answer to a report.
  mutating func take(floorBytes: Int64)
  var totals: JanitorTotals { get }
  /// Sums up in one line what has been done so far.
  var summary: String { get }
  /// Says where a blob should be, for a dry run that has found none.
  var misplacement: String { get }

  // MARK: Pace

  /// Work is under way whose result is not known yet.
  var isBusy: Bool { get }
  /// Work waits that should not be slowed down by waiting for messages.
  var hasUrgentWork: Bool { get }
  /// The disk is about to be full, so the calls have to come more often.
  var isHurried: Bool { get }
  /// Nothing waits for an answer, and the sidecar need not make room on the disk.
  var isCalm: Bool { get }
  /// How long a calm store can do without a call, unless its wake-up comes; nil if it cannot.
  var sleepMilliseconds: Int64? { get }
}

extension JanitorStore {
  package mutating func keepHouse() {}
  package mutating func endSubscription() {}
  package mutating func noteConfirmed(_ sequence: UInt64) {}
  package mutating func noteStale(_ sequence: UInt64) {}
  package func proofNeed(at now: Int64) -> ProofNeed { .none }
  package mutating func look(for keys: [Bytes], _ reply: inout JanitorReply, at now: Int64) {}
  package mutating func makeReport(_ reply: inout JanitorReply, at now: Int64) -> JanitorReport? { nil }
  package mutating func take(floorBytes: Int64) {}
  package var misplacement: String { "" }
  package var isBusy: Bool { false }
  package var hasUrgentWork: Bool { false }
  package var isHurried: Bool { false }
  package var isCalm: Bool { false }
  package var sleepMilliseconds: Int64? { nil }
}

/// How soon a store needs the keys of live entries. See `RootEvidence`.
package enum ProofNeed {
  case none
  /// No eviction waits for the proof.
  case whenConvenient
  /// Evictions wait, and the last look has found nothing.
  case withEachReport
  case atOnce
}

/// The event that takes an eviction back, because its entry lives again.
package struct CancelledEviction {
  package let sequence: UInt64
  package let evictionSequence: UInt64
  package let entry: EntryName
  /// See `DeletionOrder`.
  package let stillDeletes: Bool
}

package struct JanitorTotals: Hashable, Sendable {
  /// The number of evicted entries whose blobs existed.
  package var found = 0
  package var moved = 0
  package var movedBytes: Int64 = 0
  package var freed = 0
  package var freedBytes: Int64 = 0
  package var absent = 0
  package var newer = 0
  package var restored = 0
  package var refused = 0
  package var failed = 0
  package var folders = 0

  package init() {}
}
