import Keyspace
import Primitives

/// How an entry is stored. Entries of both forms may be in one store.
package enum EntryForm: Hashable, Sendable {
  /// The record has no lease. A second key, the marker, has it. On etcd, entries share leases.
  case pair
  /// The record itself is on the entry's lease, which ends when the record leaves it. Only on Leasehold's own node.
  case single
}

/// The operations on an entry that depend on its form.
extension StoredEntry {
  /// Hold if the entry is as it was read.
  package func isUnchanged(_ layout: StoreLayout) -> [Comparison] {
    let record = Comparison.isAt(layout.record(entry), revision: recordRevision)
    return form == .single ? [record] : [record, .isAt(layout.marker(entry), revision: markerRevision)]
  }

  /// Puts the entry on a lease. The record of a pair is written only if `writesRecord` is true.
  func placing(
    _ after: EntryRecord, _ marker: EntryMarker, on lease: LeaseID, writesRecord: Bool, _ layout: StoreLayout
  ) -> [Operation] {
    if form == .single { return [.put(PutRequest(layout.record(entry), after.encoded(with: marker), lease: lease))] }
    let put = Operation.put(PutRequest(layout.marker(entry), marker.encoded(), lease: lease))
    return writesRecord ? [put, .put(PutRequest(layout.record(entry), after.encoded()))] : [put]
  }

  /// Writes the record of a live entry, whose lease stays as it is.
  func writing(_ after: EntryRecord, _ layout: StoreLayout) -> Operation {
    guard let ownMarker else { return .put(PutRequest(layout.record(entry), after.encoded())) }
    var put = PutRequest(layout.record(entry), after.encoded(with: ownMarker))
    put.ignoresLease = true
    return .put(put)
  }

  package func deleting(_ layout: StoreLayout) -> [Operation] {
    let record = Operation.delete(DeleteRequest(.single(layout.record(entry))))
    return form == .single ? [record] : [record, .delete(DeleteRequest(.single(layout.marker(entry))))]
  }

  /// Takes a record off the lease that is over. The entry is then a pending eviction.
  package func released(_ layout: StoreLayout) -> PutUnchangedRequest.Item? {
    guard let record, let ownMarker else { return nil }
    return PutUnchangedRequest.Item(
      layout.record(entry), modRevision: recordRevision, value: record.encoded(with: ownMarker))
  }

  /// The lease that has to be revoked when the entry leaves it.
  package var leftLeases: [LeaseID] { form == .single || lease == 0 ? [] : [lease] }
}
