import Primitives
import SpaceRule

extension EntryPlanner {
  /// Two reports of one use differ by the time that they were under way.
  private static let sameUseMilliseconds: Int64 = 500

  /// A time in the future would hide all uses until then, so the store's clock dates such a use.
  private func wallMilliseconds(of use: LastUse) -> Int64 {
    guard FutureTime.isAhead(use.at.wallMilliseconds, of: now.wallMilliseconds) else { return use.at.wallMilliseconds }
    return now.wallMilliseconds - (now.storeMilliseconds - use.at.storeMilliseconds)
  }

  /// Handles a use that is reported with its own time. Reports may come twice and in any order: only one that is later than
  /// the last use has an effect. The record must be dated.
  func planLateUse(
    _ use: EntryRegistration, _ stored: StoredEntry, _ record: EntryRecord, newLease: LeaseID
  ) -> EntryPlan {
    let idle = max(1, use.idleMilliseconds ?? 0)
    let covered = record.lastUse.map { wallMilliseconds(of: $0) + $0.windowMilliseconds + Self.sameUseMilliseconds }
    let isNews =
      now.wallMilliseconds - idle > covered ?? .min
      && idle < policy.terms(for: stored.entry.key, record).grantedMilliseconds
    var after = record
    after.sizeBytes = use.sizeBytes ?? record.sizeBytes
    if use.lateUse == .write {
      after.registeredAtMilliseconds = record.registeredAt(afterUploadAt: now.wallMilliseconds - idle)
    }
    guard case .evicting(let sequence, let reason) = record.state else {
      guard isNews else { return planSize(use, stored, record) }
      return marking(
        stored, becomes: after, lease: newLease, adopting: use, writesRecord: after != record,
        isUnread: mustRead(stored.entry, after, use, isWritten: use.lateUse == .write), outcome: .renewed)
    }
    // A deletion on request covers the uses before it.
    guard isNews, reason == .expired || reason == .size, record.canBeRevived else { return .answer(.evicting) }
    var candidate = revival(
      of: stored, record, sequence: sequence, with: EntryRegistration(sizeBytes: use.sizeBytes), lease: newLease,
      registeredAtMilliseconds: after.registeredAtMilliseconds, isWritten: use.lateUse == .write)
    var terms = candidate.terms
    terms.idleMilliseconds = idle
    candidate.after = used(candidate.after, terms, idle: idle)
    candidate.restMarker = EntryMarker(
      generation: candidate.after.generation, grantedMilliseconds: terms.grantedMilliseconds, idleMilliseconds: idle)
    return .revive(candidate)
  }
}
