import Keyspace
import Primitives

/// A manual confirmation: the value of `StoreLayout.confirmation`. As for entries, a separate marker key with a lease
/// exists while it is OPEN. OPEN without a marker means that the time-out has passed and is still to be written to the
/// journal.
package struct ManualConfirmation: Hashable, Sendable {
  package enum State: Hashable, Sendable {
    case open
    case decided(ConfirmationDecision)
    case timedOut
  }

  package var state: State
  package var timeoutMilliseconds: Int64
  /// Wall times in milliseconds since 1970, for display only. `endedAtMilliseconds` is 0 while OPEN.
  package var openedAtMilliseconds: Int64
  package var endedAtMilliseconds: Int64 = 0
  package var by = ""
  package var note = ""

  package init(state: State = .open, timeoutMilliseconds: Int64, openedAtMilliseconds: Int64) {
    self.state = state
    self.timeoutMilliseconds = timeoutMilliseconds
    self.openedAtMilliseconds = openedAtMilliseconds
  }

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 48)
    writer.writeByte(1)
    switch state {
    case .open: writer.writeByte(0)
    case .timedOut: writer.writeByte(1)
    case .decided(let decision):
      writer.writeByte(2)
      writer.writeByte(decision.rawValue)
    }
    writer.writeSigned(timeoutMilliseconds)
    writer.writeSigned(openedAtMilliseconds)
    writer.writeSigned(endedAtMilliseconds)
    writer.writeText(by)
    writer.writeText(note)
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard version == 1 else { throw .unknownVersion(UInt64(version)) }
    let at = reader.offset
    switch try reader.readByte() {
    case 0: state = .open
    case 1: state = .timedOut
    case 2:
      guard let decision = ConfirmationDecision(rawValue: try reader.readByte()) else {
        throw .malformed(offset: at, "an unknown decision")
      }
      state = .decided(decision)
    default: throw .malformed(offset: at, "an unknown state of a confirmation")
    }
    timeoutMilliseconds = try reader.readSigned()
    openedAtMilliseconds = try reader.readSigned()
    endedAtMilliseconds = try reader.readSigned()
    by = try reader.readText()
    note = try reader.readText()
    try reader.finish()
  }
}

/// A confirmation as stored: both keys, read together.
package struct StoredConfirmation: Hashable, Sendable {
  package var id: String
  package var record: ManualConfirmation?
  package var recordRevision: Int64 = 0
  package var marker: EntryMarker?
  package var markerRevision: Int64 = 0
  package var lease: LeaseID = 0

  package init(_ id: String, record: KeyRecord?, marker: KeyRecord?) throws(DecodingFailure) {
    self.id = id
    if let record {
      self.record = try ManualConfirmation(decoding: record.value)
      recordRevision = record.modRevision
    }
    if let marker {
      self.marker = try EntryMarker(decoding: marker.value)
      markerRevision = marker.modRevision
      lease = marker.lease
    }
  }
}

/// Items for the journal, and the changes to commit with them, for changes that do not concern an entry.
package struct JournalAddition: Hashable, Sendable {
  package var items: [JournalItem]
  package var comparisons: [Comparison]
  package var operations: [Operation]
  package var revokes: [LeaseID]

  package init(
    items: [JournalItem], comparisons: [Comparison] = [], operations: [Operation] = [], revokes: [LeaseID] = []
  ) {
    self.items = items
    self.comparisons = comparisons
    self.operations = operations
    self.revokes = revokes
  }
}

/// The life cycle of a confirmation. It is OPEN once and then ends for good as approved, rejected or timed out, because
/// every step is guarded by the record that was read.
package struct ConfirmationPlanner: Sendable {
  package static let timeoutRange: ClosedRange<Int64> = 1_000...CachePolicy.maxTTLMilliseconds
  /// How long the outcome of a confirmation remains available.
  package static let keptMilliseconds: Int64 = 7 * 86_400_000

  package enum Opening: Hashable, Sendable {
    /// It is already open with the same time-out.
    case known
    /// It has ended, so the ID cannot be used again.
    case ended(ManualConfirmation.State)
    case change(
      comparisons: [Comparison], grant: EntryLease, operations: [Operation], revokes: [LeaseID], isNew: Bool)
  }

  package enum Ending: Hashable, Sendable {
    case unknown
    /// Nothing to do: it has ended, or a time-out was requested while its lease still runs.
    case settled(ManualConfirmation.State)
    case addition(JournalAddition, ManualConfirmation)
  }

  private let layout: StoreLayout

  package init(layout: StoreLayout) { self.layout = layout }

  package func open(
    _ stored: StoredConfirmation, timeoutMilliseconds: Int64, lease: LeaseID, wallMilliseconds: Int64
  ) -> Opening {
    if let record = stored.record {
      guard record.state == .open else { return .ended(record.state) }
      if record.timeoutMilliseconds == timeoutMilliseconds { return .known }
    }
    var record = ManualConfirmation(timeoutMilliseconds: timeoutMilliseconds, openedAtMilliseconds: wallMilliseconds)
    if let before = stored.record { record.openedAtMilliseconds = before.openedAtMilliseconds }
    let marker = EntryMarker(generation: 1, grantedMilliseconds: timeoutMilliseconds)
    return .change(
      comparisons: guards(stored), grant: EntryLease(id: lease, ttlMilliseconds: timeoutMilliseconds),
      operations: [
        .put(PutRequest(layout.confirmation(stored.id), record.encoded())),
        .put(PutRequest(layout.confirmationMarker(stored.id), marker.encoded(), lease: lease)),
      ], revokes: stored.lease == 0 ? [] : [stored.lease], isNew: stored.record == nil)
  }

  package func resolve(
    _ stored: StoredConfirmation, _ decision: ConfirmationDecision, by: String, note: String, wallMilliseconds: Int64
  ) -> Ending {
    guard var record = stored.record else { return .unknown }
    guard record.state == .open else { return .settled(record.state) }
    record.state = .decided(decision)
    record.by = by
    record.note = note
    record.endedAtMilliseconds = wallMilliseconds
    return .addition(
      JournalAddition(
        items: [.notice(.confirmResolved(id: stored.id, decision: decision, by: by, note: note))],
        comparisons: guards(stored),
        operations: [
          .put(PutRequest(layout.confirmation(stored.id), record.encoded())),
          .delete(DeleteRequest(.single(layout.confirmationMarker(stored.id)))),
        ], revokes: stored.lease == 0 ? [] : [stored.lease]), record)
  }

  package func timeOut(_ stored: StoredConfirmation, wallMilliseconds: Int64) -> Ending {
    guard var record = stored.record else { return .unknown }
    guard record.state == .open, stored.markerRevision == 0 else { return .settled(record.state) }
    record.state = .timedOut
    record.endedAtMilliseconds = wallMilliseconds
    return .addition(
      JournalAddition(
        items: [.notice(.confirmTimeout(id: stored.id, afterMilliseconds: record.timeoutMilliseconds))],
        comparisons: guards(stored),
        operations: [.put(PutRequest(layout.confirmation(stored.id), record.encoded()))]), record)
  }

  private func guards(_ stored: StoredConfirmation) -> [Comparison] {
    [
      .isAt(layout.confirmation(stored.id), revision: stored.recordRevision),
      .isAt(layout.confirmationMarker(stored.id), revision: stored.markerRevision),
    ]
  }
}
