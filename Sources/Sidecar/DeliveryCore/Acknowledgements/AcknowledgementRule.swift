import Keyspace
import Primitives
import SidecarCore

/// The effect of an acknowledgement on its entry.
package struct AcknowledgementRule: Hashable, Sendable {
  package enum Verdict: Hashable, Sendable {
    case accepted
    /// This eviction was cancelled. The entry has a later generation, `livingGeneration`.
    case stale(livingGeneration: UInt64)
  }

  package var verdict: Verdict
  /// The guarded change; nil if nothing has to be written.
  package var change: EntryChange?

  /// The references from this entry, to be deleted once `change` is committed. They are split into transactions, each
  /// guarded because the entry may have been registered again.
  package static func clearing(after change: EntryChange, layout: StoreLayout) -> [EntryChange] {
    guard change.after == nil, let refs = change.before?.refs, !refs.isEmpty else { return [] }
    return stride(from: 0, to: refs.count, by: Limits.maxStoreOperations).map { start in
      let part = refs[start..<min(start + Limits.maxStoreOperations, refs.count)]
      return EntryChange(
        entry: change.entry, before: nil, after: nil, comparisons: [.isAbsent(layout.record(change.entry))],
        operations: part.map { ref in
          let key = layout.referrer(change.entry.key, of: EntryName(cache: change.entry.cache, key: ref))
          return .delete(DeleteRequest(.single(key)))
        })
    }
  }

  /// `rosterRevision` is the revision of the subscriber roster by which `isLast` was decided; nil if no subscriber can
  /// be added. `isLast`: every subscriber has acknowledged the eviction now. `blobIsGone`: the consumer has deleted the
  /// blob although the entry may be live again. The entry is then deleted, too, because the cache no longer has its
  /// blob. But it stays if it has been uploaded since the eviction, which had the time `registeredAtMilliseconds`.
  package init(
    of stored: StoredEntry, sequence: UInt64, generation: UInt64, isLast: Bool, blobIsGone: Bool, layout: StoreLayout,
    rosterRevision: Int64? = nil, registeredAtMilliseconds: Int64? = nil
  ) {
    // If the record is gone, or belongs to a later entry with the same key, every subscriber has acknowledged this
    // eviction. That includes the caller, earlier in the same batch or in a transaction whose answer was lost.
    guard let record = stored.record, stored.isEvicting(as: sequence) || record.generation > generation else {
      verdict = .accepted
      return
    }
    let recordKey = layout.record(stored.entry)
    let guarding = [Comparison.isAt(recordKey, revision: stored.recordRevision)]
    guard case .evicting(sequence, _) = record.state, record.generation == generation else {
      verdict = .stale(livingGeneration: record.generation)
      let isNewerUpload = registeredAtMilliseconds.map(record.isNewerUpload(thanRegisteredAt:)) ?? false
      guard blobIsGone, record.state == .live, !isNewerUpload else { return }
      change = EntryChange(
        entry: stored.entry, before: record, after: nil, comparisons: stored.isUnchanged(layout),
        operations: stored.deleting(layout), revokes: stored.leftLeases)
      return
    }
    verdict = .accepted
    if isLast {
      let roster = rosterRevision.map { [Comparison.isAt(layout.roster, revision: $0)] } ?? []
      change = EntryChange(
        entry: stored.entry, before: record, after: nil, comparisons: guarding + roster,
        operations: [.delete(DeleteRequest(.single(recordKey)))])
    } else if !record.acknowledged {
      var after = record
      after.acknowledged = true
      change = EntryChange(
        entry: stored.entry, before: record, after: after, comparisons: guarding,
        operations: [.put(PutRequest(recordKey, after.encoded()))])
    }
  }
}
