import Keyspace
import Primitives
import SidecarCore

/// Finds what still refers to entries whose blobs are deleted. Users of an entry rely on everything that it refers to,
/// so an acknowledgement may be recorded only when nothing that refers to its entry, directly or through others, is live
/// or can be revived by a hit.
///
/// It reads nothing itself: `need` says what has to be read next, and `take` accepts it. `verdict` then says which
/// acknowledgements may be recorded, and what has to happen before the others. The shell does that, and walks again.
package struct AcknowledgementWalk: Sendable {
  package enum Need: Hashable, Sendable {
    /// The keys under `StoreLayout.referrers(of:)` for each entry, and the revision at which they were read.
    case referrers(of: [EntryName])
    case entries([EntryName])
  }

  package struct Verdict: Hashable, Sendable {
    /// Entries whose acknowledgements may be recorded as long as no reference to them is newer than this revision.
    package var free: [EntryName: Int64] = [:]
    /// Entries that a live one needs, and whose evictions can still be cancelled.
    package var needed: [EntryName] = []
    /// Live entries that have lost something that they refer to. They have to be evicted.
    package var broken: [EntryName] = []
    /// The same for entries that are being evicted: these changes make sure that no hit revives them.
    package var endings: [EntryChange] = []
  }

  /// Each deletes the key of a reference that its referrer no longer has. Nothing would find it once the entry has gone.
  package private(set) var staleReferences: [EntryChange] = []
  private let layout: StoreLayout
  /// The changes that record the acknowledgements.
  private let changes: [EntryChange]
  private var unexplored: [EntryName] = []
  private var explored: Set<EntryName> = []
  /// Entries to be read, each with those whose lists name it.
  private var unread: [EntryName: [EntryName]] = [:]
  private var known: [EntryName: StoredEntry] = [:]
  private var readAt: [EntryName: Int64] = [:]
  private var references: [EntryName: [EntryName]] = [:]
  private var referrers: [EntryName: [EntryName]] = [:]

  package init(_ changes: [EntryChange], layout: StoreLayout) {
    self.layout = layout
    self.changes = changes
    for change in changes { explore(change.entry) }
  }

  private mutating func explore(_ entry: EntryName) {
    if explored.insert(entry).inserted { unexplored.append(entry) }
  }

  package var need: Need? {
    if !unexplored.isEmpty { return .referrers(of: unexplored) }
    return unread.isEmpty ? nil : .entries(unread.keys.sorted { $0.path < $1.path })
  }

  /// `lists` are in the order of the need.
  package mutating func take(referrers lists: [(keys: [Bytes], revision: Int64)]) {
    let entries = unexplored
    unexplored = []
    for (entry, list) in zip(entries, lists) {
      readAt[entry] = list.revision
      let count = layout.referrers(of: entry).count
      for key in list.keys {
        // A referrer is read after each list that names it: its record may be older than the reference.
        unread[EntryName(cache: entry.cache, key: Bytes(key.array[count...])), default: []].append(entry)
      }
    }
  }

  package mutating func take(entries: [StoredEntry]) {
    for stored in entries {
      guard let named = unread.removeValue(forKey: stored.entry) else { continue }
      known[stored.entry] = stored
      let refs = Set(stored.record?.refs ?? [])
      for entry in named where !refs.contains(entry.key) && !stored.isUnreadable {
        staleReferences.append(
          EntryChange(
            entry: stored.entry, before: nil, after: nil,
            comparisons: [.isAt(layout.record(stored.entry), revision: stored.recordRevision)],
            operations: [.delete(DeleteRequest(.single(layout.referrer(stored.entry.key, of: entry))))]))
      }
      for entry in named where refs.contains(entry.key) {
        references[stored.entry, default: []].append(entry)
        referrers[entry, default: []].append(stored.entry)
        explore(stored.entry)
      }
    }
  }

  /// Call this when `need` is nil.
  package func verdict() -> Verdict {
    var verdict = Verdict()
    let living = known.values.filter { $0.record?.state == .live }.map(\.entry)
    let revivable = known.values.filter { $0.record?.canBeRevived ?? false }.map(\.entry)
    let disputed = Self.reached(from: living + revivable, along: references)
    for change in changes where !disputed.contains(change.entry) { verdict.free[change.entry] = readAt[change.entry] }
    let open = changes.map(\.entry).filter { disputed.contains($0) }
    let revivedByReferrers = Set(changes.filter { $0.before?.canBeRevivedByReferrer ?? false }.map(\.entry))
    let broken = Self.reached(from: open.filter { !revivedByReferrers.contains($0) }, along: referrers)
    // An entry that has to go anyway needs nothing any more.
    let needed = Self.reached(from: living.filter { !broken.contains($0) }, along: references)
      .intersection(revivedByReferrers)
    verdict.needed = open.filter { needed.contains($0) }
    let dependants = Self.reached(from: open.filter { !needed.contains($0) }, along: referrers)
    // What is free goes by its own acknowledgement.
    for entry in dependants.sorted(by: { $0.path < $1.path }) where verdict.free[entry] == nil {
      guard let stored = known[entry], let record = stored.record else { continue }
      if record.state == .live { verdict.broken.append(entry) }
      if record.canBeRevived { verdict.endings.append(ending(of: stored, record)) }
    }
    return verdict
  }

  private func ending(of stored: StoredEntry, _ record: EntryRecord) -> EntryChange {
    var after = record
    after.acknowledged = true
    let key = layout.record(stored.entry)
    return EntryChange(
      entry: stored.entry, before: record, after: after, comparisons: [.isAt(key, revision: stored.recordRevision)],
      operations: [.put(PutRequest(key, after.encoded()))])
  }

  private static func reached(from starts: [EntryName], along edges: [EntryName: [EntryName]]) -> Set<EntryName> {
    var reached: Set<EntryName> = []
    var open = starts
    while let entry = open.popLast() {
      for next in edges[entry] ?? [] where reached.insert(next).inserted { open.append(next) }
    }
    return reached
  }
}
