import DeliveryCore
import Primitives
import SidecarCore

extension EventHub {
  package static let maxBacklogItems = 100_000
  private static let backlogPageItems = 1_000

  /// Counts what waits for this subscriber among the next `mostItems` items of the journal that it has not acknowledged.
  package func backlog(of name: String, mostItems: Int = maxBacklogItems) async throws(SidecarStoreError)
    -> EventBacklog
  {
    var backlog = EventBacklog()
    guard let record = directory.records[name] else { return backlog }
    let kinds = await kinds(of: name) ?? (record.scope == .noCache ? EventKind.usual : [])
    var position = max(record.start, journal.first)
    var evictions = SequenceSet()
    var readCount = 0
    while !Task.isCancelled, readCount < mostItems {
      let items = try await journal.items(
        from: record.cursor.firstMissing(from: position), limit: Self.backlogPageItems)
      guard let last = items.last else { break }
      for (sequence, item) in items {
        switch item {
        case .cancel(_, let eviction, _): evictions.remove(eviction)
        case _ where record.cursor.contains(sequence): break
        case .evict(let entry, _, _, _, _, _, _): if record.scope.includes(entry.cache) { evictions.insert(sequence) }
        case .notice(let notice, let stamp):
          if kinds.contains(EventKind(notice)) {
            backlog.add(EventKind(notice), atMilliseconds: stamp?.timeMilliseconds)
          }
        }
      }
      position = last.sequence + 1
      readCount += items.count
    }
    backlog.evictions = Int64(evictions.count)
    backlog.isWhole = readCount < mostItems
    return backlog
  }
}
