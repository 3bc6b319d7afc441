import Keyspace
import Primitives

extension EntryPlanner {
  /// Handles a report about a known entry that is not a new use: only its size may change.
  func planSize(_ registration: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord) -> EntryPlan {
    let after: EntryRecord = sized(record, by: registration)
    return after == record ? .answer(.known) : planWriting(after, by: registration, stored, record)
  }

  func sized(_ record: EntryRecord, by registration: EntryRegistration) -> EntryRecord {
    var after = record
    if let size = registration.sizeBytes, takesSize(of: registration, record) { after.sizeBytes = size }
    return after
  }

  /// Writes the record of a live entry, whose lease stays.
  func rewriting(_ stored: StoredEntry, as after: EntryRecord) -> EntryChange {
    EntryChange(
      entry: stored.entry, before: stored.record, after: after,
      comparisons: [.isAt(layout.record(stored.entry), revision: stored.recordRevision)],
      operations: [stored.writing(after, layout)])
  }

  func planWriting(
    _ after: EntryRecord, by registration: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord
  ) -> EntryPlan {
    var terms = policy.terms(for: stored.entry.key, record)
    // An import is not a use, so the lease is not remembered. A value above 0 marks it as adopted.
    terms.idleMilliseconds = max(1, registration.idleMilliseconds ?? 1)
    return .change(rewriting(stored, as: after), .known, lease: stored.lease, terms: terms)
  }

  /// A listing knows a blob as it was `idle` ago, so a report since then is newer. It gives 0 for a size that it does not know.
  private func takesSize(of registration: EntryRegistration, _ record: EntryRecord) -> Bool {
    if record.sizeBytes == 0 || registration.correctsSize { return true }
    let reported = record.lastUse?.at.wallMilliseconds ?? record.registeredAtMilliseconds
    let listed = now.wallMilliseconds - (registration.idleMilliseconds ?? 0)
    return registration.sizeBytes != 0 && reported <= listed
  }
}
