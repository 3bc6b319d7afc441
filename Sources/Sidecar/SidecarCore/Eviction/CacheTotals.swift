import Primitives

/// Entries and bytes of one cache, by state.
package struct CacheTotals: Hashable, Sendable {
  package var liveEntries: Int64 = 0
  private var liveSum = ByteSum()
  package var evictingEntries: Int64 = 0
  fileprivate var evictingSum = ByteSum()
  /// Live entries without a known size. Empty blobs are counted here, too, but missing ones are not.
  package var unsizedEntries: Int64 = 0
  /// The unsized entries that were never evicted, and so cannot have lost their sizes in a restore by release 0.12.
  package var neverSizedEntries: Int64 = 0

  package init() {}

  package var liveBytes: Int64 {
    get { liveSum.bytes }
    set { liveSum = ByteSum(newValue) }
  }

  package var evictingBytes: Int64 {
    get { evictingSum.bytes }
    set { evictingSum = ByteSum(newValue) }
  }

  /// Whether `liveBytes` is close to the real size: at most a tenth of the live entries are without one.
  package var hasSizes: Bool { Self.hasSizes(unsized: unsizedEntries, of: liveEntries) }

  /// Whether the reports have the sizes that a size limit needs.
  package var areSizesReported: Bool { Self.hasSizes(unsized: neverSizedEntries, of: liveEntries) }

  package static func hasSizes(unsized: Int64, of entries: Int64) -> Bool { unsized * 10 <= entries }

  /// Between two counts, a sidecar knows only its own changes. It may remove what another one has added.
  package var withoutNegatives: CacheTotals {
    var shown = self
    (shown.liveEntries, shown.evictingEntries) = (max(0, liveEntries), max(0, evictingEntries))
    (shown.liveBytes, shown.evictingBytes, shown.unsizedEntries) = (
      max(0, liveBytes), max(0, evictingBytes), max(0, unsizedEntries)
    )
    shown.neverSizedEntries = max(0, neverSizedEntries)
    return shown
  }

  package mutating func add(_ record: EntryRecord, _ count: Int64 = 1) {
    switch record.state {
    case .live:
      liveEntries &+= count
      liveSum.add(record.sizeBytes, times: count)
      if record.isMissing { return }
      if record.sizeBytes == 0 { unsizedEntries &+= count }
      if record.sizeBytes == 0, record.generation == 1 { neverSizedEntries &+= count }
    case .evicting:
      evictingEntries &+= count
      evictingSum.add(record.sizeBytes, times: count)
    }
  }

  package mutating func add(_ other: CacheTotals) {
    liveEntries &+= other.liveEntries
    liveSum.add(other.liveSum)
    evictingEntries &+= other.evictingEntries
    evictingSum.add(other.evictingSum)
    unsizedEntries &+= other.unsizedEntries
    neverSizedEntries &+= other.neverSizedEntries
  }
}

/// The totals of all caches: a count taken at one revision plus every change committed after it. Changes keep arriving
/// while a new count runs, may arrive long after they were committed, and several counts may run at a time.
package struct TotalsBook: Sendable {
  package private(set) var totals: [String: CacheTotals] = [:]
  /// The evictions for space that this sidecar has cancelled since its start, by cache.
  package private(set) var rescued: [String: EntryAmount] = [:]
  /// What listings and imports have added or corrected since then, by cache.
  package private(set) var found: [String: EntryAmount] = [:]
  /// Revision of the count in `totals`; nil before the first count, while `totals` holds only changes since the start.
  private var countedRevision: Int64?
  private var countsUnderWay = 0
  /// All changes since the first of the running counts began.
  private var changes: [(revision: Int64, cache: String, change: CacheTotals)] = []

  package init() {}

  package var isExact: Bool { countedRevision != nil }

  /// Call this before the revision of the count is known. Then call either `finishCount` or `abandonCount`.
  package mutating func beginCount() { countsUnderWay += 1 }

  package mutating func abandonCount() {
    countsUnderWay -= 1
    if countsUnderWay == 0 { changes = [] }
  }

  /// `counted` is exact as of `revision`.
  package mutating func finishCount(_ counted: [String: CacheTotals], at revision: Int64) {
    countedRevision = revision
    totals = counted
    for entry in changes where entry.revision > revision {
      totals[entry.cache, default: CacheTotals()].add(entry.change)
    }
    abandonCount()
  }

  /// `entry` changed from `before` to `after` at `revision`.
  package mutating func note(cache: String, before: EntryRecord?, after: EntryRecord?, revision: Int64) {
    var change = CacheTotals()
    if let before { change.add(before, -1) }
    if let after { change.add(after) }
    if let before, case .evicting(_, .size) = before.state, after?.state == .live {
      rescued[cache, default: EntryAmount()].add(before)
    }
    if after?.isFound(replacing: before) == true {
      found[cache, default: EntryAmount()] += EntryAmount(entries: change.liveEntries, bytes: change.liveBytes)
    }
    note(cache: cache, change, revision: revision)
  }

  /// These live entries are being evicted since the revisions; nil: the entry has stayed. Most evictions follow others of
  /// the same cache and revision.
  package mutating func noteEvicted(_ candidates: [EvictionCandidate], _ revisions: [Int64?]) {
    var (cache, last, change) = ("", Int64(0), CacheTotals())
    // Read by their places: a candidate is large, and so expensive to copy.
    for place in candidates.indices {
      guard let revision = revisions[place] else { continue }
      if revision != last || candidates[place].entry.cache != cache {
        note(cache: cache, change, revision: last)
        (cache, last, change) = (candidates[place].entry.cache, revision, CacheTotals())
      }
      change.add(candidates[place].record, -1)
      change.evictingEntries += 1
      change.evictingSum.add(candidates[place].record.sizeBytes)
    }
    note(cache: cache, change, revision: last)
  }

  package mutating func note(cache: String, _ change: CacheTotals, revision: Int64) {
    guard change != CacheTotals() else { return }
    if countsUnderWay > 0 { changes.append((revision, cache, change)) }
    if let countedRevision, revision <= countedRevision { return }
    totals[cache, default: CacheTotals()].add(change)
  }
}
