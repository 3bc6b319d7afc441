import Keyspace
import Primitives

/// Makes a pair a single record on the marker's lease. Deadline and TTL thus stay exactly as they are, and so do renewals
/// that sidecars remember. It is one transaction: a crash leaves one form or the other.
package struct PairConversion: Sendable {
  package let comparisons: [Comparison]
  package let operations: [Operation]

  /// Nil if the marker is not that of a live record.
  package init?(record: KeyRecord, marker: KeyRecord) {
    guard record.lease == 0, marker.lease != 0, let entry = try? EntryRecord(decoding: record.value),
      entry.state == .live, let held = try? EntryMarker(decoding: marker.value)
    else { return nil }
    comparisons = [
      .isAt(record.key, revision: record.modRevision), .isAt(marker.key, revision: marker.modRevision),
    ]
    operations = [
      .put(PutRequest(record.key, entry.encoded(with: held), lease: marker.lease)),
      .delete(DeleteRequest(.single(marker.key))),
    ]
  }
}
