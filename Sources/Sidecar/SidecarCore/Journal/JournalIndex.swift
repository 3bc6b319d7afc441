import DequeModule
import Primitives

/// A journal writer's view of the journal: its head, where its chunks begin, and the most recent chunks, so that
/// readers near the head need not read the store.
package struct JournalIndex: Sendable {
  package private(set) var head = JournalHead(epoch: 0)
  /// First sequence number of each chunk in the journal, ascending.
  private var chunkStarts: [UInt64] = []
  private var recentChunks: Deque<RecentChunk> = []
  private var recentItemCount = 0

  private static let maxRecentItems = 20_000

  private struct RecentChunk: Sendable {
    var chunk: JournalChunk
    /// See `revisions(of:)`.
    var revisions: [Int64]

    func contains(_ sequence: UInt64) -> Bool {
      sequence >= chunk.firstSequence && sequence - chunk.firstSequence < UInt64(chunk.items.count)
    }
  }

  package init() {}

  // MARK: Changes

  /// Records a committed append. `revisions` are those that `revisions(of:)` returns; none if they are not known.
  package mutating func note(_ append: JournalPlanner.Append, revisions: [Int64] = []) {
    guard let chunk = append.chunk else { preconditionFailure("an append without items") }
    head = append.head
    chunkStarts.append(chunk.firstSequence)
    precondition(revisions.isEmpty || revisions.count == chunk.items.count, "a revision for each item")
    recentChunks.append(RecentChunk(chunk: chunk, revisions: revisions))
    recentItemCount += chunk.items.count
    while recentItemCount > Self.maxRecentItems, recentChunks.count > 1 {
      recentItemCount -= recentChunks.removeFirst().chunk.items.count
    }
  }

  /// Records a committed trim to `head.first`.
  package mutating func noteTrim(_ head: JournalHead) {
    self.head = head
    chunkStarts.removeAll { $0 < head.first }
    while let oldest = recentChunks.first?.chunk, oldest.firstSequence < head.first {
      recentItemCount -= oldest.items.count
      recentChunks.removeFirst()
    }
  }

  /// Whether the store's head contains changes that are not known here.
  package func isBehind(_ head: JournalHead) -> Bool {
    head.epoch != self.head.epoch || head.next > self.head.next || head.first > self.head.first
  }

  /// The range of sequence numbers in which unknown chunks begin, if the store's head is `head`.
  package func unknown(below head: JournalHead) -> Range<UInt64> {
    let from = self.head.epoch == head.epoch ? max(self.head.next, head.first) : head.first
    return from..<max(from, head.next)
  }

  /// Another writer has moved the head. `starts` are the chunks in `unknown(below:)`.
  package mutating func reload(_ head: JournalHead, newStarts starts: [UInt64]) {
    chunkStarts = (self.head.epoch == head.epoch ? chunkStarts.filter { $0 >= head.first } : []) + starts
    self.head = head
    recentChunks.removeAll()
    recentItemCount = 0
  }

  /// The sequence number to trim to if those below `sequence` are not read again. Only whole chunks can be deleted.
  package func trimTarget(below sequence: UInt64) -> UInt64 {
    if sequence >= head.next { return head.next }
    return chunkStarts.last { $0 <= sequence } ?? head.first
  }

  // MARK: Reading

  package struct Lookup: Sendable {
    /// The lowest requested sequence number.
    package var start: UInt64
    package var limit: Int
    /// The chunks that contain the requested items, by first sequence number.
    package var chunkStarts: ArraySlice<UInt64>
    /// The same chunks, if all of them are in memory.
    package var remembered: [JournalChunk]?

    package func items(of chunks: [JournalChunk]) -> [(sequence: UInt64, item: JournalItem)] {
      var items: [(sequence: UInt64, item: JournalItem)] = []
      items.reserveCapacity(min(limit, chunks.reduce(0) { $0 + $1.items.count }))
      for chunk in chunks {
        for (offset, item) in chunk.items.enumerated() {
          let number = chunk.firstSequence + UInt64(offset)
          if number >= start, items.count < limit { items.append((number, item)) }
        }
      }
      return items
    }
  }

  /// Finds the chunks that contain `limit` items from `sequence` on.
  package func lookUp(from sequence: UInt64, limit: Int) -> Lookup {
    let start = max(sequence, head.first)
    var lookup = Lookup(start: start, limit: limit, chunkStarts: chunks(from: start, limit: limit))
    if let first = lookup.chunkStarts.first, let oldest = recentChunks.first?.chunk, oldest.firstSequence <= first {
      let last = lookup.chunkStarts[lookup.chunkStarts.index(before: lookup.chunkStarts.endIndex)]
      lookup.remembered = recentChunks.lazy.map(\.chunk).filter { (first...last).contains($0.firstSequence) }
    }
    return lookup
  }

  /// The revisions at which the records of these evictions became EVICTING, if the entries refer to no others. While a
  /// record is still at this revision, it need not be decoded. 0: not known.
  package func revisions(of sequences: [UInt64]) -> [Int64] {
    let oldest = recentChunks.first?.chunk.firstSequence ?? .max
    // What the chunk of the last number holds: most numbers follow each other.
    var (first, known): (UInt64, [Int64]) = (0, [])
    return sequences.map { sequence in
      guard sequence >= oldest else { return 0 }
      if sequence < first || sequence - first >= UInt64(known.count) {
        let chunk = recentChunks.first { $0.contains(sequence) }
        (first, known) = (chunk?.chunk.firstSequence ?? 0, chunk?.revisions ?? [])
      }
      return known.isEmpty ? 0 : known[Int(sequence - first)]
    }
  }

  private func chunks(from start: UInt64, limit: Int) -> ArraySlice<UInt64> {
    var low = 0
    var high = chunkStarts.count
    while low < high {
      let middle = (low + high) / 2
      if chunkStarts[middle] <= start { low = middle + 1 } else { high = middle }
    }
    let begin = max(0, low - 1)
    let wanted = start + UInt64(max(0, limit))
    var end = begin
    while end < chunkStarts.count, chunkStarts[end] < wanted { end += 1 }
    return chunkStarts[begin..<end]
  }
}
