import Primitives

/// A dictionary for millions of keys. It stores them packed and end to end, in a third of the memory of an allocation
/// for each. The slots are `0..<count`, and a removal moves the last one.
package struct KeyTable<Value: Sendable>: Sendable {
  private struct Place {
    let chunk: UInt32
    let start: UInt16
    let length: UInt16
  }

  /// With the head of an array, that fits into 64 KiB.
  private static var chunkBytes: Int { 65_000 }

  package private(set) var count = 0
  private var slots = ChunkedArray<(value: Value, place: Place)>()
  private var index = SlotIndex()
  private var chunks: [[UInt8]] = []
  /// The bytes of the chunks that belong to present keys.
  private var keyBytes = 0

  package init() {}

  package func key(at slot: Int) -> Bytes { Bytes(PackedKey.unpack(bytes(at: slot))) }

  package subscript(slot slot: Int) -> Value {
    get { slots[slot].value }
    set { slots[slot].value = newValue }
  }

  package func slot(of key: Bytes) -> Int? {
    PackedKey.with(key.array) { slot(of: $0, hash: Self.hash($0)) }
  }

  private func slot(of packed: UnsafeRawBufferPointer, hash: UInt32) -> Int? {
    index.slot(of: hash) { slot in bytes(at: slot).withUnsafeBytes { $0.elementsEqual(packed) } }
  }

  /// A new key gets this value. It must be shorter than a chunk.
  package mutating func slot(of key: Bytes, adding value: Value) -> Int {
    PackedKey.with(key.array) { slot(ofPacked: $0, adding: value) }
  }

  private mutating func slot(ofPacked packed: UnsafeRawBufferPointer, adding value: Value) -> Int {
    let hash = Self.hash(packed)
    if let known = slot(of: packed, hash: hash) { return known }
    let slot = (value, Self.store(packed, in: &chunks))
    if count < slots.count { slots[count] = slot } else { slots.append(slot) }
    index.insert(count, hash: hash)
    keyBytes += packed.count
    count += 1
    return count - 1
  }

  package mutating func remove(at slot: Int) {
    index.remove(slot, hash: bytes(at: slot).withUnsafeBytes(Self.hash))
    keyBytes -= Int(slots[slot].place.length)
    count -= 1
    if slot < count {
      let hash = bytes(at: count).withUnsafeBytes(Self.hash)
      index.remove(count, hash: hash)
      index.insert(slot, hash: hash)
      slots[slot] = slots[count]
    }
    if (chunks.count - 2) * Self.chunkBytes > 2 * keyBytes { pack() }
  }

  private mutating func pack() {
    var packed: [[UInt8]] = []
    for slot in 0..<count {
      let place = bytes(at: slot).withUnsafeBytes { Self.store($0, in: &packed) }
      slots[slot].place = place
    }
    chunks = packed
  }

  private func bytes(at slot: Int) -> ArraySlice<UInt8> {
    let place = slots[slot].place
    return chunks[Int(place.chunk)][Int(place.start)..<Int(place.start) + Int(place.length)]
  }

  private static func store(_ key: UnsafeRawBufferPointer, in chunks: inout [[UInt8]]) -> Place {
    if chunks.isEmpty || chunks[chunks.count - 1].count + key.count > chunkBytes {
      chunks.append([])
      chunks[chunks.count - 1].reserveCapacity(chunkBytes)
    }
    let last = chunks.count - 1
    let place = Place(chunk: UInt32(last), start: UInt16(chunks[last].count), length: UInt16(key.count))
    chunks[last] += key
    return place
  }

  /// Clients choose the keys, so the hash has the secret seed of this process. No order depends on it.
  private static func hash(_ key: UnsafeRawBufferPointer) -> UInt32 {
    var hasher = Hasher()
    hasher.combine(bytes: key)
    return UInt32(truncatingIfNeeded: hasher.finalize())
  }
}
