/// The reason why a file cannot be read as a bbolt database.
package enum BoltFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The file has no valid bbolt head.
  case notBolt
  case damaged(String)
  /// An error from the disk.
  case unreadable(String)

  package var description: String {
    switch self {
    case .notBolt: "it has no valid bbolt database header"
    case .damaged(let what): what
    case .unreadable(let reason): reason
    }
  }
}

/// The source of a file's bytes.
package protocol BoltSource {
  var byteCount: Int { get }
  /// Exactly `count` bytes. The range must lie within `byteCount`.
  func bytes(at offset: Int, count: Int) throws(BoltFailure) -> [UInt8]
}

/// A bbolt database, read page by page. No process may write to it meanwhile.
package struct BoltFile<Source: BoltSource> {
  private let source: Source
  private let meta: BoltMeta

  /// The root bucket, which contains all others.
  package var root: BoltBucket { .tree(meta.rootPage) }

  package init(_ source: Source) throws(BoltFailure) {
    self.source = source
    guard let first = try Self.findMeta(in: source) else { throw .notBolt }
    let second = try Self.meta(at: first.pageBytes, in: source)
    let isSecondNewer = second.map { $0.pageBytes == first.pageBytes && $0.transaction > first.transaction } ?? false
    meta = isSecondNewer ? second ?? first : first
    guard meta.pageCount <= UInt64(source.byteCount / meta.pageBytes) else {
      throw .damaged("it has \(source.byteCount) bytes instead of \(meta.pageCount) pages of \(meta.pageBytes)")
    }
  }

  /// The first page's meta record, or the second page's if the first is damaged.
  private static func findMeta(in source: Source) throws(BoltFailure) -> BoltMeta? {
    if let meta = try meta(at: 0, in: source) { return meta }
    var pageBytes = BoltLayout.pageBytes.lowerBound
    while pageBytes <= BoltLayout.pageBytes.upperBound {
      if let meta = try meta(at: pageBytes, in: source), meta.pageBytes == pageBytes { return meta }
      pageBytes *= 2
    }
    return nil
  }

  private static func meta(at offset: Int, in source: Source) throws(BoltFailure) -> BoltMeta? {
    let length = BoltLayout.pageHeadBytes + BoltLayout.metaBytes
    guard offset + length <= source.byteCount else { return nil }
    return BoltMeta(decoding: try source.bytes(at: offset, count: length).dropFirst(BoltLayout.pageHeadBytes))
  }

  func page(_ id: UInt64) throws(BoltFailure) -> BoltPage {
    guard (BoltLayout.metaPages..<meta.pageCount).contains(id) else {
      throw .damaged("it refers to page \(id), but has only \(meta.pageCount) pages")
    }
    let offset = Int(id) * meta.pageBytes
    let bytes = try source.bytes(at: offset, count: meta.pageBytes)
    let head = try BoltPage.head(of: bytes[...], id: id)
    guard head.id == id else { throw .damaged("the header of page \(id) has the wrong page number \(head.id)") }
    guard head.overflow > 0 else { return try BoltPage(bytes[...], id: id) }
    guard UInt64(head.overflow) < meta.pageCount - id else {
      throw .damaged("database page \(id) extends past the end of the file")
    }
    let whole = try source.bytes(at: offset, count: (Int(head.overflow) + 1) * meta.pageBytes)
    return try BoltPage(whole[...], id: id)
  }

  /// A bucket of the root; nil when there is none with this name.
  package func bucket(_ name: String) throws(BoltFailure) -> BoltBucket? {
    var cursor = BoltCursor(self, root)
    while let entry = try cursor.next() {
      if case .bucket(let bucket) = entry.content, entry.key.elementsEqual(name.utf8) { return bucket }
    }
    return nil
  }

  /// The last entry of a bucket.
  package func last(of bucket: BoltBucket) throws(BoltFailure) -> BoltEntry? {
    var page = try top(of: bucket)
    for _ in 0..<BoltCursor<Source>.maxDepth {
      guard !page.isLeaf else { return page.count == 0 ? nil : try page.entry(at: page.count - 1) }
      page = try self.page(try page.child(at: page.count - 1))
    }
    throw .damaged("its database pages lead in a circle")
  }

  func top(of bucket: BoltBucket) throws(BoltFailure) -> BoltPage {
    switch bucket {
    case .tree(let id): return try page(id)
    case .inline(let bytes):
      let page = try BoltPage(bytes, id: 0)
      guard page.isLeaf else { throw .damaged("an inline bbolt bucket refers to child pages, which is not allowed") }
      return page
    }
  }
}

/// Visits a bucket's entries in the order of their keys and verifies that order. Holds one page of each level of the
/// tree.
package struct BoltCursor<Source: BoltSource> {
  /// More than the depth of any valid tree: each page has room for several children.
  static var maxDepth: Int { 64 }

  private let file: BoltFile<Source>
  private let bucket: BoltBucket
  /// One element per level, from the root page down, with the next index to visit.
  private var path: [(page: BoltPage, next: Int)] = []
  private var hasBegun = false
  private var last: ArraySlice<UInt8>?

  package init(_ file: BoltFile<Source>, _ bucket: BoltBucket) {
    self.file = file
    self.bucket = bucket
  }

  /// Returns nil after the last entry.
  package mutating func next() throws(BoltFailure) -> BoltEntry? {
    if !hasBegun {
      hasBegun = true
      path.append((try file.top(of: bucket), 0))
    }
    while let (page, next) = path.last {
      guard next < page.count else {
        path.removeLast()
        continue
      }
      path[path.count - 1].next += 1
      if page.isLeaf {
        let entry = try page.entry(at: next)
        if let last, !last.lexicographicallyPrecedes(entry.key) {
          throw .damaged("the keys of a bbolt bucket are not in ascending order")
        }
        last = entry.key
        return entry
      }
      guard path.count < Self.maxDepth else { throw .damaged("its database pages lead in a circle") }
      path.append((try file.page(try page.child(at: next)), 0))
    }
    return nil
  }
}
