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

extension StoreLayout {
  /// What a transition that creates a marker must compare as well: it fails once entries have become single records.
  /// Otherwise a hit that was planned before could renew a lease on which the entry no longer depends. Nil if the
  /// transition creates no marker.
  /// - Parameter formatRevision: that of the key `format` when the sidecar began; 0 if it was absent.
  package func markerGuard(
    _ operations: [Operation], _ comparisons: [Comparison], formatRevision: Int64
  ) -> Comparison? {
    let createsMarker = operations.contains { operation in
      guard case .put(let put) = operation, put.lease != 0, put.key.hasPrefix(allMarkers) else { return false }
      return !comparisons.contains { $0.requiresPresence(of: put.key) }
    }
    return createsMarker ? .isUnchanged(.single(format), since: formatRevision) : nil
  }
}

extension Comparison {
  fileprivate func requiresPresence(of key: Bytes) -> Bool {
    guard case .modRevision(let revision) = target, revision > 0 else { return false }
    return result == .equal && range == .single(key)
  }
}
