import Keyspace
import Primitives
import SidecarCore

/// Updates the records of acknowledged entries, in rounds that the shell carries out.
///
/// It starts with `removal`, for records that are known well enough to be deleted without being read. Then, as long as
/// any are open, the shell reads the open entries, `plan` returns the changes to write, and `noteCommitted` takes their
/// results. A change fails if there was a hit, a registration, another subscriber's acknowledgement or a new subscriber,
/// or if another entry refers to this one. It is then planned again, and `hasConflicts` says that the shell has to find
/// out more: `noteRoster` and `admit` take it.
package struct AcknowledgementRounds: Sendable {
  private struct Planned: Sendable {
    var place: Int
    var change: EntryChange
  }

  private let layout: StoreLayout
  private let rosterRevision: Int64
  private var acknowledgements: [Acknowledgement]
  /// In the order of the acknowledgements.
  package private(set) var verdicts: [AcknowledgementRule.Verdict]
  /// Nil if every record has to be read.
  package private(set) var removal: DeleteUnchangedRequest?
  /// The evictions whose records were deleted by `removal`. Nothing remains to be done for them.
  package private(set) var removed = SequenceSet()
  /// Indices of acknowledgements, as in the properties below.
  private var unread: [Int] = []
  private var open: [Int] = []
  /// Entries that refer to nothing. The open ones may refer to them, and are settled first.
  private var referredTo: [Int] = []
  private var planned: [Planned] = []
  /// Changes of open entries have failed.
  package private(set) var hasConflicts = false

  /// `rosterRevision` is the revision of the subscriber roster by which each `isLast` was decided. `cachesWithReferences`
  /// names the caches in which an entry refers to another.
  package init(
    _ acknowledgements: [Acknowledgement], rosterRevision: Int64, cachesWithReferences: Set<String> = [],
    layout: StoreLayout
  ) {
    self.layout = layout
    self.rosterRevision = rosterRevision
    self.acknowledgements = acknowledgements
    verdicts = [AcknowledgementRule.Verdict](repeating: .accepted, count: acknowledgements.count)
    var items: [DeleteUnchangedRequest.Item] = []
    for (place, acknowledgement) in acknowledgements.enumerated() {
      if let item = acknowledgement.removal(layout) {
        if cachesWithReferences.contains(acknowledgement.entry.cache) {
          referredTo.append(place)
        } else {
          items.append(item)
          unread.append(place)
        }
      } else {
        open.append(place)
      }
    }
    proceed()
    if items.isEmpty { return }
    let caches = unread.lazy.map { acknowledgements[$0] }.caches.sorted()
    removal = DeleteUnchangedRequest(
      comparisons: [.isAt(layout.roster, revision: rosterRevision)]
        + caches.map { .isEmpty(.prefix(layout.referrers(of: $0))) }, items: items)
  }

  private mutating func proceed() {
    guard open.isEmpty else { return }
    open = referredTo
    referredTo = []
    hasConflicts = false
  }

  // MARK: Unread

  /// Records of evicted entries that were deleted at one revision.
  package struct Gone: Hashable, Sendable {
    package var cache: String
    package var revision: Int64
    package var count: Int64 = 0
    package var sizeBytes: Int64 = 0
  }

  /// `revisions` holds the revision at which each record of `removal` was deleted; nil for one that remains. Those are
  /// open from now on.
  package mutating func noteRemoved(_ revisions: [Int64?]) -> [Gone] {
    var gone: [Gone] = []
    for (place, revision) in zip(unread, revisions) {
      if let revision {
        if gone.last?.revision != revision || gone.last?.cache != acknowledgements[place].entry.cache {
          gone.append(Gone(cache: acknowledgements[place].entry.cache, revision: revision))
        }
        gone[gone.count - 1].count += 1
        gone[gone.count - 1].sizeBytes &+= acknowledgements[place].sizeBytes
        removed.insert(acknowledgements[place].sequence)
      } else {
        open.append(place)
        hasConflicts = true
      }
    }
    return gone
  }

  // MARK: Read and changed

  package var isOpen: Bool { !open.isEmpty }

  package var openEntries: [EntryName] { open.map { acknowledgements[$0].entry } }

  /// Whether one of the open entries may be dropped although it is live again.
  package var needsMarkers: Bool { open.contains { acknowledgements[$0].blobIsGone } }

  /// Takes the current revision of the roster after a conflict. If it has changed, a new subscriber has to acknowledge
  /// these evictions, too.
  package mutating func noteRoster(revision: Int64) {
    guard revision != rosterRevision else { return }
    for place in open { acknowledgements[place].isLast = false }
  }

  /// Plans the changes for the open entries. `entries` holds their current state.
  package mutating func plan(_ entries: [StoredEntry]) -> [EntryChange] {
    planned = []
    for (place, entry) in zip(open, entries) {
      let settlement = AcknowledgementRule(
        of: entry, by: acknowledgements[place], layout: layout, rosterRevision: rosterRevision)
      verdicts[place] = settlement.verdict
      guard var change = settlement.change else { continue }
      if !hasConflicts { change.comparisons.append(.isEmpty(.prefix(layout.referrers(of: entry.entry)))) }
      planned.append(Planned(place: place, change: change))
    }
    open = []
    return planned.map(\.change)
  }

  /// Returns the planned changes of entries that are free according to an `AcknowledgementWalk`. The others stay open.
  package mutating func admit(_ free: [EntryName: Int64]) -> [EntryChange] {
    let all = planned
    planned = []
    for var planned in all {
      guard let revision = free[planned.change.entry] else {
        open.append(planned.place)
        continue
      }
      let referrers = KeyRange.prefix(layout.referrers(of: planned.change.entry))
      planned.change.comparisons.append(.isUnchanged(referrers, since: revision))
      self.planned.append(planned)
    }
    return self.planned.map(\.change)
  }

  /// `revisions` holds the revision of each planned change; nil for one that failed. Returns the committed changes, and
  /// the references to clear after them.
  package mutating func noteCommitted(
    _ revisions: some Sequence<Int64?>
  ) -> (done: [(change: EntryChange, revision: Int64)], clearing: [EntryChange]) {
    var done: [(change: EntryChange, revision: Int64)] = []
    for (planned, revision) in zip(planned, revisions) {
      if let revision {
        done.append((planned.change, revision))
      } else {
        open.append(planned.place)
        hasConflicts = true
      }
    }
    planned = []
    proceed()
    return (done, done.flatMap { AcknowledgementRule.clearing(after: $0.change, layout: layout) })
  }
}
