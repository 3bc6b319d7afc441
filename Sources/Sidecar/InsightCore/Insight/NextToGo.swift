import Primitives
import SidecarCore

/// The live entries of a cache whose deadlines come first. It holds a bounded number of them, which are all
/// up to a certain deadline. Entries leave it when they are renewed or go; a new count of the cache fills it again.
package struct NextToGo: Sendable {
  package struct Item: Hashable, Sendable {
    package var deadline: Int64
    package var usedAt: Int64
    package var size: CompactSize

    package init(deadline: Int64, usedAt: Int64, size: CompactSize) {
      self.deadline = deadline
      self.usedAt = usedAt
      self.size = size
    }
  }

  /// The number of entries kept after the list has become too long. It is trimmed at twice that.
  package static let capacity = 4_000

  private var items: [Bytes: Item] = [:]
  /// Every entry with a deadline before this one is in the list.
  private var completeThrough = Int64.max

  package init() {}

  package var count: Int { items.count }
  /// Whether all entries of the cache are in the list.
  package var isWhole: Bool { completeThrough == .max }

  /// From the first to the last deadline in the list; nil if it is empty.
  package var span: ClosedRange<Int64>? {
    let deadlines = items.values.lazy.map(\.deadline)
    guard let first = deadlines.min(), let last = deadlines.max() else { return nil }
    return first...last
  }

  package mutating func insert(_ key: Bytes, _ item: Item) {
    guard item.deadline <= completeThrough else { return }
    items[key] = item
    if items.count >= 2 * Self.capacity { trim() }
  }

  /// Call this also when the old deadline is only roughly known.
  package mutating func remove(_ key: Bytes, deadline: Int64?) {
    if items.isEmpty { return }
    if let deadline, !isWhole, deadline - Self.toleranceMilliseconds > completeThrough { return }
    items[key] = nil
  }

  /// Two readings of one deadline differ by less than this, because they are converted from another clock.
  private static let toleranceMilliseconds: Int64 = 60_000

  private mutating func trim() {
    let kept = first(Self.capacity)
    completeThrough = kept.last?.item.deadline ?? .max
    items = Dictionary(uniqueKeysWithValues: kept.lazy.map { ($0.key, $0.item) })
  }

  /// At most `limit` entries, sorted by deadline.
  package func first(_ limit: Int) -> [(key: Bytes, item: Item)] {
    var latest = Int64.max
    if limit < items.count { latest = items.values.map(\.deadline).sorted()[limit] }
    // Only few keys are compared: those are far more expensive than numbers.
    let chosen = items.filter { $0.value.deadline <= latest }
    let sorted = chosen.sorted { ($0.value.deadline, $0.key) < ($1.value.deadline, $1.key) }
    return sorted.prefix(limit).map { ($0.key, $0.value) }
  }
}
