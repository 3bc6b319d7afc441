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
  /// What is to be approved. A comment on the decision replaces it, and `DecisionDetails` keeps both.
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
