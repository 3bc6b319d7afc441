import Keyspace
import Primitives

/// Leases that do not begin with a use. The records must be dated (`Aging.date`), and keep their last use.
extension EntryPlanner {
  /// A pinned entry whose lease has ended gets a whole new one.
  package func planPinned(_ stored: StoredEntry, _ record: EntryRecord, newLease: LeaseID) -> EntryChange {
    let terms = policy.terms(for: stored.entry.key, record)
    return leasing(stored, record, on: EntryLease(id: newLease, terms: terms))
  }

  /// Gives an entry the time that `Aging` says it has left.
  package func planRest(
    _ stored: StoredEntry, _ record: EntryRecord, _ life: Aging.Life, newLease: LeaseID
  ) -> EntryChange {
    var after = record
    after.ttlMilliseconds = life.ttlMilliseconds
    let terms = policy.terms(for: stored.entry.key, record)
    return leasing(stored, after, on: EntryLease(id: newLease, rest: max(1, life.remainingMilliseconds), terms))
  }

  /// Keeps an entry whose lease has ended for this time, because another entry refers to it.
  package func planHold(
    _ stored: StoredEntry, _ record: EntryRecord, forMilliseconds time: Int64, newLease: LeaseID
  ) -> EntryChange {
    // On stores with shared leases, entries held for nearly the same time share one.
    let grid = policy.terms(for: stored.entry.key, record).windowMilliseconds / 2
    return leasing(
      stored, record, on: EntryLease(id: newLease, ttlMilliseconds: time, gridMilliseconds: grid), isHold: true)
  }

  /// Cancels an eviction for age or size that no subscriber has carried out, and gives the entry the time that it has left.
  /// Nil for any other entry.
  package func planTakeBack(_ stored: StoredEntry, _ life: Aging.Life, newLease: LeaseID) -> RevivalCandidate? {
    guard let record = stored.record, case .evicting(let sequence, let reason) = record.state else { return nil }
    guard reason == .expired || reason == .size, record.canBeRevived else { return nil }
    var after = record.revived
    after.ttlMilliseconds = life.ttlMilliseconds
    return RevivalCandidate(
      entry: stored.entry, before: record, recordRevision: stored.recordRevision, evictionSequence: sequence,
      after: after, terms: policy.terms(for: stored.entry.key, after), lease: newLease,
      restMarker: marker(of: after, granted: max(1, life.remainingMilliseconds)), form: stored.form,
      preparation: referring(stored.entry, to: after.refs))
  }

  /// Vetoes a request to evict that a hit may have cancelled, and whose cancel would still order the deletion. Nil for an entry
  /// that has never been revived.
  package func planVeto(ofCancelled stored: StoredEntry) -> EntryChange? {
    guard let record = stored.record, record.state == .live, record.generation > 1 else { return nil }
    var after = record
    after.registeredAtMilliseconds = record.registeredAtAfterVeto
    return EntryChange(
      entry: stored.entry, before: record, after: after,
      comparisons: [.isAt(layout.record(stored.entry), revision: stored.recordRevision)],
      operations: [stored.writing(after, layout)])
  }

  private func leasing(
    _ stored: StoredEntry, _ record: EntryRecord, on lease: EntryLease, isHold: Bool = false
  ) -> EntryChange {
    var marker = marker(of: record, granted: lease.ttlMilliseconds)
    marker.isHold = isHold
    return EntryChange(
      entry: stored.entry, before: stored.record, after: record, comparisons: stored.isUnchanged(layout),
      grants: [lease],
      operations: stored.placing(record, marker, on: lease.id, writesRecord: true, layout),
      revokes: stored.leftLeases)
  }

  private func marker(of record: EntryRecord, granted: Int64) -> EntryMarker {
    let idle = record.lastUse.map { now.storeMilliseconds - $0.at.storeMilliseconds } ?? 0
    return EntryMarker(generation: record.generation, grantedMilliseconds: granted, idleMilliseconds: max(1, idle))
  }
}
