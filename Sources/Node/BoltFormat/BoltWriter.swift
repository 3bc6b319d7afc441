import Primitives

/// The data that the head of a file needs about the later pages.
package struct BoltExtent: Hashable, Sendable {
  var rootPage: UInt64
  var freeListPage: UInt64
  var pageCount: UInt64
  /// The size of the whole file.
  package var byteCount: Int
}

/// Writes a bbolt database sequentially, from buckets and entries in the order of their keys. The first pages refer to
/// all others, so a writer that cannot seek back writes everything twice: first without an extent, which produces no
/// bytes, then with the extent that `finish` returned.
package struct BoltWriter: Sendable {
  package static let defaultPageBytes = 4096
  /// The transaction of a new database: its two heads have this one and the one before.
  private static let transaction: UInt64 = 2

  private let extent: BoltExtent?
  private var pages: BoltPages
  private var root = BoltTreeWriter()
  private var bucket = BoltTreeWriter()

  /// - Parameter extent: nil to measure the file.
  package init(pageBytes: Int = defaultPageBytes, extent: BoltExtent? = nil) {
    precondition(
      BoltLayout.pageBytes.contains(pageBytes) && pageBytes.nonzeroBitCount == 1, "pages of \(pageBytes) bytes")
    self.extent = extent
    pages = BoltPages(pageBytes: pageBytes, keepsBytes: extent != nil)
    guard let extent else { return }
    for id in 0..<BoltLayout.metaPages {
      var page = ByteWriter(reserving: pageBytes)
      page.writeFixed(id)
      page.writeFixed(BoltPageKind.meta.rawValue)
      page.writeFixed(UInt16(0))
      page.writeFixed(UInt32(0))
      BoltMeta(
        pageBytes: pageBytes, rootPage: extent.rootPage, freeListPage: extent.freeListPage, pageCount: extent.pageCount,
        transaction: Self.transaction - id
      ).encode(into: &page)
      page.bytes.append(contentsOf: repeatElement(0, count: pageBytes - page.count))
      pages.output.bytes += page.bytes
    }
  }

  /// Bytes that `takeOutput` will return.
  package var outputCount: Int { pages.output.count }

  /// The next bytes of the file, in whole pages.
  package mutating func takeOutput() -> [UInt8] {
    defer { pages.output = ByteWriter() }
    return pages.output.bytes
  }

  /// Appends to the bucket that the next `endBucket` names. Keys must rise.
  package mutating func append(_ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) {
    bucket.append(key, value, to: &pages)
  }

  /// Completes a bucket. Names must rise.
  package mutating func endBucket(_ name: String) {
    let value = bucket.finishBucket(&pages)
    root.append(Array(name.utf8)[...], value[...], flags: BoltLayout.bucketFlag, to: &pages)
    bucket = BoltTreeWriter()
  }

  /// Completes the file. If the writer was given an extent, the result equals it.
  package mutating func finish() -> BoltExtent {
    let rootPage = root.finish(&pages)
    let freeListPage = pages.append(BoltPageContent(), .freeList)
    let found = BoltExtent(
      rootPage: rootPage, freeListPage: freeListPage, pageCount: pages.next,
      byteCount: Int(pages.next) * pages.pageBytes)
    precondition(extent == nil || extent == found, "a file was measured with other content than it is written with")
    return found
  }
}
