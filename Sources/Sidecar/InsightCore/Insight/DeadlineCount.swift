import Primitives

/// The revision at which a count reads the cache, and the journal's last number at that revision.
struct CountPosition: Sendable {
  var revision: Int64
  var sequence: UInt64

  func includes(_ change: DeadlineChange) -> Bool {
    switch change.order {
    case .revision(let changed): changed <= revision
    case .sequence(let changed): changed <= sequence
    case .renewal: false
    }
  }
}

/// A count of a cache that is under way. The entries are read as they were at one revision, page by page in the order of
/// their keys, while they change. Those that change before their page is counted, or have gone by then, stay apart until
/// the end, in their latest state.
struct DeadlineCount: Sendable {
  /// An entry that is not in the tally yet. Its footprint is nil if it has gone.
  private struct Open: Sendable {
    var footprint: EntryFootprint?
    var usedAt: Int64
    var isPinned: Bool
  }

  /// With more open entries, the count is rough: changes count at once, although their entries may be counted later.
  static let maxOpen = 200_000

  let begunAt: Int64
  private(set) var isRough = false
  private var tally: DeadlineTally
  /// Nil until known.
  private(set) var position: CountPosition?
  /// Changes from the time before the position was known.
  private var early: [DeadlineChange] = []
  private var open: [Bytes: Open] = [:]
  /// The last key that was counted, and the last one of the page that is being read.
  private var counted: Bytes?
  private var awaited: Bytes?

  init(_ tally: DeadlineTally, at now: Int64) {
    self.tally = tally
    begunAt = now
  }

  mutating func place(revision: Int64, sequence: UInt64) {
    position = CountPosition(revision: revision, sequence: sequence)
    for change in early { note(change) }
    early = []
  }

  mutating func advance(to now: Int64) { tally.advance(to: now) }

  mutating func note(_ change: DeadlineChange) {
    guard let position else {
      if change.order != .renewal { early.append(change) }
      return
    }
    if position.includes(change) { return }
    if open[change.key] == nil {
      if change.key.isAtMost(counted) { return tally.apply(change) }
      // The page will have the new deadline, unless it is being read now.
      if change.order == .renewal, !change.key.isAtMost(awaited) { return }
      guard open.count < Self.maxOpen else {
        isRough = true
        if change.order != .renewal { tally.apply(change) }
        return
      }
    }
    open[change.key] = Open(footprint: change.after, usedAt: change.usedAt, isPinned: change.isPinned)
  }

  /// Call this before the deadlines of a page are read, which ends with this key.
  mutating func expect(through key: Bytes) { awaited = key }

  mutating func add(_ entries: [DeadlineBook.Counted]) {
    for entry in entries where open[entry.key] == nil {
      let state = Open(footprint: entry.footprint, usedAt: entry.usedAt, isPinned: entry.isPinned)
      if entry.isChanging, open.count < Self.maxOpen {
        open[entry.key] = state
      } else {
        add(entry.key, state, isWalk: true)
      }
    }
    if let last = entries.last { counted = last.key }
  }

  private mutating func add(_ key: Bytes, _ state: Open, isWalk: Bool) {
    guard let footprint = state.footprint else { return }
    if state.isPinned {
      tally.addPinned(footprint.size)
    } else {
      tally.add(key, footprint, usedAt: state.usedAt, isWalk: isWalk)
    }
  }

  consuming func finished() -> DeadlineTally {
    for (key, state) in open { add(key, state, isWalk: false) }
    return tally
  }
}

extension Bytes {
  fileprivate func isAtMost(_ bound: Bytes?) -> Bool { bound.map { self <= $0 } ?? false }
}
