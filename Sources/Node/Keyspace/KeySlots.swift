import CPrefetch
import Primitives

/// Up to `capacity` keys in order, each with an item, in one block of memory that is laid out for a fast search:
///
///     heads     eight bytes a key, which the search compares
///     entries   the keys, which have buffers of their own, and the items
///
/// A plain binary search would miss the cache at every probe. Adjacent keys nearly always share a prefix and differ in
/// the bytes after it. So the slots store the length of the shared prefix and, for each key, the next eight bytes as a
/// big-endian integer (its *head*, zero-padded). A search compares the prefix once, then integers, and whole keys only
/// if heads are equal. A change of one key thus touches only a few cache lines.
struct KeySlots<Item>: ~Copyable {
  private struct Entry {
    var key: Bytes
    var item: Item
  }

  /// Allocators give 4,096 and 2,048 bytes for slots of histories and of nodes. With 15 bytes for the alignment, this
  /// number just fits.
  static var capacity: Int { 84 }

  private(set) var count = 0
  /// The place of the last insertion, and how many before it were at the places before.
  private var lastInsertion = 0
  private var runLength = 0
  /// From this length on, a run is expected to continue.
  private static var longRun: Int { 8 }
  /// The number of leading bytes that all keys share, or fewer: it stays a valid lower bound when keys are removed.
  private var sharedCount = 0
  private let heads: UnsafeMutablePointer<UInt64>
  /// The first `count` are initialized.
  private let entries: UnsafeMutablePointer<Entry>

  init() {
    let headsBytes = Self.capacity * MemoryLayout<UInt64>.stride
    let memory = UnsafeMutableRawPointer.allocate(
      byteCount: headsBytes + Self.capacity * MemoryLayout<Entry>.stride, alignment: 16)
    heads = memory.bindMemory(to: UInt64.self, capacity: Self.capacity)
    entries = (memory + headsBytes).bindMemory(to: Entry.self, capacity: Self.capacity)
  }

  deinit {
    entries.deinitialize(count: count)
    UnsafeMutableRawPointer(heads).deallocate()
  }

  /// A copy that references the same keys.
  func duplicate() -> KeySlots {
    var copy = KeySlots()
    copy.heads.update(from: heads, count: count)
    copy.entries.initialize(from: entries, count: count)
    copy.count = count
    copy.sharedCount = sharedCount
    (copy.lastInsertion, copy.runLength) = (lastInsertion, runLength)
    return copy
  }

  var isFull: Bool { count == Self.capacity }

  func key(at index: Int) -> Bytes {
    assert(index < count)
    return entries[index].key
  }

  subscript(index: Int) -> Item {
    @inline(__always) _read {
      assert((0..<count).contains(index))
      yield entries[index].item
    }
    @inline(__always) _modify {
      assert((0..<count).contains(index))
      yield &(entries + index).pointee.item
    }
  }

  /// The memory of an item, valid until a key is inserted or removed.
  @inline(__always)
  func item(at index: Int) -> UnsafeMutablePointer<Item> {
    assert((0..<count).contains(index))
    // Readers call this too, and `&` would be a write access beside other threads. The item is the entry's last field.
    let offset = MemoryLayout<Entry>.size - MemoryLayout<Item>.size
    return (UnsafeMutableRawPointer(entries + index) + offset).assumingMemoryBound(to: Item.self)
  }
}

// MARK: - Search

extension KeySlots {
  /// The index of the first key that is not below `key`, and whether it is `key` itself.
  @inline(__always)
  func search(_ key: Bytes) -> (index: Int, isFound: Bool) {
    guard count > 0 else { return (0, false) }
    let order = sharedCount > 0 ? Self.compare(key, prefixOf: entries[0].key, count: sharedCount) : 0
    if order != 0 { return (order < 0 ? 0 : count, false) }
    return searchByHead(key)
  }

  /// The index of `key` itself. It need not check the shared prefix: if a whole key is equal, its head is too.
  @inline(__always)
  func index(of key: Bytes) -> Int? {
    let (index, isFound) = searchByHead(key)
    return isFound ? index : nil
  }

  /// The key as stored here, and the memory of its item (see `item(at:)`).
  @inline(__always)
  func find(_ key: Bytes) -> (key: Bytes, item: UnsafeMutablePointer<Item>)? {
    guard let index = index(of: key) else { return nil }
    return (entries[index].key, item(at: index))
  }

