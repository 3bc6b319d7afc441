import DeliveryCore
import Primitives
import SidecarCore

/// Finds out which events still tell a subscriber to delete a blob.
extension JournalWriter {
  /// The orders among these events, each with the present state of its entry. The store is read after the call has
  /// begun, so the result includes each hit and each pin that has been answered before.
  func deletionOrders(
    among sequences: [UInt64], in scope: SubscriberScope
  ) async throws(SidecarStoreError) -> [UInt64: (order: DeletionOrder, stored: StoredEntry)] {
    var orders: [(sequence: UInt64, order: DeletionOrder)] = []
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
    if orders.isEmpty { return [:] }
    let entries = try await context.store.entriesWithoutMarkers(orders.map(\.order.entry))
    return Dictionary(uniqueKeysWithValues: zip(orders, entries).map { ($0.sequence, (order: $0.order, stored: $1)) })
  }

  /// Marks the cancels after which the blob is to be deleted all the same.
  func markDeletingCancels(in readings: inout [JournalReading], _ scope: SubscriberScope)
    async throws(SidecarStoreError)
  {
    let places = readings.indices.filter { if case .cancel = readings[$0].item { true } else { false } }
    if places.isEmpty { return }
    let orders = try await deletionOrders(among: places.map { readings[$0].sequence }, in: scope)
    for place in places {
      guard let (order, stored) = orders[readings[place].sequence], order.holds(for: stored) else { continue }
      readings[place].requestedAtMilliseconds = order.requestedAtMilliseconds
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
