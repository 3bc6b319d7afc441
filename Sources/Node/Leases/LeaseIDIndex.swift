import Primitives

/// Maps lease IDs to slots. The ID to compare with is in the record, which the caller is about to read anyway.
///
/// Split into shards by the hash's upper bits. Each shard grows by itself: at ten million leases, the longest pause of
/// an insertion is the rehash of ten thousand.
///
/// Clients choose IDs, so positions must not be predictable: the hash uses secrets of this process. Only positions
/// depend on them.
struct LeaseIDIndex: Sendable {
  private static let shardBits = 10
  private var shards = [SlotIndex](repeating: SlotIndex(), count: 1 << shardBits)
  private let secrets = Secrets.ofThisProcess

  /// Taken from the standard library's hashing seed, which is random unless SWIFT_DETERMINISTIC_HASHING is set.
  private struct Secrets: Sendable {
    var mask: UInt64
    var factor: UInt64

    static let ofThisProcess = Secrets(mask: word(1), factor: word(2) | 1)

    private static func word(_ number: Int) -> UInt64 {
      var hasher = Hasher()
      hasher.combine(number)
      return UInt64(bitPattern: Int64(hasher.finalize()))
    }
  }

  /// The ID's shard, and its hash there.
  @inline(__always)
  private func place(of id: LeaseID) -> (shard: Int, hash: UInt32) {
    let product = (UInt64(bitPattern: id) ^ secrets.mask).multipliedFullWidth(by: secrets.factor)
    let bits = (product.high ^ product.low) &* 0x9e37_79b9_7f4a_7c15
    return (
      Int(truncatingIfNeeded: bits >> UInt64(64 - Self.shardBits)), UInt32(truncatingIfNeeded: bits ^ (bits >> 32))
    )
  }

  init() {}

  /// An index of all records. None of them may be free. The slots are sorted by shard first, so that each shard is
  /// filled while it is in the processor's cache.
  init(of records: ChunkedArray<LeaseEntry>) {
    // The end of each shard's part; while the parts are filled, the next position in it.
    var ends = [Int](repeating: 0, count: shards.count + 1)
    for slot in 0..<records.count { ends[place(of: records[slot].id).shard + 1] += 1 }
    for shard in shards.indices { ends[shard + 1] += ends[shard] }
    var sorted = [(slot: UInt32, hash: UInt32)](repeating: (0, 0), count: records.count)
    for slot in 0..<records.count {
      let (shard, hash) = place(of: records[slot].id)
      sorted[ends[shard]] = (UInt32(slot), hash)
      ends[shard] += 1
    }
    var start = 0
    for shard in shards.indices {
      let part = start..<ends[shard]
      start = part.upperBound
      if part.isEmpty { continue }
      var index = SlotIndex(reserving: part.count)
      for position in part { index.insert(Int(sorted[position].slot), hash: sorted[position].hash) }
      shards[shard] = index
    }
  }

  func slot(of id: LeaseID, in records: ChunkedArray<LeaseEntry>) -> Int? {
    let (shard, hash) = place(of: id)
    return shards[shard].slot(of: hash) { records[$0].id == id }
  }

  /// The first slot with the ID's hash, which nearly always is its own. Reads no record.
  func likelySlot(of id: LeaseID) -> Int? {
    let (shard, hash) = place(of: id)
    return shards[shard].slot(of: hash) { _ in true }
  }

  /// Begins to load what a search for this ID reads first.
  func prefetch(_ id: LeaseID) {
    let (shard, hash) = place(of: id)
    shards[shard].prefetch(hash)
  }

  /// `id` must not be in the index.
  mutating func insert(_ id: LeaseID, slot: Int) {
    let (shard, hash) = place(of: id)
    shards[shard].insert(slot, hash: hash)
  }

  /// `id` must be in the index, with this slot.
  mutating func remove(_ id: LeaseID, slot: Int) {
    let (shard, hash) = place(of: id)
    shards[shard].remove(slot, hash: hash)
  }
}
