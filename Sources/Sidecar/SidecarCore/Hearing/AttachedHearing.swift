/// The record of hearing that a member keeps for an attached sidecar and one cache. The member renews it while the sidecar
/// answers, so a record that gets old is a gap, whichever of the two has failed.
package enum AttachedHearing {
  /// What to write.
  package struct Change: Hashable, Sendable {
    package var record: HearingRecord
    /// A gap that has ended.
    package var gap: HearingHistory.Span?
    /// Whether it concerns evictions that have been decided already.
    package var isNews: Bool
  }

  /// A beat of the sidecar may be late by this much.
  static let slackMilliseconds: Int64 = 1_000
  private static let namePrefix = "attached:"

  /// The name of the sidecar's records.
  package static func hearer(_ sidecar: String) -> String { namePrefix + sidecar }

  package static func isAttached(_ hearer: String) -> Bool { hearer.utf8.starts(with: namePrefix.utf8) }

  /// The sidecar's name in a record's name; nil unless it is attached.
  package static func sidecar(_ hearer: String) -> String? {
    isAttached(hearer) ? String(hearer.dropFirst(namePrefix.count)) : nil
  }

  /// Called at each beat of the sidecar. Nil while the stored record is good enough.
  /// - Parameter hasMissedUses: the sidecar has refused or lost reports since the record was written.
  package static func change(
    of known: HearingRecord?, isDeaf: Bool, hasMissedUses: Bool, _ policy: CachePolicy, at now: StoreMoment
  ) -> Change? {
    let time = now.storeMilliseconds
    var record = HearingRecord()
    record.isDeaf = isDeaf
    record.aliveAtMilliseconds = max(time, known?.aliveAtMilliseconds ?? 0)
    record.aliveWallMilliseconds = now.wallMilliseconds
    guard let known else {
      record.unheardUntilMilliseconds = isDeaf ? time : 0
      return Change(record: record, isNews: isDeaf)
    }
    let patience = CacheHearing.Patience(namePrefix, policy)
    let wasAway = hasMissedUses || !patience.isRunning(known, at: time)
    let unheardSince = known.isDeaf ? known.unheardUntilMilliseconds : wasAway ? known.aliveAtMilliseconds : nil
    if isDeaf { record.unheardUntilMilliseconds = unheardSince ?? time }
    var change = Change(record: record, isNews: wasAway || isDeaf != known.isDeaf)
    if let unheardSince, !isDeaf, policy.keepsWhenDeaf {
      let end = min(time, known.aliveAtMilliseconds + patience.awaitedMilliseconds)
      change.gap = HearingHistory.Span(from: unheardSince, until: max(end, unheardSince))
    }
    let isDue = time - known.aliveAtMilliseconds >= policy.hearingBeatMilliseconds - slackMilliseconds / 2
    return change.isNews || isDue ? change : nil
  }
}
