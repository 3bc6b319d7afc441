import Keyspace
import Primitives

extension EntryPlanner {
  /// Handles the import of an entry that is already known: only its size may change, and the lease stays unchanged.
  func planSize(_ registration: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord) -> EntryPlan {
    guard record.sizeBytes == 0 || registration.correctsSize, let size = registration.sizeBytes,
      size != record.sizeBytes
    else { return .answer(.known) }
    var after = record
    after.sizeBytes = size
    let change = EntryChange(
      entry: stored.entry, before: record, after: after,
      comparisons: [.isAt(layout.record(stored.entry), revision: stored.recordRevision)],
      operations: [stored.writing(after, layout)])
    var terms = policy.terms(for: stored.entry.key, record)
    // An import is not a use, so the lease is not remembered. A value above 0 marks it as adopted.
    terms.idleMilliseconds = max(1, registration.idleMilliseconds ?? 1)
    return .change(change, .known, lease: stored.lease, terms: terms)
  }
}
