import Keyspace
import Primitives
import SidecarCore

/// Reads a range page by page.
package struct StorePages {
  private let store: any SidecarStore
  /// Nil after the last page.
  private var query: RangeQuery?
  /// Nil if all pages have the same limit.
  private var size: WalkPage?

  /// - Parameters:
  ///   - limit: nil for pages that grow while their records are small.
  ///   - revision: 0 to read each page as it is at its time.
  package init(
    _ range: KeyRange, of store: any SidecarStore, limit: Int? = nil, revision: Int64 = 0, keysOnly: Bool = false
  ) {
    self.store = store
    size = limit == nil ? WalkPage(most: store.limits.maxWalkPage) : nil
    query = RangeQuery(range, revision: revision, limit: size?.limit ?? Int64(limit ?? 0))
    query?.keysOnly = keysOnly
  }

  /// After an error, the next call reads the same page.
  package mutating func next() async throws(SidecarStoreError) -> [KeyRecord]? {
    guard var query else { return nil }
    let page = try await store.range(query)
    self.query = nil
    size?.note(page.records)
    if page.more, let last = page.records.last, let rest = query.range.after(last.key) {
      (query.range, query.limit) = (rest, size?.limit ?? query.limit)
      self.query = query
    }
    return page.records
  }
}

extension SidecarStore {
  /// The store's present revision.
  func revision() async throws(SidecarStoreError) -> Int64 {
    try await range(RangeQuery(.single(layout.format))).revision
  }

  /// Whether any cache has an entry.
  package func hasEntries() async throws(SidecarStoreError) -> Bool {
    try await !range(RangeQuery(.prefix(layout.allRecords), limit: 1)).records.isEmpty
  }

  /// Reads every record of a range at the revision of the first page. Also returns that revision.
  package func all(
    _ range: KeyRange, keysOnly: Bool = false
  ) async throws(SidecarStoreError) -> (records: [KeyRecord], revision: Int64) {
    var query = RangeQuery(range, limit: Int64(Limits.maxListPage))
    query.keysOnly = keysOnly
    var first = try await self.range(query)
    if first.more, let rest = first.records.last.flatMap({ range.after($0.key) }) {
      var pages = StorePages(rest, of: self, revision: first.revision, keysOnly: keysOnly)
      while let records = try await pages.next() { first.records += records }
    }
    return (first.records, first.revision)
  }
}

extension KeyRange {
  /// The part of the range after a key.
  func after(_ key: Bytes) -> KeyRange? {
    switch self {
    case .halfOpen(_, let end): .halfOpen(start: key.successor, end: end)
    case .from: .from(key.successor)
    case .single: nil
    }
  }
}
