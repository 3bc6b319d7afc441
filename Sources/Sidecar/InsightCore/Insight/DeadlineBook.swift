import Primitives

/// One committed change of a live entry, as far as it matters for its deadline.
package struct DeadlineChange: Hashable, Sendable {
  /// Says whether a count of the cache includes the change already.
  package enum Order: Hashable, Sendable {
    /// The store's revision of the change.
    case revision(Int64)
    /// The journal's number of the eviction, if another sidecar has decided it.
    case sequence(UInt64)
    /// A mere renewal, which has no revision. A count reads the deadlines as they are at that moment.
    case renewal
  }

  package var key: Bytes
  /// Nil: the entry was not live before.
  package var before: EntryFootprint?
  /// Nil: the entry is not live any more.
  package var after: EntryFootprint?
  /// The last use, on the process's monotonic clock.
  package var usedAt: Int64
  package var isPinned: Bool
  package var order: Order

  package init(
    _ key: Bytes, from before: EntryFootprint?, to after: EntryFootprint?, usedAt: Int64, isPinned: Bool = false,
    _ order: Order
  ) {
    self.key = key
    self.before = before
    self.after = after
    self.usedAt = usedAt
    self.isPinned = isPinned
    self.order = order
  }
}

/// The deadlines of a cache: a count of all entries, and every change since. The scan for pending evictions counts,
/// because it reads all entries anyway. Changes that arrive while it runs go into the old tally and into the new count.
package struct DeadlineBook: Sendable {
  private var scale: DeadlineScale
  package private(set) var tally: DeadlineTally
  private var count: DeadlineCount?
  /// When the last complete count began; nil before the first.
  package private(set) var countedAt: Int64?
  /// The position of that count. The news of a change that it includes may arrive after its end.
  private var countedPosition: CountPosition?
  private var dueWhenCounted: Int64 = 0
  /// Very much has changed during the last count, so the amounts may differ a little from those of all entries.
  package private(set) var isRough = false

  package init(_ scale: DeadlineScale, at now: Int64) {
    self.scale = scale
    tally = DeadlineTally(scale, at: now)
  }

  /// Another policy gives other bins. They are empty until the next count. Returns whether that is so.
  package mutating func take(_ scale: DeadlineScale, at now: Int64) -> Bool {
    guard scale != self.scale else { return false }
    self = DeadlineBook(scale, at: now)
    return true
  }

  package mutating func note(_ changes: [DeadlineChange], at now: Int64) {
    tally.advance(to: now)
    count?.advance(to: now)
    for change in changes {
      if countedPosition?.includes(change) != true { tally.apply(change) }
      count?.note(change)
    }
  }

  // MARK: Counts

  /// Call this before the position of the count is known.
  package mutating func beginCount(at now: Int64) { count = DeadlineCount(DeadlineTally(scale, at: now), at: now) }

  package mutating func placeCount(revision: Int64, sequence: UInt64) {
    count?.place(revision: revision, sequence: sequence)
  }

  /// Call this before the deadlines of a page are read, which ends with this key.
  package mutating func expectCount(through key: Bytes) { count?.expect(through: key) }

  package struct Counted: Hashable, Sendable {
    package var key: Bytes
    package var footprint: EntryFootprint
    package var usedAt: Int64
    package var isPinned: Bool
    /// It had a lease at the revision of the count, and has none now: the news of its change may still be on the way.
    package var isChanging: Bool

    package init(key: Bytes, footprint: EntryFootprint, usedAt: Int64, isPinned: Bool, isChanging: Bool = false) {
      self.key = key
      self.footprint = footprint
      self.usedAt = usedAt
      self.isPinned = isPinned
      self.isChanging = isChanging
    }
  }

  /// Adds live entries in the order of their keys.
  package mutating func count(_ entries: [Counted], at now: Int64) {
    count?.advance(to: now)
    count?.add(entries)
  }

  package mutating func finishCount() {
    guard let count, let position = count.position else { return }
    countedPosition = position
    tally = count.finished()
    countedAt = count.begunAt
    isRough = count.isRough
    dueWhenCounted = tally.due.entries
    self.count = nil
  }

  package mutating func abandonCount() { count = nil }

  // MARK: Results

  /// Whether a new count would show more: very much has changed during the last one; too many entries should have gone
  /// and have not, because other sidecars have renewed them; the list of the next ones is used up; or time has passed the
  /// end of the bins.
  package func isWorn(at now: Int64) -> Bool {
    guard countedAt != nil, count == nil else { return false }
    if isRough { return true }
    let total = tally.total.entries
    if tally.due.entries > 2 * dueWhenCounted + total / Self.toleratedShare + Self.toleratedEntries { return true }
    if !tally.next.isWhole, tally.next.count < Self.leastNext { return true }
    return tally.isShort
  }

  private static let toleratedShare: Int64 = 100
  private static let toleratedEntries: Int64 = 100
  package static let leastNext = 100
}

extension DeadlineTally {
  mutating func apply(_ change: DeadlineChange) {
    if change.isPinned {
      if let before = change.before { addPinned(before.size, -1) }
      if let after = change.after { addPinned(after.size) }
      return
    }
    if let before = change.before { remove(change.key, before) }
    if let after = change.after { add(change.key, after, usedAt: change.usedAt) }
  }
}