  /// The index of the last key at or below `key`; 0 when all keys are above.
  @inline(__always)
  func lastIndex(notAbove key: Bytes) -> Int {
    let (index, isFound) = search(key)
    return isFound ? index : max(0, index - 1)
  }

  /// Like `search`, for a key that shares the prefix. For other keys `isFound` is false and the index is meaningless.
  @inline(__always)
  private func searchByHead(_ key: Bytes) -> (index: Int, isFound: Bool) {
    let head = Self.head(of: key, behind: sharedCount)
    // Check every eighth head, then those between. A binary search would wait for memory at each step; these loads are
    // independent of each other.
    var low = 0
    var last = 7
    while last < count {
      low += heads[last] < head ? 8 : 0
      last += 8
    }
    while low < count, heads[low] < head { low += 1 }
    var high = low
    while high < count, heads[high] == head { high += 1 }
    while low < high {
      let middle = (low + high) / 2
      let order = entries[middle].key.compare(key)
      if order == 0 { return (middle, true) }
      if order < 0 { low = middle + 1 } else { high = middle }
    }
    return (low, false)
  }
}

// MARK: - Loading ahead (see `KeyIndex.prefetch`)

extension KeySlots {
  func prefetchHeads() { leasehold_prefetch(heads, count * MemoryLayout<UInt64>.stride) }

  func prefetchEntry(at index: Int) { leasehold_prefetch(entries + index, MemoryLayout<Entry>.size) }

  /// The index that the key has if it is here, and if no other key has the same head.
  func likelyIndex(of key: UnsafeRawBufferPointer) -> Int { headCount(below: Self.head(of: key, behind: sharedCount)) }

  /// The memory of a key. A copy of the key would wait for it, to count the reference.
  @inline(__always)
  func keyAddress(at index: Int) -> UnsafeRawPointer? { entries[index].key.array.withUnsafeBytes { $0.baseAddress } }

  /// Like `lastIndex(notAbove:)`, for a key that shares the prefix.
  ///
  /// Heads are equal in the branches at the ends of a cache's range: there, all keys share only the sidecar's prefix, and
  /// the cache's name follows. The root is always one of these.
  func likelyIndex(notAbove key: UnsafeRawBufferPointer) -> Int {
    let head = Self.head(of: key, behind: sharedCount)
    var end = headCount(below: head &+ 1)
    guard end > 0, heads[end - 1] == head else { return max(0, end - 1) }
    var begin = headCount(below: head)
    while begin < end {
      let middle = (begin + end) / 2
      let isAbove = entries[middle].key.array.withUnsafeBytes { Bytes.compare($0, key) > 0 }
      if isAbove { end = middle } else { begin = middle + 1 }
    }
    return max(0, end - 1)
  }

  /// Does not branch on heads: the processor would guess wrong, and wait, instead of going on with the next key.
  private func headCount(below limit: UInt64) -> Int {
    var low = 0
    var last = 7
    while last < count {
      low += heads[last] < limit ? 8 : 0
      last += 8
    }
    var below = low
    for index in low..<min(low + 7, count) { below += heads[index] < limit ? 1 : 0 }
    return below
  }
}

// MARK: - Changes

extension KeySlots {
  /// - Parameter index: the position returned by `search`. The key must not exist yet, and there must be room for it.
  mutating func insert(_ key: Bytes, _ item: Item, at index: Int) {
    precondition(count < Self.capacity && (0...count).contains(index))
    let stillShared = count > 0 ? Self.sharedPrefixCount(key, entries[0].key, limit: sharedCount) : key.count
    if stillShared != sharedCount { share(stillShared) }
    (heads + index + 1).update(from: heads + index, count: count - index)
    (entries + index + 1).moveInitialize(from: entries + index, count: count - index)
    heads[index] = Self.head(of: key, behind: sharedCount)
    (entries + index).initialize(to: Entry(key: key, item: item))
    count += 1
    runLength = index == lastInsertion + 1 ? runLength + 1 : 0
    lastInsertion = index
  }

