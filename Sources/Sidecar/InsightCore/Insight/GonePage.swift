import Primitives
import SidecarCore

/// Finds the evictions below a prefix in the chronicle, except those that were cancelled. Blocks are added from the
/// newest on.
package struct GonePage: Sendable {
  package struct Query: Sendable {
    package var prefix: Bytes
    package var limit: Int
    /// The `next` of the page before.
    package var before = UInt64.max
    package var sequences = UInt64.min...UInt64.max

    package init(prefix: Bytes, limit: Int) {
      self.prefix = prefix
      self.limit = limit
    }
  }

  package struct Item: Sendable {
    package let key: Bytes
    package let generation: UInt64
    package let sizeBytes: Int64
    package var end: EntryStory.End

    /// The chronicle has whole seconds, and the sidecars' clocks differ a little.
    private static let toleranceMilliseconds: Int64 = 2_000

    /// Whether the entry has outlived this item of the journal, because a hit won the race against it.
    package func isVoid(beside record: EntryRecord) -> Bool {
      let isSameLife =
        record.generation == generation && record.registeredAtMilliseconds < end.at - Self.toleranceMilliseconds
      return isSameLife && record.state == .live
    }
  }

  /// The newest first.
  package private(set) var items: [Item] = []
  /// Nil on the last page.
  package private(set) var next: UInt64?
  /// No eviction after this time is missing, in seconds since 1970. It holds for the whole list only on the last page.
  package private(set) var sinceSeconds: UInt32
  private let query: Query
  private let oldestSeconds: UInt32
  /// The hashes of the entries whose next older eviction was cancelled.
  private var revived: Set<UInt64> = []
  private var hasKeysOfAll = true

  package init(_ query: Query, oldestSeconds: UInt32, nowSeconds: UInt32) {
    self.query = query
    self.oldestSeconds = oldestSeconds
    sinceSeconds = nowSeconds
  }

  /// Returns whether older blocks are needed.
  package mutating func add(_ block: ChronicleBlock) -> Bool {
    var records: [ChronicleRecord] = []
    // swift-format-ignore: ReplaceForEachWithForLoop
    block.forEach { records.append($0) }
    for index in records.indices.reversed() where next == nil {
      take(records[index], at: block.number &* UInt64(ChronicleBlock.byteCount) &+ UInt64(index))
    }
    let hasEachSequence = items.count > query.sequences.upperBound - query.sequences.lowerBound
    return next == nil && !hasEachSequence
  }

  private mutating func take(_ record: ChronicleRecord, at position: UInt64) {
    if hasKeysOfAll { sinceSeconds = max(oldestSeconds, min(sinceSeconds, record.atSeconds)) }
    if case .revived = record.event { revived.insert(record.hash) }
    guard case .evicted(let reason, let generation, let sequence, let size, let idle) = record.event else { return }
    if record.note == nil { hasKeysOfAll = false }
    let isCancelled = revived.remove(record.hash) != nil
    let isInRange = position < query.before && record.atSeconds >= oldestSeconds && query.sequences.contains(sequence)
    guard !isCancelled, isInRange, let note = record.note, note.key.hasPrefix(query.prefix) else { return }
    guard items.count < query.limit else {
      next = position + 1
      return
    }
    let end = EntryStory.End(
      at: Int64(record.atSeconds) * 1_000, reason: reason, sequence: sequence,
      idleMilliseconds: Int64(clamping: idle) &* 1_000, cause: note.cause)
    items.append(Item(key: note.key, generation: generation, sizeBytes: size.bytes, end: end))
  }
}
