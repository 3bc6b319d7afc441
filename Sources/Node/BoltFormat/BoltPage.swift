import Primitives

/// An entry of a bucket: a key with its value, or a nested bucket under its name.
package struct BoltEntry: Sendable {
  package var key: ArraySlice<UInt8>
  package var content: Content

  package enum Content: Sendable {
    case value(ArraySlice<UInt8>)
    case bucket(BoltBucket)
  }
}

/// The location of a bucket's entries.
package enum BoltBucket: Sendable {
  /// The number of the bucket's root page.
  case tree(UInt64)
  /// The bucket's only page, without padding.
  case inline(ArraySlice<UInt8>)
}

/// A decoded leaf or branch page.
struct BoltPage: Sendable {
  let isLeaf: Bool
  let count: Int
  private let bytes: ArraySlice<UInt8>
  /// The page's number, for messages.
  private let id: UInt64

  /// - Parameter bytes: the page with its overflow pages.
  init(_ bytes: ArraySlice<UInt8>, id: UInt64) throws(BoltFailure) {
    self.bytes = bytes
    self.id = id
    let head = try Self.head(of: bytes, id: id)
    isLeaf = head.kind == BoltPageKind.leaf.rawValue
    count = Int(head.count)
    guard isLeaf || head.kind == BoltPageKind.branch.rawValue else {
      throw .damaged("database page \(id) is neither a leaf page nor a branch page")
    }
    guard isLeaf || count > 0 else { throw .damaged("branch page \(id) of the database has no child pages") }
  }

  static func head(
    of bytes: ArraySlice<UInt8>, id: UInt64
  ) throws(BoltFailure) -> (id: UInt64, kind: UInt16, count: UInt16, overflow: UInt32) {
    guard bytes.count >= BoltLayout.pageHeadBytes else { throw .damaged("database page \(id) is truncated") }
    return bytes.withUnsafeBytes {
      (
        UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)),
        UInt16(littleEndian: $0.loadUnaligned(fromByteOffset: 8, as: UInt16.self)),
        UInt16(littleEndian: $0.loadUnaligned(fromByteOffset: 10, as: UInt16.self)),
        UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
      )
    }
  }

  /// The child page of a branch.
  func child(at index: Int) throws(BoltFailure) -> UInt64 {
    let (_, low, high) = try words(at: index)
    return UInt64(low) | UInt64(high) << 32
  }

  /// The entry of a leaf.
  func entry(at index: Int) throws(BoltFailure) -> BoltEntry {
    let (first, keySize, valueSize) = try words(at: index)
    let place = Int(first.place)
    let start = bytes.startIndex + BoltLayout.pageHeadBytes + index * BoltLayout.elementBytes + place
    let middle = start + Int(keySize)
    let end = middle + Int(valueSize)
    guard end <= bytes.endIndex else {
      throw .damaged("entry \(index) of database page \(id) extends past the end of that page")
    }
    let value = bytes[middle..<end]
    guard first.flags & BoltLayout.bucketFlag != 0 else {
      return BoltEntry(key: bytes[start..<middle], content: .value(value))
    }
    return BoltEntry(key: bytes[start..<middle], content: .bucket(try bucket(value)))
  }

  private func bucket(_ value: ArraySlice<UInt8>) throws(BoltFailure) -> BoltBucket {
    guard value.count >= BoltLayout.bucketBytes else {
      throw .damaged("a bbolt bucket in database page \(id) is truncated")
    }
    let root = value.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }
    return root == 0 ? .inline(value.dropFirst(BoltLayout.bucketBytes)) : .tree(root)
  }

  /// The four words of an element. In a leaf: flags, place, key size, value size. In a branch: place, key size, child
  /// (two words).
  private func words(
    at index: Int
  ) throws(BoltFailure) -> (first: (flags: UInt32, place: UInt32), third: UInt32, fourth: UInt32) {
    let offset = BoltLayout.pageHeadBytes + index * BoltLayout.elementBytes
    guard offset + BoltLayout.elementBytes <= bytes.count else {
      throw .damaged("database page \(id) has fewer entries than its header says")
    }
    return bytes.withUnsafeBytes { raw in
      func word(_ number: Int) -> UInt32 {
        UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: offset + number * 4, as: UInt32.self))
      }
      return ((word(0), word(1)), word(2), word(3))
    }
  }
}
