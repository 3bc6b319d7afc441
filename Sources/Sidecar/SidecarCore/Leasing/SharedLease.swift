import Keyspace
import Primitives

// Some stores make leases expensive: stock etcd grants each one separately, and lets at most 1,000 expire per second.
// There, entries share leases. A shared lease has up to `SharedLease.maxMarkers` markers of the same deadline.
// Deadlines are rounded up to a grid.

/// The value of `StoreLayout.sharedLease`, a key attached to the lease that it names.
package struct SharedLease: Hashable, Sendable {
  /// Deadline of every marker on the lease, on the store clock.
  package var deadlineMilliseconds: Int64

  /// All keys of a lease are deleted in one transaction. One of its thousand keys is the one that names it.
  package static let maxMarkers = 999
  /// The finest grid for deadlines. It applies to windows shorter than twice this time.
  private static let minGridMilliseconds: Int64 = 500

  package init(deadlineMilliseconds: Int64) { self.deadlineMilliseconds = deadlineMilliseconds }

  private static let formatVersion: UInt8 = 1

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 12)
    writer.writeByte(Self.formatVersion)
    writer.writeSigned(deadlineMilliseconds)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.formatVersion else { throw .unknownVersion(UInt64(version)) }
    deadlineMilliseconds = try reader.readSigned()
    try reader.finish()
  }

  /// The deadline of a marker placed at `clock`, on a grid of half the window. It is at least the TTL, the jitter and
  /// half the window away, and at most the TTL, the jitter and the window.
  ///
  /// An entry therefore expires at most one window late, as with a lease of its own. Each renewal moves the deadline by
  /// at least one window, however often the entry is hit. There are at most ⌈TTL/w⌉ + 1 renewals per TTL.
  package static func deadline(of terms: EntryLease, at clock: Int64) -> Int64 {
    // Only an adopted entry that is due has no more time than its window. On the grid, its deadline could be in the past.
    guard terms.ttlMilliseconds > terms.windowMilliseconds else {
      return roundUp(clock + min(terms.ttlMilliseconds, Limits.minAdoptedLeaseMilliseconds), to: minGridMilliseconds)
    }
    let grid = max(minGridMilliseconds, terms.windowMilliseconds / 2, terms.gridMilliseconds)
    return roundUp(clock + terms.ttlMilliseconds - min(terms.windowMilliseconds, grid), to: grid)
  }

  private static func roundUp(_ time: Int64, to grid: Int64) -> Int64 { (time + grid - 1) / grid * grid }

  /// How long hits after a placement at `clock` need no renewal.
  package static func freshMilliseconds(of terms: EntryLease, at clock: Int64) -> Int64 {
    let base = terms.ttlMilliseconds - terms.windowMilliseconds
    return max(0, min(terms.windowMilliseconds, deadline(of: terms, at: clock) - clock - base))
  }
}

