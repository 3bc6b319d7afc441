import LogStorage

/// A state file that ends before the last page of which its head knows. LMDB does not write pages that one transaction
/// has taken and released again. So the file is sound if all pages behind its end are in the free list.
///
/// The free list is read from the file, not from the map, where a missing page would end the process. It is a tree like
/// all of LMDB's databases:
///
///     page:    number u64 · 2 bytes · flags u16 · end of the places u16 · 2 bytes · places of the nodes, u16 each
///     node:    low u16 · high u16 · flags u16 · key size u16 · key · record
///     branch:  low, high and flags are the number of the child page
///     leaf:    low and high are the record's size. A large record is a page number; the record is there, behind the head
///     record:  count u64 · that many page numbers u64
struct ShortFile {
  private static let headBytes = 16
  private static let nodeBytes = 8
  private static let leafFlag: UInt16 = 0x02
  private static let largeFlag: UInt16 = 0x01

  private let file: FileReader
  private let pageBytes: Int
  private let missing: Range<UInt64>
  private var free: Set<UInt64> = []
  /// Bounds the work on a damaged tree that leads in a circle.
  private var pagesLeft: UInt64

  /// Whether no page in use lies behind the file's end.
  static func isSound(_ file: FileReader, _ head: FileHead, fileBytes: Int) throws(DiskFailure) -> Bool {
    var short = ShortFile(file, head, fileBytes: fileBytes)
    guard !short.missing.isEmpty else { return true }
    guard let root = head.freeListRoot else { return false }
    return try short.read(pagesBelow: root, levels: head.freeListDepth) && short.free.count == short.missing.count
  }

  private init(_ file: FileReader, _ head: FileHead, fileBytes: Int) {
    self.file = file
    pageBytes = head.pageBytes
    let end = UInt64(fileBytes / head.pageBytes)
    missing = end..<max(end, head.lastPage + 1)
    pagesLeft = end
  }

  /// False if the tree is damaged or not in the file.
  private mutating func read(pagesBelow number: UInt64, levels: Int) throws(DiskFailure) -> Bool {
    guard levels > 0, pagesLeft > 0, let page = try bytes(ofPage: number, from: 0, count: pageBytes) else {
      return false
    }
    pagesLeft -= 1
    let isLeaf = page.load(UInt16.self, at: 10) & Self.leafFlag != 0
    let placesEnd = Int(page.load(UInt16.self, at: 12))
    guard isLeaf == (levels == 1), (Self.headBytes...pageBytes).contains(placesEnd) else { return false }
    for place in stride(from: Self.headBytes, to: placesEnd - 1, by: 2) {
      let node = Int(page.load(UInt16.self, at: place))
      guard node + Self.nodeBytes <= pageBytes else { return false }
      let (low, high) = (page.load(UInt16.self, at: node), page.load(UInt16.self, at: node + 2))
      let (flags, keySize) = (page.load(UInt16.self, at: node + 4), page.load(UInt16.self, at: node + 6))
      let word = UInt64(low) | UInt64(high) << 16
      if isLeaf {
        let start = node + Self.nodeBytes + Int(keySize)
        guard try readRecord(in: page, at: start, size: Int(word), isElsewhere: flags & Self.largeFlag != 0) else {
          return false
        }
      } else if try !read(pagesBelow: word | UInt64(flags) << 32, levels: levels - 1) {
        return false
      }
    }
    return true
  }

  private mutating func readRecord(
    in page: [UInt8], at start: Int, size: Int, isElsewhere: Bool
  ) throws(DiskFailure) -> Bool {
    guard start + (isElsewhere ? 8 : size) <= pageBytes else { return false }
    var record = page[start...]
    if isElsewhere {
      guard let found = try bytes(ofPage: page.load(UInt64.self, at: start), from: Self.headBytes, count: size) else {
        return false
      }
      record = found[...]
    }
    let numbers = Array(record.prefix(size))
    guard size >= 8, numbers.load(UInt64.self, at: 0) < UInt64(size / 8) else { return false }
    for place in 1..<Int(numbers.load(UInt64.self, at: 0)) + 1 {
      let number = numbers.load(UInt64.self, at: place * 8)
      if missing.contains(number) { free.insert(number) }
    }
    return true
  }

  /// nil if the file ends before.
  private func bytes(ofPage number: UInt64, from offset: Int, count: Int) throws(DiskFailure) -> [UInt8]? {
    guard number > 1, number < missing.lowerBound else { return nil }
    let start = Int(number) * pageBytes + offset
    guard start + count <= Int(missing.lowerBound) * pageBytes else { return nil }
    let bytes = try file.read(count, at: start)
    return bytes.count == count ? bytes : nil
  }
}

extension [UInt8] {
  /// In the machine's byte order. The caller has checked that the bytes are there.
  fileprivate func load<T: BitwiseCopyable>(_ type: T.Type, at offset: Int) -> T {
    withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: type) }
  }
}
