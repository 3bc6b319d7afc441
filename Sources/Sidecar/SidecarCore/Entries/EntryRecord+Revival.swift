extension EntryRecord {
  /// Each new pin that covers an entry is a veto, even if an earlier one has ended the request.
  private static let maxVetoes: Int64 = 8

  /// Whether a hit or a veto cancels this eviction. After a cascade, entries that it refers to are gone. After an
  /// acknowledgement, its blob is deleted.
  package var canBeRevived: Bool {
    guard case .evicting(_, let reason) = state else { return false }
    return reason != .cascade && !acknowledged
  }

  /// Whether an upload has replaced the blob since an eviction that has this time of registration.
  package func isNewerUpload(thanRegisteredAt milliseconds: Int64) -> Bool {
    !(0...Self.maxVetoes).contains(milliseconds &- registeredAtMilliseconds)
  }

  /// The time of registration after `keep` or a pin has vetoed an eviction on request. It goes back by a millisecond, which
  /// tells a veto from a hit and from an upload.
  var registeredAtAfterVeto: Int64 { registeredAtMilliseconds - 1 }

  /// The time of registration after an upload. It changes only if an eviction of this entry may still be answered, and
  /// then even within one millisecond.
  func registeredAt(afterUploadAt milliseconds: Int64) -> Int64 {
    let wasNeverEvicted = state == .live && generation == 1
    if wasNeverEvicted { return registeredAtMilliseconds }
    return milliseconds == registeredAtMilliseconds ? milliseconds + 1 : milliseconds
  }

  /// Whether the last use in this record is the upload that has set its time of registration. A record without a last
  /// use may have been used until `nowMilliseconds`.
  func isLastUseRegistration(nowMilliseconds: Int64) -> Bool {
    (0...1).contains(registeredAtMilliseconds &- (lastUse?.at.wallMilliseconds ?? nowMilliseconds))
  }

  /// The record of the next generation, after a cancelled eviction.
  var revived: EntryRecord {
    var after = self
    after.state = .live
    after.evictedAtMilliseconds = 0
    after.generation += 1
    after.acknowledged = false
    return after
  }

  /// Whether a hit on an entry that refers to this one cancels this eviction, too. Such a hit does not prove that a blob
  /// is back that was deleted on request.
  package var canBeRevivedByReferrer: Bool {
    if case .evicting(_, .deleted) = state { return false }
    return canBeRevived
  }
}
