import DequeModule
import Primitives
import SidecarCore

/// The last evictions of a cache, for people who look.
package struct RecentEvictions: Hashable, Sendable {
  package struct Item: Hashable, Sendable {
    package var key: Bytes
    package var sequence: UInt64
    package var generation: UInt64
    package var reason: EvictionReason
    package var sizeBytes: Int64
    package var idleMilliseconds: Int64
    /// When the eviction was decided, in milliseconds since 1970.
    package var at: Int64
    /// A hit or a subscriber's veto has taken it back.
    package var isCancelled = false

    package init(
      key: Bytes, sequence: UInt64, generation: UInt64, reason: EvictionReason, sizeBytes: Int64,
      idleMilliseconds: Int64, at: Int64
    ) {
      self.key = key
      self.sequence = sequence
      self.generation = generation
      self.reason = reason
      self.sizeBytes = sizeBytes
      self.idleMilliseconds = idleMilliseconds
      self.at = at
    }
  }

  package static let capacity = 100

  package private(set) var items: Deque<Item> = []

  package init() {}

  package mutating func append(_ item: Item) {
    if items.count == Self.capacity { items.removeFirst() }
    items.append(item)
  }

  package mutating func cancel(_ sequence: UInt64) {
    if let index = items.lastIndex(where: { $0.sequence == sequence }) { items[index].isCancelled = true }
  }
}
