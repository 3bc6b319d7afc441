import Keyspace
import Primitives

/// An entry as it is in a node's state, not decoded yet.
package struct RawEntry: Sendable {
  package var record: KeyRecord?
  package var marker: KeyRecord?
  package var form: EntryForm
  /// The record is on a lease that is over.
  package var isDue = false
  /// The deadline of the record's lease.
  package var deadlineMilliseconds: Int64?

  /// The record's lease, if the entry has one of its own; otherwise 0.
  package var lease: LeaseID { form == .single ? record?.lease ?? 0 : 0 }

  package func decoded(_ name: EntryName) throws(DecodingFailure) -> StoredEntry {
    var stored = try StoredEntry(name, record: record, marker: marker, form: form, isDue: isDue)
    stored.leaseDeadlineMilliseconds = deadlineMilliseconds
    return stored
  }
}

/// Entries that were found in a node's state. Their records are read without the state's lock, because that may wait for
/// the disk.
package struct LocatedEntries: Sendable {
  private let records: LocatedRecords
  /// Nil if there are no markers at all.
  private let markers: LocatedRecords?
  private let form: EntryForm

  /// - Parameters:
  ///   - keys: those of the records, in the order of `names`.
  ///   - form: that of new entries.
  package init(
    _ names: ArraySlice<EntryName>, keys: ArraySlice<Bytes>, in keyspace: Keyspace, _ layout: StoreLayout,
    form: EntryForm
  ) {
    records = keyspace.locate(keys)
    let hasMarkers = form == .pair || keyspace.mayHaveKeys(in: .prefix(layout.allMarkers))
    markers = hasMarkers ? keyspace.locate(names.map { layout.marker($0) }[...]) : nil
    self.form = form
  }

  /// Reads the entries, in the order of their names. Whether they are due is not known yet.
  package func read() -> [RawEntry] {
    (0..<records.count).map { place in
      var entry = RawEntry(record: records[place], form: form)
      // A record on a lease of its own has no marker.
      if entry.record?.lease ?? 0 == 0 { entry.marker = markers?[place] }
      return entry
    }
  }
}
