import DeliveryCore
import Primitives
import SidecarCore

typealias NumberedOrder = (sequence: UInt64, order: DeletionOrder)

/// Finds out which events still tell a subscriber to delete a blob.
extension JournalWriter {
  /// The orders among these events.
  func deletionOrders(
    among sequences: [UInt64], in scope: SubscriberScope
  ) async throws(SidecarStoreError) -> [NumberedOrder] {
    var orders: [NumberedOrder] = []
    var cancels: [UInt64: UInt64] = [:]
    for (sequence, item) in try await items(numbered: sequences) {
      switch item {
      case .evict(let entry, let generation, _, _, _, _, _) where scope.includes(entry.cache):
        orders.append((sequence, DeletionOrder(evicting: entry, generation: generation, as: sequence)))
      case .cancel(let entry, let eviction, _) where scope.includes(entry.cache): cancels[sequence] = eviction
      case .evict, .cancel, .notice: break
      }
    }
    let cancelled = Dictionary(uniqueKeysWithValues: try await items(numbered: Array(cancels.values)))
    for (sequence, eviction) in cancels {
      if let order = cancelled[eviction].flatMap(DeletionOrder.init(cancelOf:)) { orders.append((sequence, order)) }
    }
    return orders
  }

  /// The present state of their entries.
  func entries(of orders: [NumberedOrder]) async throws(SidecarStoreError) -> [StoredEntry] {
    orders.isEmpty ? [] : try await context.store.entriesWithoutMarkers(orders.map(\.order.entry))
  }

  /// Gives the due evictions their refs. Only the records that have some are read.
  func addRefs(to readings: inout [JournalReading]) async throws(SidecarStoreError) {
    var unread: [(place: Int, entry: EntryName)] = []
    for place in readings.indices where readings[place].isDue {
      guard case .evict(let entry, _, _, _, _, _, _) = readings[place].item else { continue }
      readings[place].refs = []
      if readings[place].recordRevision == 0 { unread.append((place, entry)) }
    }
    if unread.isEmpty { return }
    for (one, stored) in zip(unread, try await context.store.entriesWithoutMarkers(unread.map(\.entry))) {
      readings[one.place].refs = stored.record?.refs ?? []
    }
  }

  /// Marks the cancels after which the blob is to be deleted all the same.
  func markDeletingCancels(in readings: inout [JournalReading], _ scope: SubscriberScope, needsRefs: Bool)
    async throws(SidecarStoreError)
  {
    let places = readings.indices.filter { if case .cancel = readings[$0].item { true } else { false } }
    if places.isEmpty { return }
    let orders = try await deletionOrders(among: places.map { readings[$0].sequence }, in: scope)
    let placesBySequence = Dictionary(uniqueKeysWithValues: places.map { (readings[$0].sequence, $0) })
    for (numbered, stored) in zip(orders, try await entries(of: orders)) where numbered.order.holds(for: stored) {
      guard let place = placesBySequence[numbered.sequence] else { continue }
      readings[place].requestedAtMilliseconds = numbered.order.requestedAtMilliseconds
      if needsRefs { readings[place].refs = stored.record?.refs ?? [] }
    }
  }

  /// Reads these items, as far as the journal has them. Numbers that are close to each other share one read.
  private func items(numbered sequences: [UInt64]) async throws(SidecarStoreError) -> [(UInt64, JournalItem)] {
    let head = head
    let wanted = Set(sequences.filter { $0 <= head })
    var rest = wanted.sorted()[...]
    var found: [(UInt64, JournalItem)] = []
    while let start = rest.first {
      let near = rest.prefix { $0 - start < UInt64(Limits.maxJournalChunkItems) }
      rest = rest.dropFirst(near.count)
      let end = near.last ?? start
      let page = try await items(from: start, limit: Int(end - start) + 1)
      for (sequence, item) in page where sequence <= end && wanted.contains(sequence) { found.append((sequence, item)) }
    }
    return found
  }
}
