import Primitives

extension MemberCore {
  /// Takes the settings that may change while the member runs. A changed rule for compaction counts its time from now.
  package mutating func adjust(to new: MemberSettings, at now: MonotonicTime) {
    settings.checksReconfiguration = new.checksReconfiguration
    settings.promotesLearners = new.promotesLearners
    if settings.keptEntries != new.keptEntries {
      settings.keptEntries = new.keptEntries
      tail = LogRetention(keptEntries: new.keptEntries)
    }
    guard settings.autoCompaction != new.autoCompaction else { return }
    settings.autoCompaction = new.autoCompaction
    chores.compactor = AutoCompactor(new.autoCompaction, at: now)
    chores.nextExpiryCheck = now
  }
}
