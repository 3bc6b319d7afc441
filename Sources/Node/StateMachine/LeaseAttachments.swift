import Keyspace
import Leases
import Primitives

/// The keys of each lease, indexed by the slots of the lease table. It follows the keyspace's events, which contain a
/// key's lease before and after a change, so no map from key to lease is needed.
///
/// Nearly every lease has one key, which takes 8 bytes here. The further keys of a lease are in a set.
struct LeaseAttachments: Sendable {
  private var firstKeys = ChunkedArray<Bytes?>()
  /// The further keys by slot, for each group of slots: a change after a copy duplicates only one small dictionary.
  private var furtherKeys = ChunkedArray<[Int: Set<Bytes>]>()

  private static let slotsPerGroup = 1_024

  init() {}

  /// Reserves room for leases in the slots below `slotCount`.
  init(slotCount: Int) { firstKeys = ChunkedArray(repeating: nil, count: slotCount) }

  /// Slots with leases are below this number.
  var slotCount: Int { firstKeys.count }

  func count(at slot: Int) -> Int {
    guard slot < firstKeys.count, firstKeys[slot] != nil else { return 0 }
    return 1 + further(at: slot).count
  }

  /// The lease's keys, sorted.
  func keys(at slot: Int) -> [Bytes] {
    guard slot < firstKeys.count, let first = firstKeys[slot] else { return [] }
    let further = further(at: slot)
    return further.isEmpty ? [first] : further.union([first]).sorted()
  }

  func contains(at slot: Int, where isWanted: (Bytes) -> Bool) -> Bool {
    guard slot < firstKeys.count, let first = firstKeys[slot] else { return false }
    return isWanted(first) || further(at: slot).contains(where: isWanted)
  }

  private func further(at slot: Int) -> Set<Bytes> {
    let group = slot / Self.slotsPerGroup
    return group < furtherKeys.count ? furtherKeys[group][slot] ?? [] : []
  }

  /// Detaches and returns all keys of the slot, sorted.
  mutating func detachAll(at slot: Int) -> [Bytes] {
    let keys = keys(at: slot)
    if !keys.isEmpty { firstKeys[slot] = nil }
    if keys.count > 1 { furtherKeys[slot / Self.slotsPerGroup][slot] = nil }
    return keys
  }

  mutating func attach(_ key: consuming Bytes, at slot: Int) {
    while firstKeys.count <= slot { firstKeys.append(nil) }
    guard let first = firstKeys[slot] else {
      firstKeys[slot] = key
      return
    }
    if first != key { attachFurther(key, at: slot) }
  }

  /// Takes keys out of the buffer, whose leases are all in the same chunk of slots. Moves them, because a copy would fetch
  /// the key to count a reference.
  mutating func attach(_ keys: UnsafeMutableBufferPointer<KeyspaceLoader.Attachment>, at slots: [Int]) {
    guard let slot = slots.first else { return }
    let (chunk, offset) = ChunkedArray<Bytes?>.place(of: slot)
    let start = slot - offset
    firstKeys.chunks[chunk].withUnsafeMutableBufferPointer { firstKeys in
      for index in keys.indices { swap(&firstKeys[slots[index] - start], &keys[index].key) }
    }
    // What is left are the other keys of leases with several.
    for index in keys.indices {
      if let key = keys[index].key.take() { attach(key, at: slots[index]) }
    }
  }

  private mutating func attachFurther(_ key: Bytes, at slot: Int) {
    let group = slot / Self.slotsPerGroup
    while furtherKeys.count <= group { furtherKeys.append([:]) }
    furtherKeys[group][slot, default: []].insert(key)
  }

  mutating func detach(_ key: Bytes, at slot: Int) {
    guard slot < firstKeys.count, let first = firstKeys[slot] else { return }
    let group = slot / Self.slotsPerGroup
    guard group < furtherKeys.count, var further = furtherKeys[group].removeValue(forKey: slot) else {
      if first == key { firstKeys[slot] = nil }
      return
    }
    if first == key { firstKeys[slot] = further.popFirst() } else { further.remove(key) }
    if !further.isEmpty { furtherKeys[group][slot] = further }
  }

  /// The slots of the leases that a key has left and joined.
  struct Move {
    var left: Int?
    var joined: Int?
  }

  /// A put moves the key to the put's lease, if any; a delete detaches it.
  @discardableResult
  mutating func follow(_ event: KeyspaceEvent, in leases: LeaseTable) -> Move {
    let before = event.previousLease
    let after = event.kind == .put ? event.record.lease : 0
    guard before != after else { return Move() }
    let left = leases.slot(of: before)
    if let left { detach(event.record.key, at: left) }
    guard after != 0 else { return Move(left: left) }
    guard let joined = leases.slot(of: after) else {
      preconditionFailure("the keyspace accepted a put on lease \(after), which does not exist")
    }
    attach(event.record.key, at: joined)
    return Move(left: left, joined: joined)
  }
}
