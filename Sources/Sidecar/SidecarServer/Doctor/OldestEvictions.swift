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
  struct Pending: Sendable {
    let sequence: UInt64
    /// In wall time.
    let decidedAtMilliseconds: Int64
  }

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

  /// Nil if none waits, and if the task was cancelled first.
  func first(in cache: String) async throws(SidecarStoreError) -> Pending? {
    // The journal may have been made anew since.
    let known = positions.withLock { $0[cache] }.flatMap { $0 <= journal.head ? $0 : nil } ?? 0
    return try await search(cache, from: known, where: { _ in true }, reached: { remember($0, in: cache) })
  }

  /// The same for those that wait for this subscriber. `oldest` is the cache's first.
  func first(in cache: String, for subscriber: SubscriberRecord, from oldest: Pending)
    async throws(SidecarStoreError) -> Pending?
  {
    let start = max(oldest.sequence, subscriber.start, subscriber.cursor.floor)
    return try await search(cache, from: start, where: { !subscriber.cursor.contains($0) }, reached: { _ in })
  }

  private func search(_ cache: String, from start: UInt64, where isWanted: (UInt64) -> Bool, reached: (UInt64) -> Void)
    async throws(SidecarStoreError) -> Pending?
  {
    var position = max(journal.first, start)
    while !Task.isCancelled {
      let items = try await journal.items(from: position, limit: Self.pageItems)
      guard let last = items.last?.sequence else { break }
      let evictions = items.compactMap { $0.item.eviction(sequence: $0.sequence) }
      let wanted = evictions.filter { $0.entry.cache == cache && isWanted($0.sequence) }
      if let pending = try await firstPending(wanted) {
        reached(pending.sequence)
        return pending
      }
      position = last + 1
      reached(position)
    }
    return nil
  }

  private func firstPending(_ evictions: [CursorAdvance.Eviction]) async throws(SidecarStoreError) -> Pending? {
    if evictions.isEmpty { return nil }
    let records = try await context.store.get(evictions.map { context.layout.record($0.entry) })
    for (eviction, stored) in zip(evictions, records) {
      // Every scan reports the records that cannot be decoded. Those of the first format have no time.
      guard let stored, let record = try? EntryRecord(decoding: stored.value),
        case .evicting(eviction.sequence, _) = record.state, record.evictedAtMilliseconds > 0
      else { continue }
      return Pending(sequence: eviction.sequence, decidedAtMilliseconds: record.evictedAtMilliseconds)
    }
    return nil
  }

  private func remember(_ sequence: UInt64, in cache: String) {
    let head = journal.head
    positions.withLock { $0[cache] = min(sequence, head - min(head, Self.unsureItems)) }
  }
}
