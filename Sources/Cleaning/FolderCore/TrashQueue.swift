import DequeModule
import Primitives

/// What a janitor's trash holds, in the order in which it came.
package struct TrashQueue: Sendable {
  package struct Item: Hashable, Sendable {
    package var name: String
    package var bytes: Int64
    package var inodes: Int64
    /// Milliseconds since 1970.
    package var movedAtMilliseconds: Int64
    /// The key whose hit brings it back; nil if none does.
    package var key: Bytes?

    package init(name: String, bytes: Int64, inodes: Int64 = 1, movedAtMilliseconds: Int64, key: Bytes? = nil) {
      (self.name, self.bytes, self.inodes) = (name, bytes, inodes)
      (self.movedAtMilliseconds, self.key) = (movedAtMilliseconds, key)
    }
  }

  package private(set) var bytes: Int64 = 0
  package private(set) var inodes: Int64 = 0
  private var items: [String: Item] = [:]
  /// May have names that have been removed since.
  private var order: Deque<String> = []
  /// The latest item of each key. An older one has outdated content.
  private var names: [Bytes: String] = [:]
  /// The same for the keys whose entries have not ended yet.
  private var unevicted: [Bytes: String] = [:]
  /// How far from the newest item `nextKeys` goes on.
  private var askedCount = 0

  package init(_ leftovers: [Item] = []) {
    for item in leftovers.sorted(by: { $0.movedAtMilliseconds < $1.movedAtMilliseconds }) { add(item) }
  }

  package var count: Int { items.count }
  package var oldestMovedAt: Int64? { order.first.flatMap { items[$0]?.movedAtMilliseconds } }

  package mutating func add(_ item: Item) {
    remove(item.name)
    items[item.name] = item
    order.append(item.name)
    if let key = item.key {
      names[key] = item.name
      unevicted[key] = nil
    }
    bytes += item.bytes
    inodes += item.inodes
  }

  @discardableResult
  package mutating func remove(_ name: String) -> Item? {
    guard let item = items.removeValue(forKey: name) else { return nil }
    if let key = item.key, names[key] == name { names[key] = nil }
    if let key = item.key, unevicted[key] == name { unevicted[key] = nil }
    bytes -= item.bytes
    inodes -= item.inodes
    while let first = order.first, items[first] == nil { order.removeFirst() }
    if items.isEmpty { self = TrashQueue() }
    return item
  }

  package func name(of key: Bytes) -> String? { names[key] }

  /// No hit brings back what the trash has of this key.
  package mutating func forget(_ key: Bytes) {
    names[key] = nil
    unevicted[key] = nil
  }

  /// The same until `allowReturn`. A key that lives on, perhaps for another machine's copy, is not a sign of a hit.
  package mutating func awaitEviction(of key: Bytes) { unevicted[key] = names.removeValue(forKey: key) }

  package mutating func allowReturn(of key: Bytes) {
    if let name = unevicted.removeValue(forKey: key) { names[key] = name }
  }

  /// The oldest items whose grace is over. Others follow until they make up for what is missing on the disk.
  package mutating func due(
    graceMilliseconds: Int64, missing: (bytes: Int64, inodes: Int64), limit: Int, now: Int64
  ) -> [Item] {
    // A time in the future (the clock was set back) counts as now.
    if let first = order.first, items[first]?.movedAtMilliseconds ?? 0 > now {
      for (name, item) in items where item.movedAtMilliseconds > now { items[name]?.movedAtMilliseconds = now }
    }
    var (due, missing): ([Item], _) = ([], missing)
    for name in order {
      guard let item = items[name] else { continue }
      let isOver = now - item.movedAtMilliseconds >= graceMilliseconds
      guard due.count < limit, isOver || missing.bytes > 0 || missing.inodes > 0 else { break }
      missing = (missing.bytes - item.bytes, missing.inodes - item.inodes)
      due.append(item)
    }
    return due
  }

  /// Keys to ask the sidecar about: the newest first, and in the next calls all others.
  package mutating func nextKeys(limit: Int) -> [Bytes] {
    if askedCount >= order.count { askedCount = 0 }
    defer { askedCount += limit }
    return order.dropLast(askedCount).suffix(limit).compactMap { name in
      items[name]?.key.flatMap { names[$0] == name ? $0 : nil }
    }
  }
}
