import Keyspace
import Primitives

/// A lease to grant together with a change.
package struct EntryLease: Hashable, Sendable {
  package var id: LeaseID
  /// The whole time granted: the entry's TTL, window and jitter.
  package var ttlMilliseconds: Int64
  /// The window's share of the granted time. Hits within it need no renewal.
  package var windowMilliseconds: Int64
  /// How much longer a shared lease may run, in addition to the window.
  package var gridMilliseconds: Int64

  package init(id: LeaseID, ttlMilliseconds: Int64, windowMilliseconds: Int64 = 0, gridMilliseconds: Int64 = 0) {
    self.id = id
    self.ttlMilliseconds = ttlMilliseconds
    self.windowMilliseconds = windowMilliseconds
    self.gridMilliseconds = gridMilliseconds
  }

  /// A lease for the rest of an entry's time. A shared one may run longer by a sixteenth of the window.
  package init(id: LeaseID, rest milliseconds: Int64, _ terms: LeaseTerms) {
    self.init(id: id, ttlMilliseconds: milliseconds, gridMilliseconds: terms.windowMilliseconds / 16)
  }

  package init(id: LeaseID, terms: LeaseTerms) {
    self.init(
      id: id, ttlMilliseconds: terms.grantedMilliseconds, windowMilliseconds: terms.windowMilliseconds)
  }
}

/// One guarded step of one entry: the record before and after it, and the transaction that applies it completely or not
/// at all.
package struct EntryChange: Hashable, Sendable {
  package var entry: EntryName
  package var before: EntryRecord?
  package var after: EntryRecord?
  package var comparisons: [Comparison]
  package var grants: [EntryLease]
  package var operations: [Operation]
  /// Written before the change, whether or not that succeeds, because referenced entries must know of this entry first.
  package var preparation: [Operation] = []
  /// What the entry refers to has yet to be read: see `EntryPlanner.mustRead`.
  package var isUnread = false
  /// The change adds an entry or its attributes. Only such changes are refused at the store's quota.
  package var needsRoom: Bool {
    guard let after else { return false }
    return before.map { $0.refs != after.refs || $0.labels != after.labels } ?? true
  }
  /// Leases that lose their marker through this change.
  package var revokes: [LeaseID]

  package init(
    entry: EntryName, before: EntryRecord?, after: EntryRecord?, comparisons: [Comparison], grants: [EntryLease] = [],
    operations: [Operation], revokes: [LeaseID] = []
  ) {
    self.entry = entry
    self.before = before
    self.after = after
    self.comparisons = comparisons
    self.grants = grants
    self.operations = operations
    self.revokes = revokes
  }
}

/// An entry as stored: its record and its marker, read together.
package struct StoredEntry: Hashable, Sendable {
  package var entry: EntryName
  package var record: EntryRecord?
  /// The record's mod revision, which guards every change; 0 if there is no record.
  package var recordRevision: Int64 = 0
  package var marker: EntryMarker?
  package var markerRevision: Int64 = 0
  /// The lease by which the entry lives; 0 without a marker.
  package var lease: LeaseID = 0
  /// When the marker's lease ends or has ended, by the store's clock; nil if that was not read with the entry.
  package var leaseDeadlineMilliseconds: Int64?
  /// See `EndedEntry`.
  package var endedAtMilliseconds: Int64?
  /// The form in which it is stored, or in which it is to be stored next.
  package var form = EntryForm.pair
  /// The marker in the record, if that is on a lease. Unlike `marker`, it is also set when the lease is over.
  var ownMarker: EntryMarker?

  /// The entry exists, but its record cannot be decoded.
  package private(set) var isUnreadable = false

  package init(absent entry: EntryName, form: EntryForm = .pair) {
    self.entry = entry
    self.form = form
  }

  package init(unreadable entry: EntryName) {
    self.entry = entry
    isUnreadable = true
  }

  /// - Parameters:
  ///   - marker: nil if the record is on a lease.
  ///   - form: that of an entry without a lease.
  ///   - isDue: the record is on a lease that is over.
  package init(
    _ entry: EntryName, record: KeyRecord?, marker: KeyRecord?, form: EntryForm = .pair, isDue: Bool = false
  ) throws(DecodingFailure) {
    self.entry = entry
    self.form = marker == nil ? form : .pair
    if let record {
      let (decoded, ownMarker) = try EntryRecord.decode(record.value)
      self.record = decoded
      recordRevision = record.modRevision
      guard record.lease == 0 else {
        // Another program may have put a record on a lease. The next hit grants a new one.
        self.ownMarker = ownMarker ?? EntryMarker(generation: decoded.generation, grantedMilliseconds: 0)
        self.form = .single
        if isDue { return }
        self.marker = self.ownMarker
        markerRevision = record.modRevision
        lease = record.lease
        return
      }
    }
    if let marker {
      self.marker = try EntryMarker(decoding: marker.value)
      markerRevision = marker.modRevision
      lease = marker.lease
      leaseDeadlineMilliseconds = self.marker?.deadlineMilliseconds
    }
  }

  /// Whether the entry is live and its lease has ended.
  package var isOver: Bool { record?.state == .live && marker == nil }

  /// Whether the entry is being evicted under this sequence number. Only then is the journal's item delivered.
  package func isEvicting(as sequence: UInt64) -> Bool {
    if case .evicting(sequence, _)? = record?.state { true } else { false }
  }

  /// Nil if the entry is not being evicted under this sequence number; otherwise as in `CursorAdvance.Eviction`.
  package func evictionRevision(as sequence: UInt64) -> Int64? {
    guard let record, isEvicting(as: sequence) else { return nil }
    return record.refs.isEmpty ? recordRevision : 0
  }
}

extension Comparison {
  /// No key of the range was written after `revision`.
  package static func isUnchanged(_ range: KeyRange, since revision: Int64) -> Comparison {
    Comparison(range, .less, .modRevision(revision + 1))
  }

  package static func isEmpty(_ range: KeyRange) -> Comparison { Comparison(range, .equal, .createRevision(0)) }

  package static func isAbsent(_ key: Bytes) -> Comparison {
    Comparison(.single(key), .equal, .createRevision(0))
  }

  /// The key has not changed since it was read; `revision` 0 means that it is absent.
  package static func isAt(_ key: Bytes, revision: Int64) -> Comparison {
    Comparison(.single(key), .equal, .modRevision(revision))
  }
}
