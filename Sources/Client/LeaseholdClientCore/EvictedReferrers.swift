import Primitives

/// The evicted blobs that refer to others, and are still in the store. Each must go before the blobs that it refers to.
///
/// The sidecar numbers a referrer's eviction first. Only an earlier eviction holds up a later one, so a cycle goes too.
package struct EvictedReferrers: Sendable {
  package enum Obstacle {
    /// The order of a referrer waits, or is being carried out.
    case pending
    /// A referrer was kept, or its deletion was postponed.
    case staying
  }

  private struct Stay {
    let sequence: UInt64
    var kicks = 0
  }

  /// An eviction that has not come again after so many kicks has ended elsewhere.
  private static let maxKicks = 3

  private var orders: [UInt64: DeletionOrder] = [:]
  private var sequencesByRef: [Bytes: Set<UInt64>] = [:]
  /// The evictions whose refs are unknown, by sequence. They may refer to any blob.
  private var unknown: [UInt64: UInt64] = [:]
  private var stays: [Bytes: Stay] = [:]

  package init() {}

  package func obstacle(to order: DeletionOrder) -> Obstacle? {
    if unknown.values.contains(where: { $0 < order.eviction }) { return .pending }
    var obstacle: Obstacle?
    for sequence in sequencesByRef[order.key] ?? [] {
      guard let referrer = orders[sequence], referrer.eviction < order.eviction else { continue }
      guard stays[referrer.key]?.sequence == sequence else { return .pending }
      obstacle = .staying
    }
    return obstacle
  }

  package mutating func add(_ order: DeletionOrder) {
    endStay(of: order.key)
    guard let refs = order.refs else {
      unknown[order.sequence] = order.eviction
      return
    }
    if !refs.isEmpty { orders[order.sequence] = order }
    for ref in refs { sequencesByRef[ref, default: []].insert(order.sequence) }
  }

  package mutating func remove(_ sequence: UInt64) {
    unknown[sequence] = nil
    for ref in orders.removeValue(forKey: sequence)?.refs ?? [] {
      sequencesByRef[ref]?.remove(sequence)
      if sequencesByRef[ref]?.isEmpty == true { sequencesByRef[ref] = nil }
    }
  }

  /// The stay lasts until the next event about the key: the eviction again, or its cancel.
  package mutating func beginStay(_ order: DeletionOrder) {
    endStay(of: order.key)
    unknown[order.sequence] = nil
    if orders[order.sequence] != nil { stays[order.key] = Stay(sequence: order.sequence) }
  }

  package mutating func endStay(of key: Bytes) {
    if let stay = stays.removeValue(forKey: key) { remove(stay.sequence) }
  }

  package mutating func noteKick() {
    for key in stays.keys {
      stays[key]?.kicks += 1
      if stays[key]?.kicks == Self.maxKicks { endStay(of: key) }
    }
  }
}