/// The shared leases of one process. No other process attaches markers to them.
///
/// A lease is granted for the time until its deadline. It is counted on the server's clock, which never runs fast, so
/// the lease outlives the deadline unless the store clock has stood still meanwhile. Even then, markers already on the
/// lease get their full time: before a marker is attached, its time is compared with the lease's remaining time on this
/// process's own clock. Later markers of the same deadline get another lease.
package struct SharedLeaseBook: Sendable {
  private struct Page {
    var deadline: Int64
    /// The lease lives at least until this moment, on the process's own clock.
    var endsAt: Int64
    /// Upper bound of the number of markers on the lease.
    var count = 0
    /// No markers are attached from this moment on, on the process's own clock.
    var closedAt: Int64?
    /// When the markers were last counted in the store.
    var countedAt: Int64 = .min
    var isOpen: Bool { closedAt == nil }
  }

  package enum Place: Hashable, Sendable {
    case under(LeaseID, deadline: Int64, freshMilliseconds: Int64)
    /// Grant a lease of at least this many seconds for this deadline, `add` it, and ask again.
    case nowhere(deadline: Int64, seconds: Int64)
  }

  private var pages: [LeaseID: Page] = [:]
  private var open: [Int64: LeaseID] = [:]
  private var emptied: [LeaseID] = []

  package init() {}

  package var leaseCount: Int { pages.count }
  package var markerCount: Int { pages.values.reduce(0) { $0 + $1.count } }

  /// Reserves a place for one marker. `clock` is the upper bound of the store clock, `now` the process's own clock.
  package mutating func place(_ terms: EntryLease, clock: Int64, now: Int64) -> Place {
    place(
      SharedLease.deadline(of: terms, at: clock),
      freshMilliseconds: SharedLease.freshMilliseconds(of: terms, at: clock),
      clock: clock, now: now)
  }

  /// Reserves a place for a marker whose deadline is already fixed, with others of the same deadline.
  package mutating func place(
    _ deadline: Int64, freshMilliseconds: Int64 = 0, clock: Int64, now: Int64
  ) -> Place {
    let need = max(0, deadline - clock)
    if let lease = open[deadline], let page = pages[lease] {
      if page.count < SharedLease.maxMarkers, page.endsAt - now >= need {
        pages[lease]?.count += 1
        return .under(lease, deadline: deadline, freshMilliseconds: freshMilliseconds)
      }
      close(lease, at: now)
    }
    // Rounded up to whole seconds, plus one second for the time until the lease is used.
    return .nowhere(deadline: deadline, seconds: (need + 999) / 1_000 + 1)
  }

  /// `issuedAt` is the process's own time before the lease was requested.
  package mutating func add(_ lease: LeaseID, deadline: Int64, seconds: Int64, issuedAt: Int64) {
    if let older = open[deadline] { close(older, at: issuedAt) }
    pages[lease] = Page(deadline: deadline, endsAt: issuedAt + seconds * 1_000)
    open[deadline] = lease
  }

  private mutating func close(_ lease: LeaseID, at now: Int64) {
    guard let page = pages[lease], page.isOpen else { return }
    pages[lease]?.closedAt = now
    if open[page.deadline] == lease { open[page.deadline] = nil }
    if page.count == 0 { emptied.append(lease) }
  }

  /// A marker that was counted on this lease is certainly not on it, or no longer.
  package mutating func left(_ lease: LeaseID) {
    guard let page = pages[lease], page.count > 0 else { return }
    pages[lease]?.count -= 1
    if page.count == 1, !page.isOpen { emptied.append(lease) }
  }

  /// The lease no longer exists in the store.
  package mutating func lost(_ lease: LeaseID) {
    guard let page = pages.removeValue(forKey: lease) else { return }
    if open[page.deadline] == lease { open[page.deadline] = nil }
  }

  /// Takes the leases without markers that will not get any. The caller revokes them; they are forgotten here.
  package mutating func takeEmptied() -> [LeaseID] {
    defer { emptied = [] }
    for lease in emptied { pages[lease] = nil }
    return emptied
  }

  /// Forgets expired leases, and closes those whose deadline has passed.
  package mutating func retire(clock: Int64, now: Int64) {
    for (lease, page) in pages {
      if page.endsAt <= now {
        lost(lease)
      } else if page.isOpen, page.deadline <= clock {
        close(lease, at: now)
      }
    }
  }

  /// Leases that have been closed for so long that no request with an unknown result can still attach a marker, so
  /// their markers can be counted in the store. Returns at most `limit`, the longest uncounted first.
  package func uncounted(at now: Int64, limit: Int) -> [LeaseID] {
    let settled = pages.filter { page in
      guard let closedAt = page.value.closedAt else { return false }
      return now - closedAt >= Self.settlingMilliseconds
        && (page.value.countedAt == .min || now - page.value.countedAt >= Self.recountMilliseconds)
    }
    return Array(
      settled.sorted { ($0.value.countedAt, $0.key) < ($1.value.countedAt, $1.key) }.map(\.key).prefix(limit))
  }

  /// Longer than any request of this process can be in progress.
  private static let settlingMilliseconds: Int64 = 120_000
  private static let recountMilliseconds: Int64 = 3_600_000
  /// Leases with at most this many markers are worth merging.
  private static let sparseMarkers = 400

  /// Sets the number of markers that the store has on a closed lease.
  package mutating func count(_ lease: LeaseID, markers: Int, at now: Int64) {
    guard let page = pages[lease], !page.isOpen else { return }
    pages[lease]?.count = markers
    pages[lease]?.countedAt = now
    if markers == 0, page.count > 0 { emptied.append(lease) }
  }

  /// Groups of counted leases with the same deadline that could be merged into fewer leases. The largest groups come
  /// first.
  package func scattered() -> [[LeaseID]] {
    let sparse = pages.filter { !$0.value.isOpen && $0.value.countedAt != .min && $0.value.count <= Self.sparseMarkers }
    return Dictionary(grouping: sparse, by: \.value.deadline).values
      .filter { group in
        let markers = group.reduce(0) { $0 + $1.value.count }
        return markers <= SharedLease.maxMarkers * (group.count - 1)
      }
      .sorted { $0.count > $1.count }
      .map { $0.map(\.key).sorted() }
  }

  package func deadline(of lease: LeaseID) -> Int64? { pages[lease]?.deadline }
}

/// The shared leases of all sidecars, as the elected evictor sees them. Finds those that should have ended by now.
package struct SharedLeaseBoard: Sendable {
  private var deadlines: [LeaseID: Int64] = [:]
  /// Leases that have ended lately. The watch on markers may report their end later than the one on shared leases.
  private var ended: [LeaseID: Int64] = [:]
  private var endedBefore: [LeaseID: Int64] = [:]
  private static let maxEnded = 4_096

  package init() {}

  package var count: Int { deadlines.count }

  package mutating func learn(_ lease: LeaseID, deadline: Int64) { deadlines[lease] = deadline }

  /// Returns true if the lease was known.
  @discardableResult
  package mutating func forget(_ lease: LeaseID) -> Bool {
    guard let deadline = deadlines.removeValue(forKey: lease) else { return false }
    if ended.count == Self.maxEnded { (endedBefore, ended) = (ended, [:]) }
    ended[lease] = deadline
    return true
  }

  /// The deadline of a lease that exists or has ended lately.
  package func deadline(of lease: LeaseID) -> Int64? { deadlines[lease] ?? ended[lease] ?? endedBefore[lease] }

  package func knows(_ lease: LeaseID) -> Bool { deadlines[lease] != nil }

  /// Leases that still exist although the store clock has reached their deadline, the oldest first.
  package func due(reached: Int64) -> [LeaseID] {
    deadlines.filter { $0.value <= reached }.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map(\.key)
  }
}
