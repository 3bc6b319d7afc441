import Keyspace
import Primitives

/// When the timeout of a confirmation began, and to which pipeline it belongs: the value of
/// `StoreLayout.confirmationTerms`. It has a key of its own, because sidecars up to 0.5 refuse a record with further fields.
package struct ConfirmationTerms: Hashable, Sendable {
  private static let version: UInt8 = 1

  package var start: StoreMoment
  package var pipeline: String?

  package init(start: StoreMoment, pipeline: String?) {
    self.start = start
    self.pipeline = pipeline
  }

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 48)
    writer.writeByte(Self.version)
    writer.writeSigned(start.storeMilliseconds)
    writer.writeSigned(start.wallMilliseconds)
    writer.writeText(pipeline ?? "")
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
    let store = try reader.readSigned()
    start = StoreMoment(store: store, wall: try reader.readSigned())
    let pipeline = try reader.readText()
    self.pipeline = pipeline.isEmpty ? nil : pipeline
    try reader.finish()
  }
}

/// A confirmation as stored, with all its keys. The terms and the details must not be read before the record.
///
/// A sidecar of 0.5 changes and deletes a record without its terms. The revisions tell which of them still apply.
package struct StoredConfirmation: Hashable, Sendable {
  package var id: String
  package var record: ManualConfirmation?
  package var recordRevision: Int64 = 0
  /// Tells apart the openings of one ID: the revision at which the record was created.
  package var opening: Int64 = 0
  package var marker: EntryMarker?
  package var markerRevision: Int64 = 0
  package var lease: LeaseID = 0
  /// Nil unless it is decided, and if a sidecar up to 0.8 has written the decision.
  package var details: DecisionDetails?
  var terms: ConfirmationTerms?
  private var termsRevision: Int64 = 0
  /// See `StoreLayout.askedMark`. Nil unless an asker has made this opening.
  var askedMark: KeyRecord?

  package init(
    _ id: String, record: KeyRecord?, marker: KeyRecord?, terms: KeyRecord?, details: KeyRecord? = nil,
    askedMark: KeyRecord? = nil
  ) throws(DecodingFailure) {
    self.id = id
    if let record {
      self.record = try ManualConfirmation(decoding: record.value)
      recordRevision = record.modRevision
      opening = record.createRevision
    }
    if let marker {
      self.marker = try EntryMarker(decoding: marker.value)
      markerRevision = marker.modRevision
      lease = marker.lease
    }
    if let terms {
      self.terms = try ConfirmationTerms(decoding: terms.value)
      termsRevision = terms.modRevision
    }
    // A sidecar up to 0.8 leaves the details of an earlier opening behind.
    if let details, details.modRevision == recordRevision {
      self.details = try DecisionDetails(decoding: details.value)
    }
    // A sidecar up to 0.12 leaves that of an earlier opening behind.
    if let askedMark, record != nil, askedMark.modRevision >= opening { self.askedMark = askedMark }
  }

  package var isOpen: Bool { record?.state == .open }

  /// Its last asker has ended it, so its ID is free.
  package var isAbandoned: Bool { !isOpen && askedMark?.modRevision == recordRevision }

  /// When the running timeout began; nil if a sidecar of 0.5 has set it.
  package var start: StoreMoment? { termsRevision == recordRevision ? terms?.start : nil }

  package var pipeline: String? { record != nil && termsRevision >= opening ? terms?.pipeline : nil }
}
