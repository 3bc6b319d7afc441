import DeliveryCore
import Primitives
import SidecarCore

/// Trims the journal up to the slowest subscriber. It also removes evictions that all their subscribers have
/// acknowledged but that are still recorded. This happens if two sidecars take the last acknowledgements at the same moment,
/// and after a subscriber was forgotten or a name was removed from a policy.
///
/// Trimming stops at an eviction that is due and still waits for a subscriber, for example because a `from now`
/// subscriber has skipped it. The next subscriber that starts with the oldest event must find it. It also stops at a
/// cancelled eviction until the cancel is acknowledged, because `ack … gone` and `DeletionOrder` need the eviction.
struct JournalSweeper {
  private static let pageItems = 500

  private let committer: AcknowledgementCommitter
  /// All items below this position are settled.
  private var position: UInt64 = 0
  /// By cache, the items from `position` on that were answered and have been looked at.
  private var examined: [String: SequenceSet] = [:]
  /// All subscribers have acknowledged the cancels of the evictions up to this number.
  private var cancelsAnsweredThrough: UInt64 = 0
  /// The floor and the head at an earlier sweep. An eviction up to that floor has no cancel beyond that head.
  private var earlier: (floor: UInt64, head: UInt64)?

  init(_ committer: AcknowledgementCommitter) { self.committer = committer }

  private var journal: JournalWriter { committer.journal }

  mutating func sweep() async throws(SidecarStoreError) {
    try await trim()
    try await settleAhead()
  }

  private mutating func trim() async throws(SidecarStoreError) {
    let directory = committer.roster.directory
    let isForNobody = directory.records.isEmpty && directory.policyNames.values.allSatisfy(\.isEmpty)
    guard let floor = directory.minimumFloor ?? (isForNobody ? journal.head : nil) else { return }
    position = max(position, journal.first)
    let removed = committer.removed
    while position <= floor {
      // Nearly always, this process has removed them itself.
      if let range = removed.range(containing: position) {
        position = min(range.upperBound, floor) + 1
        continue
      }
      let wanted = Int(min(floor - position + 1, UInt64(Self.pageItems)))
      let page = try await journal.items(from: position, limit: wanted)
      guard let last = page.last?.sequence else { break }
      // No entry records these notices, so they are kept for the first subscriber.
      let notice = isForNobody ? page.first { $0.item.isForWhoComesFirst }?.sequence : nil
      let evictions = page.lazy.filter { !removed.contains($0.sequence) }.compactMap { sequence, item in
        item.eviction(sequence: sequence)
      }
      let owed = try await settle(Array(evictions))
      let cancelled = try await firstWithOpenCancel(Array(evictions), floor: floor)
      if let kept = [notice, owed, cancelled].compactMap(\.self).min() {
        position = kept
        break
      }
      position = last + 1
    }
    if position > journal.first { try await journal.trim(below: position) }
  }

  private mutating func noteAnsweredCancels(floor: UInt64) async throws(SidecarStoreError) {
    try await journal.catchUp()
    let head = journal.head
    if floor >= head { cancelsAnsweredThrough = floor }
    guard floor >= earlier?.head ?? 0 else { return }
    cancelsAnsweredThrough = max(cancelsAnsweredThrough, earlier?.floor ?? 0)
    earlier = (floor, head)
  }

  /// The first of these evictions whose cancel a subscriber may still have to answer.
  private mutating func firstWithOpenCancel(
    _ evictions: [CursorAdvance.Eviction], floor: UInt64
  ) async throws(SidecarStoreError) -> UInt64? {
    guard let last = evictions.last, last.sequence > cancelsAnsweredThrough else { return nil }
    try await noteAnsweredCancels(floor: floor)
    let recent = evictions.filter { $0.sequence > cancelsAnsweredThrough }
    if recent.isEmpty { return nil }
    let entries = try await committer.context.store.entriesWithoutMarkers(recent.map(\.entry))
    return zip(recent, entries).first { $1.record?.generation ?? 0 > $0.generation }?.0.sequence
  }

  /// Removes acknowledged evictions in the rest of the journal. Otherwise they would stay for as long as a listener, a
  /// subscriber of another cache or a parked event holds up the trimming.
  private mutating func settleAhead() async throws(SidecarStoreError) {
    let first = max(position, journal.first)
    let head = journal.head
    guard first <= head else { return }
    let directory = committer.roster.directory
    let answered = Dictionary(
      uniqueKeysWithValues: committer.context.caches.keys.map { ($0, directory.answered(in: first...head, cache: $0)) })
    let news = SequenceSet(answered.flatMap { $0.value.subtracting(examined[$0.key] ?? SequenceSet()).ranges })
    var open = SequenceSet()
    for range in news.subtracting(committer.removed).ranges {
      for start in stride(from: range.lowerBound, through: range.upperBound, by: Self.pageItems) {
        let page = start...min(range.upperBound, start + UInt64(Self.pageItems) - 1)
        let items = try await journal.items(from: start, limit: page.count).filter { page.contains($0.sequence) }
        let evictions = items.compactMap { sequence, item in item.eviction(sequence: sequence) }
        let ended = evictions.filter(directory.isSettled)
        if try await settle(ended) != nil { open.insert(page) }
      }
    }
    examined = answered.mapValues { $0.subtracting(open) }
  }

  /// Removes the evictions that are acknowledged. Returns the first sequence number that must stay.
  private func settle(_ evictions: [CursorAdvance.Eviction]) async throws(SidecarStoreError) -> UInt64? {
    guard !evictions.isEmpty else { return nil }
    let revisions = try await journal.revisionsOfDue(evictions.map { ($0.sequence, $0.entry) })
    let due = zip(evictions, revisions).compactMap { eviction, revision -> CursorAdvance.Eviction? in
      guard let revision else { return nil }
      var eviction = eviction
      eviction.recordRevision = revision
      return eviction
    }
    let directory = committer.roster.directory
    let (settled, owed) = directory.sweep(due)
    guard !settled.isEmpty else { return owed }
    _ = try await committer.settle(settled, rosterRevision: directory.rosterRevision, cursors: [])
    // An eviction must stay if a subscriber for it has been added in the meantime.
    let left = try await journal.areDue(settled.map { ($0.sequence, $0.entry) })
    return zip(settled, left).first { $1 }?.0.sequence ?? owed
  }
}

extension JournalItem {
  /// Whether the item is kept while there is no subscriber at all.
  fileprivate var isForWhoComesFirst: Bool {
    switch self {
    case .notice(.service, _), .evict, .cancel: false
    case .notice: true
    }
  }
}
