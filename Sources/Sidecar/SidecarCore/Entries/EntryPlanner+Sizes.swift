import Keyspace
import Primitives

extension EntryPlanner {
  /// Handles the import of an entry that is already known: only its size and its rank may change, and the lease stays.
  func planSize(_ registration: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord) -> EntryPlan {
    var after = record
    if let size = registration.sizeBytes, takesSize(of: registration, record) { after.sizeBytes = size }
    // The report of an upload between the last use and the registration was lost, as in a restore.
    if let written = registration.writtenMilliseconds, let used = record.lastUse?.at.wallMilliseconds,
      used < written, written <= record.registeredAtMilliseconds
    {
      after.lastUse?.at.wallMilliseconds = written
    }
    if after == record { return .answer(.known) }
    let change = EntryChange(
      entry: stored.entry, before: record, after: after,
      comparisons: [.isAt(layout.record(stored.entry), revision: stored.recordRevision)],
      operations: [stored.writing(after, layout)])
    var terms = policy.terms(for: stored.entry.key, record)
    // An import is not a use, so the lease is not remembered. A value above 0 marks it as adopted.
    terms.idleMilliseconds = max(1, registration.idleMilliseconds ?? 1)
    return .change(change, .known, lease: stored.lease, terms: terms)
  }

  /// A listing knows a blob as it was `idle` ago, so a report since then is newer. It gives 0 for a size that it does not know.
  private func takesSize(of registration: EntryRegistration, _ record: EntryRecord) -> Bool {
    if record.sizeBytes == 0 || registration.correctsSize { return true }
    let reported = record.lastUse?.at.wallMilliseconds ?? record.registeredAtMilliseconds
    let listed = now.wallMilliseconds - (registration.idleMilliseconds ?? 0)
    return registration.sizeBytes != 0 && reported <= listed
  }
}
