import Primitives
import SidecarCore

/// Remembers which entries were evicted, so that a later request for them is noticed. Its size is bounded: when it is
/// full, it keeps only every second entry, chosen by hash, and each of them stands for twice as many. Estimates stay
/// correct on average.
package struct GoneTable: Hashable, Sendable {
  package struct Entry: Hashable, Sendable {
    /// The last use, in seconds since 1970.
    package var usedAtSeconds: UInt32
    package var size: CompactSize
    /// It went for size, not for age.
    package var isSqueezed: Bool
    /// It had the policy's own TTL.
    package var isTypical: Bool

    package init(usedAtSeconds: UInt32, size: CompactSize, isSqueezed: Bool = false, isTypical: Bool = true) {
      self.usedAtSeconds = usedAtSeconds
      self.size = size
      self.isSqueezed = isSqueezed
      self.isTypical = isTypical
    }
  }

  private struct Slot: Hashable, Sendable {
    /// Half of the key's hash; 0 if the slot is empty. At most one request in 80,000 is taken for another.
    var tag: UInt32 = 0
    var entry = Entry(usedAtSeconds: 0, size: CompactSize())
  }

  private static let minBits = 10
  private let maxBits: Int
  private var bits: Int
  /// The entry is in the first free slot from its home on, which the tag's upper bits give.
  private var slots: [Slot]
  package private(set) var count = 0
  /// Only entries whose tag ends with this many zero bits are kept.
  private var skippedBits = 0

  /// The table has at most 2 to the power of `maxBits` slots.
  package init(maxBits: Int = 16) {
    self.maxBits = maxBits
    bits = min(Self.minBits, maxBits)
    slots = Array(repeating: Slot(), count: 1 << bits)
  }

  /// The number of evicted entries that each remembered one stands for.
  package var weight: Int64 { 1 << Int64(skippedBits) }

  private static func tag(_ hash: UInt64) -> UInt32 { max(1, UInt32(truncatingIfNeeded: hash >> 32)) }
  private func home(_ tag: UInt32) -> Int { Int(tag >> UInt32(32 - bits)) }
  private func isKept(_ tag: UInt32) -> Bool { tag & UInt32(weight - 1) == 0 }

  /// The slot with this tag, or the free slot where it belongs.
  private func position(of tag: UInt32) -> Int {
    var position = home(tag)
    while slots[position].tag != 0, slots[position].tag != tag { position = (position + 1) & (slots.count - 1) }
    return position
  }

  package mutating func insert(_ hash: UInt64, _ entry: Entry) {
    let tag = Self.tag(hash)
    guard isKept(tag) else { return }
    put(Slot(tag: tag, entry: entry))
    if 4 * count > 3 * slots.count { makeRoom() }
  }

  private mutating func put(_ slot: Slot) {
    let position = position(of: slot.tag)
    if slots[position].tag == 0 { count += 1 }
    slots[position] = slot
  }

  private mutating func makeRoom() {
    if bits < maxBits { bits += 1 } else { skippedBits += 1 }
    rebuild { _ in true }
  }

  private mutating func rebuild(keeping isWanted: (Entry) -> Bool) {
    let old = slots
    slots = Array(repeating: Slot(), count: 1 << bits)
    count = 0
    for slot in old where slot.tag != 0 && isKept(slot.tag) && isWanted(slot.entry) { put(slot) }
  }

  /// Forgets entries that were last used before this time.
  package mutating func forget(usedBeforeSeconds oldest: UInt32) { rebuild { $0.usedAtSeconds >= oldest } }

  /// Returns the entry and forgets it, because it is back.
  package mutating func take(_ hash: UInt64) -> Entry? {
    var hole = position(of: Self.tag(hash))
    guard slots[hole].tag != 0 else { return nil }
    let entry = slots[hole].entry
    count -= 1
    // Later entries of the same run move up, unless their home lies behind the hole.
    var position = hole
    while true {
      position = (position + 1) & (slots.count - 1)
      guard slots[position].tag != 0 else { break }
      let distance = (position - home(slots[position].tag)) & (slots.count - 1)
      if distance >= (position - hole) & (slots.count - 1) {
        slots[hole] = slots[position]
        hole = position
      }
    }
    slots[hole] = Slot()
    return entry
  }

  // MARK: Coding

  private static let squeezedBit: UInt8 = 1
  private static let typicalBit: UInt8 = 2

  func encode(into writer: inout ByteWriter) {
    writer.writeByte(UInt8(skippedBits))
    writer.writeCount(count)
    for slot in slots where slot.tag != 0 {
      writer.writeFixed(slot.tag)
      writer.writeFixed(slot.entry.usedAtSeconds)
      writer.writeFixed(slot.entry.size.bitPattern)
      writer.writeByte(
        (slot.entry.isSqueezed ? Self.squeezedBit : 0) | (slot.entry.isTypical ? Self.typicalBit : 0))
    }
  }

  /// A full table becomes smaller by itself.
  init(decoding reader: inout ByteReader) throws(DecodingFailure) {
    self.init()
    let at = reader.offset
    skippedBits = Int(try reader.readByte())
    guard skippedBits < 32 else { throw .malformed(offset: at, "a sample of nothing") }
    let storedCount = try reader.readCount(minimumSize: 13)
    // The entries come in the order of their homes, and would pile up at the beginning of a table that still grows.
    while bits < maxBits, 4 * storedCount > 3 * slots.count { makeRoom() }
    for _ in 0..<storedCount {
      let tag: UInt32 = try reader.readFixed()
      let used: UInt32 = try reader.readFixed()
      let size = CompactSize(bitPattern: try reader.readFixed())
      let bits = try reader.readByte()
      guard let size, tag != 0 else { throw .malformed(offset: reader.offset, "not an evicted entry") }
      insert(
        UInt64(tag) << 32,
        Entry(
          usedAtSeconds: used, size: size, isSqueezed: bits & Self.squeezedBit != 0,
          isTypical: bits & Self.typicalBit != 0))
    }
  }
}
