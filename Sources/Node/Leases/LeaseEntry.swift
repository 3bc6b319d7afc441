import Primitives

/// One lease in the table: 32 bytes, half a cache line, so that a renewal touches only one line.
struct LeaseEntry: Sendable {
  /// 0 when the slot is free.
  var id: LeaseID
  /// On the lease clock.
  var deadlineMilliseconds: Int64
  /// The TTL, negative for a kept lease: the mark takes no memory of its own.
  private var markedTTL: Int64
  /// The neighbours in the wheel's list. `next` is `Slot.none` at the end (in a free slot it chains the free ones);
  /// `previous` of a list's first lease is the list's number with `Slot.listFlag` set.
  var next: UInt32
  var previous: UInt32

  init(id: LeaseID, deadlineMilliseconds: Int64, ttlMilliseconds: Int64, next: UInt32, previous: UInt32) {
    self.id = id
    self.deadlineMilliseconds = deadlineMilliseconds
    markedTTL = ttlMilliseconds
    self.next = next
    self.previous = previous
  }

  var ttlMilliseconds: Int64 { markedTTL < 0 ? -markedTTL : markedTTL }

  /// See `LeaseTable.keep`.
  var isKept: Bool {
    get { markedTTL < 0 }
    set { markedTTL = newValue ? -ttlMilliseconds : ttlMilliseconds }
  }
}

/// Positions in the table's record array, 31-bit numbers.
enum Slot {
  static let none = UInt32.max
  static let listFlag: UInt32 = 1 << 31
  static let limit = Int(listFlag)
}

/// Spreads IDs, which clients may choose in sequence, over 64 bits. The result is the same in every process.
@inline(__always)
func mixed(_ id: LeaseID) -> UInt64 {
  var bits = UInt64(bitPattern: id) &* 0x9e37_79b9_7f4a_7c15
  bits = (bits ^ (bits >> 32)) &* 0xd6e8_feb8_6659_fd93
  return bits ^ (bits >> 32)
}
