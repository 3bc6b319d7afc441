import InsightCore
import Primitives
import SidecarCore

/// Changes of entries that do not come from a request, for the cache's `InsightBook`.
extension SidecarCache {
  /// Entries whose time was over and that have been given more.
  func noteKept(_ changes: [EntryChange], _ outcomes: [TransitionOutcome]) {
    let (now, wall) = (clock.monotonicMilliseconds(), clock.wallMilliseconds())
    for (change, outcome) in zip(changes, outcomes) {
      guard let revision = outcome.revision, let record = change.after, let granted = change.grants.first else {
        continue
      }
      let size = CompactSize(record.sizeBytes)
      let kept = DeadlineChange(
        change.entry.key, from: EntryFootprint(deadline: nil, size: size),
        to: EntryFootprint(deadline: now + granted.ttlMilliseconds, size: size),
        usedAt: now - (record.lastUse.map { wall - $0.at.wallMilliseconds } ?? 0), .revision(revision))
      insight.update { $0.note([kept], at: $1) }
    }
  }

  /// A live entry that was removed at once, because its blob was known to be gone.
  func noteRemoved(_ change: EntryChange, deadline: Int64?, revision: Int64) {
    guard change.after == nil, let record = change.before, record.state == .live else { return }
    let removed = DeadlineChange(
      change.entry.key, from: EntryFootprint(deadline: deadline, size: CompactSize(record.sizeBytes)), to: nil,
      usedAt: 0, .revision(revision))
    insight.update { $0.note([removed], at: $1) }
  }
}
