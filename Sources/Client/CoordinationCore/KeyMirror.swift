/// A copy of the keys under a prefix, kept up to date by snapshots and events. Both may arrive late: events that the
/// copy already includes are ignored, and old data never replaces newer data.
package struct KeyMirror<Record: Hashable & Sendable>: Sendable {
  package struct Entry: Hashable, Sendable {
    package var record: Record
    package var createRevision: Int64
    package var modRevision: Int64

    package init(_ record: Record, createRevision: Int64, modRevision: Int64) {
      self.record = record
      self.createRevision = createRevision
      self.modRevision = modRevision
    }
  }

  package enum Taken: Hashable, Sendable {
    /// The copy now equals the snapshot. `hasChanged`: it was different before.
    case taken(hasChanged: Bool)
    /// The copy has newer events than the snapshot, which is discarded. Another one has to be read.
    case outrun
  }

  package private(set) var entries: [[UInt8]: Entry] = [:]
  /// The copy includes all changes up to this revision.
  package private(set) var revision: Int64 = 0
  /// Counts the store's histories. A new one begins when the store is restored to an older state. Revisions and events
  /// of different histories cannot be compared.
  package private(set) var history = 0

  package init() {}

  /// - Parameters:
  ///   - revision: the revision of the snapshot.
  ///   - askedAt: the copy's revision when the snapshot was requested. A linearizable read includes everything that was
  ///     reported before it. An older snapshot therefore means that the store was restored to an older state, which the
  ///     copy adopts.
  package mutating func replace(
    with snapshot: [[UInt8]: Entry], revision: Int64, askedAt: Int64
  ) -> Taken {
    if revision >= askedAt, revision < self.revision { return .outrun }
    if revision < askedAt { history += 1 }
    let hasChanged = entries != snapshot
    entries = snapshot
    self.revision = revision
    return .taken(hasChanged: hasChanged)
  }

  /// - Returns: whether the copy has changed.
  package mutating func put(_ key: [UInt8], _ entry: Entry) -> Bool {
    guard entry.modRevision > revision else { return false }
    entries[key] = entry
    return true
  }

  /// - Returns: whether the copy has changed.
  package mutating func delete(_ key: [UInt8], at modRevision: Int64) -> Bool {
    guard modRevision > revision else { return false }
    return entries.removeValue(forKey: key) != nil
  }

  /// All events up to `revision` have been applied. Call this after the last event of a revision.
  package mutating func advance(to revision: Int64) { self.revision = max(self.revision, revision) }

  /// The oldest key: that of the leader, or of the holder of a lock.
  package var first: (key: [UInt8], entry: Entry)? {
    entries.min { ($0.value.createRevision, $0.key.count) < ($1.value.createRevision, $1.key.count) }
      .map { ($0.key, $0.value) }
  }
}
