import Keyspace

/// Determines how many records to request for the next page of a long scan. etcd counts all records after a page,
/// however small the page is: a million entries in pages of a thousand cost it half a billion steps. Pages therefore
/// grow while their records are small.
package struct WalkPage: Hashable, Sendable {
  package static let firstRecords: Int64 = 1_000
  private static let minRecords: Int64 = 100
  /// Far below the limit of one answer, because the next page's records may be larger.
  private static let bytesWanted: Int64 = 2 * 1024 * 1024
  private static let bookkeepingBytes = 64

  /// Number of records to request.
  package private(set) var limit: Int64
  private let most: Int64

  /// `most` is the largest page that the store should be asked for.
  package init(most: Int64) {
    self.most = most
    limit = min(Self.firstRecords, most)
  }

  /// Adapts the limit to the page that has arrived.
  package mutating func note(_ records: [KeyRecord]) {
    guard !records.isEmpty else { return }
    let bytes = records.reduce(0) { $0 + $1.key.count + $1.value.count + Self.bookkeepingBytes }
    let fitting = Self.bytesWanted * Int64(records.count) / Int64(bytes)
    limit = min(max(fitting, Self.minRecords), 2 * limit, most)
  }
}
