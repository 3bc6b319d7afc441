import Keyspace
import Primitives

extension EntryPlanner {
  /// Cancels an eviction for age or space that was pending in a backup. Nil for any other entry.
  ///
  /// The blob may be unchanged, deleted, or uploaded again. So the entry gets a full lease, but must not push out others: it
  /// keeps its place in the order of use.
  package func planRestored(_ stored: StoredEntry, newLease: LeaseID) -> RevivalCandidate? {
    guard let record = stored.record, case .evicting(let sequence, let reason) = record.state, reason != .deleted else {
      return nil
    }
    var candidate = revival(
      of: stored, record, sequence: sequence, with: EntryRegistration(),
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

  /// Whether the entry's blob may be in a list whose `written` has to count. Its record must then be dated.
  package func mayRankAnew(_ record: EntryRecord) -> Bool { firstList != nil || record.isMissing }

  /// Handles the adoption of an entry that is already known.
  func planListed(
    _ registration: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord, newLease: LeaseID
  ) -> EntryPlan {
    var after: EntryRecord = sized(record, by: registration)
    after.acknowledged = false
    let used: Int64 = record.lastUse?.at.wallMilliseconds ?? record.registeredAtMilliseconds
    if mayRankAnew(record), let written = registration.writtenMilliseconds, written > used {
      // The restore has lost the report of this upload, so the blob is adopted like an unknown one.
      return marking(
        stored, becomes: after, lease: newLease, adopting: registration, writesRecord: true, outcome: .known)
    }
    let looksUnlisted: Bool = firstList.map { stored.recordRevision <= $0.revision } ?? false
    if after == record, !looksUnlisted { return .answer(.known) }
    return planWriting(after, by: registration, stored, record)
  }

  /// Makes an entry stop counting if `list`, which is complete, has lacked it. Its lease stays: another replica may have the blob.
  /// - Parameter dated: the same entry, with its last use.
  package func planMissing(_ stored: StoredEntry, dated: StoredEntry, from list: RestoreMark.Listing) -> EntryChange? {
    guard let record = stored.record, record.state == .live, record.sizeBytes > 0 else { return nil }
    let isListed: Bool = stored.recordRevision > list.revision
    // An upload during the list may only have renewed the lease.
    let isUsed: Bool = dated.record?.lastUse?.at.storeMilliseconds ?? .min > list.beganMilliseconds
    if isListed || isUsed { return nil }
    var after: EntryRecord = record
    after.sizeBytes = 0
    after.acknowledged = true
    return rewriting(stored, as: after)
  }
}
