extension EntryRecord {
  /// Whether a hit or a veto cancels this eviction. After a cascade, entries that it refers to are gone. After an
  /// acknowledgement, its blob is deleted.
  package var canBeRevived: Bool {
    guard case .evicting(_, let reason) = state else { return false }
    return reason != .cascade && !acknowledged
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
