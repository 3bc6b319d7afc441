import Keyspace
import Primitives

/// Finds pending evictions: records that are LIVE and have neither a lease nor a marker. Walks records and markers in
/// parallel, both in key order.
package struct OwedScan: Sendable {
  package struct Owed: Hashable, Sendable {
    package var entry: EntryName
    package var record: EntryRecord
    package var recordRevision: Int64
  }

  package private(set) var owed: [Owed] = []
  package private(set) var totals: [String: CacheTotals] = [:]
  /// Records that cannot be decoded. They are reported and left unchanged.
  package private(set) var unreadable: [(key: Bytes, reason: String)] = []
  /// An eviction that was decided earlier. Collected only for `cachesWithPending`.
  package struct Pending: Hashable, Sendable {
    package var entry: EntryName
    package var sequence: UInt64
    package var generation: UInt64
    package var decidedAtMilliseconds: Int64
  }

  package private(set) var pending: [Pending] = []

  /// A live entry, for counts by deadline.
  package struct Live: Hashable, Sendable {
    package var entry: EntryName
    package var record: EntryRecord
    /// The position of its marker among those of the page; nil without a marker.
    package var markerPlace: Int?
    /// The lease of the record itself; 0 for none.
    package var lease: LeaseID = 0
    /// The marker in the record, if that is on a lease.
    package var ownMarker: EntryMarker?
  }

  private var live: [Live] = []
  private let layout: StoreLayout
  private let cachesWithPending: Set<String>
  private let collectsLive: Bool

  /// With `collectsLive`, call `takeLive` after each page.
  package init(layout: StoreLayout, cachesWithPending: Set<String> = [], collectsLive: Bool = false) {
    self.layout = layout
    self.cachesWithPending = cachesWithPending
    self.collectsLive = collectsLive
  }

  /// Adds one page: records in key order, and all marker keys for the same range of entries, in key order.
  package mutating func add(records: [KeyRecord], markerKeys: [Bytes]) {
    var markers = markerKeys[...]
    let recordPrefixCount = layout.allRecords.count
    let markerPrefixCount = layout.allMarkers.count
    for stored in records {
      guard let entry = layout.entry(of: stored.key) else {
        unreadable.append((stored.key, "not the key of an entry"))
        continue
      }
      let (record, ownMarker): (EntryRecord, EntryMarker?)
      do { (record, ownMarker) = try EntryRecord.decode(stored.value) } catch {
        unreadable.append((stored.key, "\(error)"))
        continue
      }
      totals[entry.cache, default: CacheTotals()].add(record)
      if case .evicting(let sequence, _) = record.state, cachesWithPending.contains(entry.cache) {
        pending.append(
          Pending(
            entry: entry, sequence: sequence, generation: record.generation,
            decidedAtMilliseconds: record.evictedAtMilliseconds))
      }
      let path = stored.key.array[recordPrefixCount...]
      while let marker = markers.first, marker.array[markerPrefixCount...].lexicographicallyPrecedes(path) {
        markers = markers.dropFirst()
      }
      let isMarked = markers.first.map { $0.array[markerPrefixCount...] == path } ?? false
      if collectsLive, record.state == .live {
        live.append(
          Live(
            entry: entry, record: record, markerPlace: isMarked ? markers.startIndex : nil,
            lease: stored.lease, ownMarker: stored.lease == 0 ? nil : ownMarker))
      }
      if !isMarked, stored.lease == 0, record.state == .live {
        owed.append(Owed(entry: entry, record: record, recordRevision: stored.modRevision))
      }
    }
  }

  /// The range of markers for a page of records, from the first to the last entry, both included.
  package func markerRange(for records: [KeyRecord]) -> KeyRange? {
    guard let first = records.first, let last = records.last else { return nil }
    let count = layout.allRecords.count
    return .halfOpen(
      start: layout.allMarkers + Bytes(first.key.array[count...]),
      end: (layout.allMarkers + Bytes(last.key.array[count...])).successor)
  }

  /// In the order of the records.
  package mutating func takeLive() -> [Live] {
    defer { live = [] }
    return live
  }

  package mutating func takePending() -> [Pending] {
    defer { pending = [] }
    return pending
  }

  package mutating func takeOwed() -> [Owed] {
    defer { owed = [] }
    return owed
  }
}