  /// Like `insert`, but splits full slots and returns the upper half. When keys arrive in order, at the end or between
  /// two others, only what is above the new key moves to the upper slots, so that full slots remain.
  mutating func insertOrSplit(_ key: Bytes, _ item: Item, at index: Int) -> KeySlots? {
    guard count == Self.capacity else {
      insert(key, item, at: index)
      return nil
    }
    let isAppending = index == count
    let isRun = runLength >= Self.longRun && index == lastInsertion + 1
    let cut = isAppending || isRun ? index : count / 2
    var upper = KeySlots()
    move(from: cut, to: &upper)
    if isAppending || index > cut { upper.insert(key, item, at: index - cut) } else { insert(key, item, at: index) }
    return upper
  }

  mutating func remove(at index: Int) {
    precondition(index < count)
    (entries + index).deinitialize(count: 1)
    count -= 1
    (heads + index).update(from: heads + index + 1, count: count - index)
    (entries + index).moveInitialize(from: entries + index + 1, count: count - index)
  }

  /// Moves everything from `index` on to the end of `other`, whose keys must all be lower.
  mutating func move(from index: Int, to other: inout KeySlots) {
    let moved = count - index
    precondition(moved >= 0 && other.count + moved <= Self.capacity)
    let wasEmpty = other.count == 0
    (other.heads + other.count).update(from: heads + index, count: moved)
    (other.entries + other.count).moveInitialize(from: entries + index, count: moved)
    other.count += moved
    count = index
    if wasEmpty {
      other.sharedCount = sharedCount
      other.sharpen()
    } else {
      other.share(other.commonPrefixCount)
    }
    sharpen()
  }

  /// Replaces the first key by `key`, which must not be above it.
  mutating func lowerFirst(to key: Bytes) {
    entries[0].key = key
    share(commonPrefixCount)
  }

  /// Fewer keys may share a longer prefix. Recomputing the heads reads every key, so it is done only when the first and
  /// the last head agree in their upper half and no longer distinguish the keys well.
  private mutating func sharpen() {
    guard count > 0, (heads[0] ^ heads[count - 1]).leadingZeroBitCount >= UInt64.bitWidth / 2 else { return }
    share(commonPrefixCount)
  }

  private var commonPrefixCount: Int {
    guard count > 0 else { return 0 }
    return Self.sharedPrefixCount(entries[0].key, entries[count - 1].key, limit: .max)
  }

  private mutating func share(_ count: Int) {
    sharedCount = count
    for index in 0..<self.count { heads[index] = Self.head(of: entries[index].key, behind: count) }
  }
}

// MARK: - Prefixes and heads

extension KeySlots {
  /// The order of `key` relative to keys that begin with the first `count` bytes of `other`; 0 when it begins with them
  /// too.
  private static func compare(_ key: Bytes, prefixOf other: Bytes, count: Int) -> Int {
    let shared = sharedPrefixCount(key, other, limit: count)
    if shared == count { return 0 }
    return shared == key.count || key[shared] < other[shared] ? -1 : 1
  }

  @inline(__always)
  private static func head(of key: Bytes, behind skipped: Int) -> UInt64 {
    key.array.withUnsafeBytes { head(of: $0, behind: skipped) }
  }

  @inline(__always)
  private static func head(of key: UnsafeRawBufferPointer, behind skipped: Int) -> UInt64 {
    if key.count >= skipped + 8 {
      return UInt64(bigEndian: key.loadUnaligned(fromByteOffset: skipped, as: UInt64.self))
    }
    var head: UInt64 = 0
    var shift: UInt64 = 56
    var offset = skipped
    while offset < key.count {
      head |= UInt64(key[offset]) << shift
      shift &-= 8
      offset += 1
    }
    return head
  }

  private static func sharedPrefixCount(_ left: Bytes, _ right: Bytes, limit: Int) -> Int {
    left.array.withUnsafeBytes { left in
      right.array.withUnsafeBytes { right in
        let end = min(limit, left.count, right.count)
        var count = 0
        while count + 8 <= end {
          let difference =
            left.loadUnaligned(fromByteOffset: count, as: UInt64.self)
            ^ right.loadUnaligned(fromByteOffset: count, as: UInt64.self)
          guard difference == 0 else { return count + UInt64(littleEndian: difference).trailingZeroBitCount / 8 }
          count += 8
        }
        while count < end, left[count] == right[count] { count += 1 }
        return count
      }
    }
  }
}
