import DeliveryCore
import Keyspace
import Primitives
import SidecarCore

/// The journal as its readers see it.
extension JournalWriter {
  package var epoch: UInt32 { state.withLock { $0.index.head.epoch } }
  /// The last committed sequence number; 0 if there is none.
  package var head: UInt64 { state.withLock { $0.index.head.next - 1 } }
  /// The first sequence number that is still kept.
  package var first: UInt64 { state.withLock { $0.index.head.first } }

  var bounds: JournalBounds { JournalBounds(epoch: shownEpoch, first: first, head: head) }

  /// Reports evictions that were delivered to a subscriber for the first time, for measurements.
  package func delivered(_ sequences: [UInt64]) { lag.delivered(sequences) }

  /// Has an element at once, and then whenever the head has risen.
  package func advances() -> AsyncStream<Void> {
    let (stream, reader) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let number = state.withLock { state in
      state.lastReader += 1
      state.readers[state.lastReader] = reader
      return state.lastReader
    }
    reader.onTermination = { [weak self] _ in self?.state.withLock { $0.readers[number] = nil } }
    reader.yield()
    return stream
  }

  /// Returns the revisions of these evictions' records, as `CursorAdvance.Eviction` needs them; nil for one that is no
  /// longer due (EVICTING under that sequence number).
  /// - Parameter areNew: a subscriber is told of them for the first time, and they were decided after it had
  ///   subscribed. They end only with its acknowledgement, so it is enough to know that they were not cancelled.
  package func revisionsOfDue(
    _ evictions: [NumberedEviction], areNew: Bool = false
  ) async throws(SidecarStoreError) -> [Int64?] {
    let known = state.withLock { $0.index.revisions(of: evictions.map { $0.sequence }) }
    return try await dueReads.answer(SharedReads.Question(evictions: evictions, known: known, areNew: areNew)).get()
  }

  package func areDue(_ evictions: [NumberedEviction]) async throws(SidecarStoreError) -> [Bool] {
    try await revisionsOfDue(evictions).map { $0 != nil }
  }

  /// Returns at most `limit` items from `sequence` on, in order and without gaps; empty at the head.
  package func items(
    from sequence: UInt64, limit: Int
  ) async throws(SidecarStoreError) -> [(sequence: UInt64, item: JournalItem)] {
    let lookup = state.withLock { $0.index.lookUp(from: sequence, limit: limit) }
    guard !lookup.chunkStarts.isEmpty, limit > 0 else { return [] }
    if let remembered = lookup.remembered { return lookup.items(of: remembered) }
    return lookup.items(of: try await read(lookup.chunkStarts))
  }

  /// Calls `body` with the entries of a cache's evictions in the journal.
  func forEachPageOfEvictions(
    in cache: String, withCascades: Bool = false, _ body: ([EntryName]) async throws(SidecarStoreError) -> Void
  ) async throws(SidecarStoreError) {
    try await catchUp()
    var next = first
    let end = head
    while next <= end {
      let page = try await items(from: max(next, first), limit: Limits.maxJournalChunkItems)
      guard let last = page.last else { break }
      next = last.sequence + 1
      let names = page.compactMap { _, item -> EntryName? in
        guard case .evict(let entry, _, let reason, _, _, _, _) = item, entry.cache == cache else { return nil }
        return reason != .cascade || withCascades ? entry : nil
      }
      try await body(names)
    }
  }

  private func read(_ starts: ArraySlice<UInt64>) async throws(SidecarStoreError) -> [JournalChunk] {
    let layout = context.layout
    let records = try await context.store.get(
      starts.flatMap { [layout.journalChunk(firstSequence: $0), layout.stamps(firstSequence: $0)] })
    var chunks: [JournalChunk] = []
    for (place, start) in starts.enumerated() {
      // The chunk has been trimmed. The reader finds out from `first` that its position is no longer in the journal.
      guard let record = records[2 * place] else { continue }
      do throws(DecodingFailure) {
        var chunk = try JournalChunk(decoding: record.value)
        if let stamps = records[2 * place + 1] { try chunk.addStamps(decoding: stamps.value) }
        chunks.append(chunk)
      } catch {
        throw .refused("the journal's chunk \(start) cannot be read: \(error)")
      }
    }
    return chunks
  }
}
