import Primitives
import SidecarCore

// The interface between the two halves of the sidecar. The entry half (hits, HTTP API, evictor) writes the journal. The
// event half (subscribers, event socket) reads it, keeps cursors and reports the evictions that all subscribers have
// acknowledged.

/// The journal as its readers see it. The entry half implements it.
package protocol EvictionJournal: Sendable {
  var epoch: UInt32 { get }
  /// The last committed sequence number (0 if there is none), and the first that is still kept.
  var head: UInt64 { get }
  var first: UInt64 { get }
  /// Returns at most `limit` items from `sequence` on, in order and without gaps; empty at the head.
  func items(from sequence: UInt64, limit: Int) async throws(SidecarStoreError) -> [(
    sequence: UInt64, item: JournalItem
  )]
  /// Reads how far other sidecars have written, for callers that cannot wait for the watch.
  func catchUp() async throws(SidecarStoreError)
  /// Calls `wake` whenever the head rises, on any thread. `wake` must return quickly.
  func onAdvance(_ wake: @escaping @Sendable () -> Void)
  /// Reports evictions that were delivered to a subscriber for the first time, for measurements.
  func delivered(_ sequences: [UInt64])
}

extension EvictionJournal {
  package func delivered(_ sequences: [UInt64]) {}
}

/// The effects of subscribers on entries. The entry half implements them.
package protocol EvictionOutcomes: Sendable {
  /// Returns the revisions of these evictions' records, as `CursorAdvance.Eviction` needs them; nil for an item that
  /// is no longer due (EVICTING under that sequence number).
  func revisionsOfDue(
    _ items: [(sequence: UInt64, entry: EntryName)]
  ) async throws(SidecarStoreError) -> [Int64?]

  /// Does the same for evictions that a subscriber is told of for the first time, and that were decided after it had
  /// subscribed. They end only with its acknowledgement, so it is enough to know that they were not cancelled.
  func revisionsOfNew(
    _ items: [(sequence: UInt64, entry: EntryName)]
  ) async throws(SidecarStoreError) -> [Int64?]

  /// Commits acknowledgements. The first one, while others are missing, sets `acknowledged`; the last one removes the
  /// record. The `cursors` transitions (the subscribers' new cursors) commit together with them or after them, each
  /// under its own guard, before this returns. The verdict `stale` means that the entry lives again under the given
  /// generation (nil: it is gone).
  ///
  /// `rosterRevision` is the revision of the directory that says which acknowledgements are the last ones. If
  /// subscribers have been added since, none counts as the last one, and the sweep removes the records later.
  func settle(
    _ acknowledgements: [Acknowledgement], rosterRevision: Int64, cursors: [Transition]
  ) async throws(SidecarStoreError) -> SettlementOutcome

  /// Handles a subscriber's veto: the entry returns to LIVE with generation + 1 and this TTL (nil: the policy's).
  func keep(_ entry: EntryName, sequence: UInt64, ttlMilliseconds: Int64?) async throws(SidecarStoreError)
    -> KeepOutcome

  /// Takes a janitor's report on its directory and disk. The janitor has answered all evictions up to `workedThrough`.
  /// Returns the bytes that the cache's policy keeps free on the janitor's disk; nil if it has no floor.
  @discardableResult
  func take(_ report: JanitorReport, from subscriber: String, workedThrough: UInt64) -> Int64?
  /// Removes the report of a janitor that has disconnected.
  func forgetReport(from subscriber: String)
  /// Returns at most `count` live entries of this cache after `key`, continuing at the beginning if there are too few.
  /// Moves `key` to where the next search goes on.
  func livingKeys(of cache: String, after key: inout Bytes, _ count: Int) async throws(SidecarStoreError) -> [Bytes]
  /// Whether a log says that the cache itself has deleted this entry's blob.
  func isDeletedByCache(_ entry: EntryName) -> Bool
}

extension EvictionOutcomes {
  package func revisionsOfNew(
    _ items: [(sequence: UInt64, entry: EntryName)]
  ) async throws(SidecarStoreError) -> [Int64?] { try await revisionsOfDue(items) }

  package func take(_ report: JanitorReport, from subscriber: String, workedThrough: UInt64) -> Int64? { nil }
  package func forgetReport(from subscriber: String) {}
  package func livingKeys(
    of cache: String, after key: inout Bytes, _ count: Int
  ) async throws(SidecarStoreError) -> [Bytes] { [] }
  package func isDeletedByCache(_ entry: EntryName) -> Bool { false }

  package func areDue(_ items: [(sequence: UInt64, entry: EntryName)]) async throws(SidecarStoreError) -> [Bool] {
    try await revisionsOfDue(items).map { $0 != nil }
  }
}

package struct SettlementOutcome: Sendable {
  /// In the order of the acknowledgements.
  package var verdicts: [AcknowledgementOutcome]
  /// In the order of the cursors.
  package var cursors: [TransitionOutcome]
  /// Some of the evictions whose records are gone now. The sweep need not look for them.
  package var removed: SequenceSet

  package init(
    verdicts: [AcknowledgementOutcome], cursors: [TransitionOutcome], removed: SequenceSet = SequenceSet()
  ) {
    self.verdicts = verdicts
    self.cursors = cursors
    self.removed = removed
  }
}

package typealias AcknowledgementOutcome = AcknowledgementRule.Verdict
