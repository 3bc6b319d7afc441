import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import Synchronization

/// Finds the oldest eviction of each cache that still waits for an acknowledgement.
///
/// What lies before it in the journal is settled for good. Each search therefore begins where the last one ended, and a
/// long journal is read only once.
final class OldestEvictions: Sendable {
  private static let pageItems = 500
  /// The changes of entries are committed after their items in the journal, so the last items may seem to be settled.
  private static let unsureItems = UInt64(Limits.maxJournalChunkItems)

  private let context: SidecarContext
  private let journal: JournalWriter
  private let positions = Mutex<[String: UInt64]>([:])

  init(context: SidecarContext, journal: JournalWriter) {
    self.context = context
    self.journal = journal
  }

  /// The wall time at which the oldest eviction was decided. Nil if none waits, and if the task was cancelled first.
  func decidedAt(in cache: String) async throws(SidecarStoreError) -> Int64? {
    // The journal may have been made anew since.
    let known = positions.withLock { $0[cache] }.flatMap { $0 <= journal.head ? $0 : nil } ?? 0
    var position = max(journal.first, known)
    while !Task.isCancelled {
      let items = try await journal.items(from: position, limit: Self.pageItems)
      guard let last = items.last?.sequence else { return nil }
      let evictions = items.compactMap { $0.item.eviction(sequence: $0.sequence) }.filter { $0.entry.cache == cache }
      if let (sequence, decidedAt) = try await firstPending(evictions) {
        remember(sequence, in: cache)
        return decidedAt
      }
      position = last + 1
      remember(position, in: cache)
    }
    return nil
  }

  private func firstPending(
    _ evictions: [CursorAdvance.Eviction]
  ) async throws(SidecarStoreError) -> (sequence: UInt64, decidedAt: Int64)? {
    if evictions.isEmpty { return nil }
    let records = try await context.store.get(evictions.map { context.layout.record($0.entry) })
    for (eviction, stored) in zip(evictions, records) {
      // Every scan reports the records that cannot be decoded. Those of the first format have no time.
      guard let stored, let record = try? EntryRecord(decoding: stored.value),
        case .evicting(eviction.sequence, _) = record.state, record.evictedAtMilliseconds > 0
      else { continue }
      return (eviction.sequence, record.evictedAtMilliseconds)
    }
    return nil
  }

  private func remember(_ sequence: UInt64, in cache: String) {
    let head = journal.head
    positions.withLock { $0[cache] = min(sequence, head - min(head, Self.unsureItems)) }
  }
}
