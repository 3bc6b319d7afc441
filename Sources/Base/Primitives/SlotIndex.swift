/// Finds the slots of records by 32 bits of a hash of their keys. The owner keeps the records and compares the keys.
///
/// Open addressing with linear probing. An entry has the hash beside the slot, so a search reads only the record that it
/// finds, and growing and removing read none. At most three quarters full: 11 to 16 bytes a record.
@usableFromInline
package struct SlotIndex: Sendable {
  /// The hash in the upper half, the slot in the lower.
  @usableFromInline var entries: [UInt64] = []
  package private(set) var count = 0

  @inlinable static var free: UInt64 { .max }
  private static let smallestCapacity = 8
  /// Searches become long in a fuller index.
  private static let maxLoadPercent = 75
  /// The capacity after growing, of that before. Doubling would leave more memory unused.
  private static let growthPercent = 150

  package init() {}

  /// Has room for `count` records, and for an eighth more before it first grows.
  package init(reserving count: Int) {
    entries = [UInt64](repeating: Self.free, count: max(Self.smallestCapacity, count * Self.growthPercent / 100 + 1))
  }

  /// The first slot with this hash that `isWanted` accepts.
  @inlinable @inline(__always)
  package func slot(of hash: UInt32, where isWanted: (_ slot: Int) -> Bool) -> Int? {
    if entries.isEmpty { return nil }
    var position = home(hash)
    while entries[position] != Self.free {
      let entry = entries[position]
      let slot = Int(UInt32(truncatingIfNeeded: entry))
      if Self.hash(of: entry) == hash, isWanted(slot) { return slot }
      position = following(position)
    }
    return nil
  }

  /// Begins to load what a search for this hash reads first, and does not wait for it.
  @inlinable @inline(__always)
  package func prefetch(_ hash: UInt32) {
    if !entries.isEmpty { entries.prefetch(at: home(hash)) }
  }

  /// The slot must be less than `UInt32.max`, and not in the index.
  package mutating func insert(_ slot: Int, hash: UInt32) {
    if (count + 1) * 100 > entries.count * Self.maxLoadPercent { grow() }
    place(Self.entry(slot, hash))
    count += 1
  }

  /// The slot must be in the index, with this hash.
  package mutating func remove(_ slot: Int, hash: UInt32) {
    let removed = Self.entry(slot, hash)
    var hole = home(hash)
    while entries[hole] != removed {
      precondition(entries[hole] != Self.free, "the slot is not in the index")
      hole = following(hole)
    }
    // Later entries of the run move back as far as their homes allow, so that no tombstones are needed.
    var position = following(hole)
    while entries[position] != Self.free {
      if distance(home(Self.hash(of: entries[position])), position) >= distance(hole, position) {
        entries[hole] = entries[position]
        hole = position
      }
      position = following(position)
    }
    entries[hole] = Self.free
    count -= 1
  }

  /// Homes rise with the hash, so both arrays are passed from front to back.
  private mutating func grow() {
    let old = entries
    entries = [UInt64](repeating: Self.free, count: max(Self.smallestCapacity, old.count * Self.growthPercent / 100))
    for entry in old where entry != Self.free { place(entry) }
  }

  private mutating func place(_ entry: UInt64) {
    var position = home(Self.hash(of: entry))
    while entries[position] != Self.free { position = following(position) }
    entries[position] = entry
  }

  private static func entry(_ slot: Int, _ hash: UInt32) -> UInt64 { UInt64(hash) << 32 | UInt64(UInt32(slot)) }

  @inlinable
  static func hash(of entry: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: entry >> 32) }

  /// The hash scaled to the capacity, which need not be a power of two.
  @inlinable
  func home(_ hash: UInt32) -> Int {
    Int(truncatingIfNeeded: (UInt64(hash) &* UInt64(truncatingIfNeeded: entries.count)) >> 32)
  }

  @inlinable
  func following(_ position: Int) -> Int { position + 1 == entries.count ? 0 : position + 1 }

  /// Steps forward from one position to another, with wrap-around.
  private func distance(_ from: Int, _ to: Int) -> Int { to >= from ? to - from : to - from + entries.count }
}
