import Primitives

// The file format of bbolt, etcd's database; etcd's snapshots are copies of such a file. A file consists of pages of
// equal size; integers are little-endian:
//
//   page        id u64 · kind u16 · count u16 · overflow u32 · content. A page with much content goes on for `overflow`
//               more pages, which have no head of their own.
//   meta        pages 0 and 1: magic u32 · version u32 · page size u32 · flags u32 · root bucket · page of the free list u64 ·
//               number of pages u64 · transaction u64 · checksum u64. The valid one with the higher transaction counts.
//   bucket      root page u64 · sequence u64. Root page 0: the one page that it has follows at once.
//   leaf        count × (flags u32 · place u32 · key size u32 · value size u32) · keys and values
//   branch      count × (place u32 · key size u32 · child page u64) · keys, each the first one of its child
//   free list   count × page u64
//
// A place is an offset from the element that contains it. The root bucket contains the others by name: their flag is 1
// and their value is a bucket.

enum BoltLayout {
  static let magic: UInt32 = 0xed0c_daed
  static let version: UInt32 = 2

  static let pageHeadBytes = 16
  static let elementBytes = 16
  static let bucketBytes = 16
  static let metaBytes = 64
  static let metaBytesBeforeChecksum = 56
  static let metaPages: UInt64 = 2

  /// The valid page sizes; all are powers of two.
  static let pageBytes = 1024...65536
  static let bucketFlag: UInt32 = 1

  /// FNV-1a, 64 bits.
  static func checksum(_ bytes: ArraySlice<UInt8>) -> UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01b3 }
  }
}

enum BoltPageKind: UInt16 {
  case branch = 0x01
  case leaf = 0x02
  case meta = 0x04
  case freeList = 0x10
}

/// The content of a meta page.
struct BoltMeta: Hashable, Sendable {
  var pageBytes: Int
  var rootPage: UInt64
  var freeListPage: UInt64
  var pageCount: UInt64
  var transaction: UInt64

  /// Appends the checksum too.
  func encode(into writer: inout ByteWriter) {
    let start = writer.count
    writer.writeFixed(BoltLayout.magic)
    writer.writeFixed(BoltLayout.version)
    writer.writeFixed(UInt32(pageBytes))
    writer.writeFixed(UInt32(0))
    writer.writeFixed(rootPage)
    writer.writeFixed(UInt64(0))
    writer.writeFixed(freeListPage)
    writer.writeFixed(pageCount)
    writer.writeFixed(transaction)
    writer.writeFixed(BoltLayout.checksum(writer.bytes[start...]))
  }

  /// nil unless the bytes are a meta page's content with the right checksum.
  init?(decoding bytes: ArraySlice<UInt8>) {
    var reader = ByteReader(bytes)
    do throws(DecodingFailure) {
      let (magic, version) = (try reader.readFixed(UInt32.self), try reader.readFixed(UInt32.self))
      guard magic == BoltLayout.magic, version == BoltLayout.version else { return nil }
      pageBytes = Int(try reader.readFixed(UInt32.self))
      _ = try reader.readFixed(UInt32.self)
      rootPage = try reader.readFixed()
      _ = try reader.readFixed(UInt64.self)
      freeListPage = try reader.readFixed()
      pageCount = try reader.readFixed()
      transaction = try reader.readFixed()
      let checksum = BoltLayout.checksum(bytes.prefix(BoltLayout.metaBytesBeforeChecksum))
      guard try reader.readFixed() == checksum else { return nil }
    } catch { return nil }
    guard BoltLayout.pageBytes.contains(pageBytes), pageBytes.nonzeroBitCount == 1 else { return nil }
  }

  init(pageBytes: Int, rootPage: UInt64, freeListPage: UInt64, pageCount: UInt64, transaction: UInt64) {
    self.pageBytes = pageBytes
    self.rootPage = rootPage
    self.freeListPage = freeListPage
    self.pageCount = pageCount
    self.transaction = transaction
  }
}
