import Keyspace
import Primitives

extension EntryPlanner {
  /// Cancels an eviction for age or space that was pending in a backup. Nil for any other entry.
  ///
  /// The blob may be unchanged, deleted, or uploaded again. So the entry gets a full lease, but must not push out others: it
  /// keeps its place in the order of use, and counts towards no size limit until a report or a listing gives its size.
  package func planRestored(_ stored: StoredEntry, newLease: LeaseID) -> RevivalCandidate? {
    guard let record = stored.record, case .evicting(let sequence, let reason) = record.state, reason != .deleted else {
      return nil
    }
    var candidate = revival(
      of: stored, record, sequence: sequence, with: EntryRegistration(sizeBytes: policy.ownSize == nil ? nil : 0),
      lease: newLease, registeredAtMilliseconds: record.registeredAt(afterUploadAt: now.wallMilliseconds),
      isWritten: true)
    candidate.after.lastUse?.at.wallMilliseconds =
      record.lastUse?.at.wallMilliseconds ?? record.registeredAtMilliseconds
    // An idle time above 0 says that the lease did not begin with a use.
    candidate.restMarker = EntryMarker(
      generation: candidate.after.generation, grantedMilliseconds: candidate.terms.grantedMilliseconds,
      idleMilliseconds: 1)
    return candidate
  }
}
