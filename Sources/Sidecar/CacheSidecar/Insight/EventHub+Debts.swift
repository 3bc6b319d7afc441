import DeliveryCore
import Primitives
import SidecarCore

/// An eviction that a subscriber owes.
package struct OwedEvent: Sendable {
  package var sequence: UInt64
  package var entry: EntryName
  /// When it was decided, in milliseconds since 1970.
  package var decidedAt: Int64?
  package var parking: SubscriberState.Parking?
}

package struct SubscriberDebt: Sendable {
  package var statistics: SubscriberStatistics
  package var backlog = EventBacklog()
  package var oldest: OwedEvent?
  package var parked: [OwedEvent] = []
}

extension EventHub {
  private static let maxParkedShown = 20
  private static let maxItemsRead = 100

  /// What each subscriber has not acknowledged, sorted by name. Those that are behind share one budget of journal items.
  package func debts() async throws(SidecarStoreError) -> [SubscriberDebt] {
    var debts: [SubscriberDebt] = []
    let directory = directory
    let all = await statistics()
    let mostItems = Self.maxBacklogItems / max(1, all.count { $0.lag > UInt64(Limits.maxJournalChunkItems) })
    for statistics in all {
      var debt = SubscriberDebt(statistics: statistics)
      if let record = directory.records[statistics.name], statistics.lag > 0 {
        debt.backlog = try await backlog(of: statistics.name, mostItems: mostItems)
        debt.oldest = try await oldest(record)
        debt.parked = try await parked(record, statistics.name)
      }
      debts.append(debt)
    }
    return debts
  }

  /// The first eviction that still waits. Events that the cursor will skip, and parked ones, do not count.
  private func oldest(_ record: SubscriberRecord) async throws(SidecarStoreError) -> OwedEvent? {
    let start = record.cursor.firstMissing(from: record.start)
    let items = try await journal.items(from: start, limit: Self.maxItemsRead)
    let open = items.filter { !record.cursor.contains($0.sequence) && !record.parked.contains($0.sequence) }
    return try await due(open, record.scope).first
  }

  private func parked(_ record: SubscriberRecord, _ name: String) async throws(SidecarStoreError) -> [OwedEvent] {
    guard !record.parked.isEmpty else { return [] }
    let parkings = await serviceIfKnown(name)?.parkings ?? [:]
    var items: [(sequence: UInt64, item: JournalItem)] = []
    for sequence in record.parked.sequences.prefix(Self.maxParkedShown) {
      items += try await journal.items(from: sequence, limit: 1).filter { $0.sequence == sequence }
    }
    return try await due(items, record.scope).map { event in
      var event = event
      event.parking = parkings[event.sequence]
      return event
    }
  }

  /// The evictions among these items that are still due.
  private func due(
    _ items: [(sequence: UInt64, item: JournalItem)], _ scope: SubscriberScope
  ) async throws(SidecarStoreError) -> [OwedEvent] {
    let evictions = items.compactMap { $0.item.eviction(sequence: $0.sequence) }
      .filter { scope.includes($0.entry.cache) }
    if evictions.isEmpty { return [] }
    let entries = try await context.store.entriesWithoutMarkers(evictions.map(\.entry))
    return zip(evictions, entries).compactMap { eviction, entry in
      guard entry.isEvicting(as: eviction.sequence) else { return nil }
      return OwedEvent(
        sequence: eviction.sequence, entry: eviction.entry, decidedAt: entry.record?.evictedAtMilliseconds)
    }
  }
}
