import Primitives

/// Events for CI engines other than evictions. They go through the same journal and cursors, and not to the
/// subscribers of one cache.
package enum EngineNotice: Hashable, Sendable {
  case pipelineCancel(id: String, by: String, note: String)
  case confirmTimeout(id: String, afterMilliseconds: Int64)
  case confirmResolved(id: String, decision: ConfirmationDecision, by: String, note: String)
  /// An instance of a service has registered, or its registration has ended. Sent only to subscribers that asked for
  /// it.
  case service(name: String, id: String, isUp: Bool)

  /// Length limit of an ID, which becomes part of store keys and of lines.
  package static let maxIDBytes = 256
  package static let maxByBytes = 256
  package static let maxNoteBytes = 4_096

  /// Whether the ID has a valid length and no control characters.
  package static func isValidID(_ id: String) -> Bool {
    (1...maxIDBytes).contains(id.utf8.count) && id.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7f }
  }

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .pipelineCancel(let id, let by, let note):
      writer.writeByte(0)
      writer.writeText(id)
      writer.writeText(by)
      writer.writeText(note)
    case .confirmTimeout(let id, let after):
      writer.writeByte(1)
      writer.writeText(id)
      writer.writeSigned(after)
    case .confirmResolved(let id, let decision, let by, let note):
      writer.writeByte(2)
      writer.writeText(id)
      writer.writeByte(decision.rawValue)
      writer.writeText(by)
      writer.writeText(note)
    case .service(let name, let id, let isUp):
      writer.writeByte(3)
      writer.writeText(id)
      writer.writeText(name)
      writer.writeBool(isUp)
    }
  }

  init(decoding reader: inout ByteReader) throws(DecodingFailure) {
    let at = reader.offset
    let kind = try reader.readByte()
    let id = try reader.readText()
    switch kind {
    case 0:
      let by = try reader.readText()
      self = .pipelineCancel(id: id, by: by, note: try reader.readText())
    case 1: self = .confirmTimeout(id: id, afterMilliseconds: try reader.readSigned())
    case 2:
      guard let decision = ConfirmationDecision(rawValue: try reader.readByte()) else {
        throw .malformed(offset: at, "an unknown decision")
      }
      let by = try reader.readText()
      self = .confirmResolved(id: id, decision: decision, by: by, note: try reader.readText())
    case 3:
      let name = try reader.readText()
      self = .service(name: name, id: id, isUp: try reader.readBool())
    default: throw .malformed(offset: at, "an unknown kind of notice")
    }
  }

  package static func cut(_ text: String, to maxBytes: Int) -> String {
    var text = Substring(text)
    if text.utf8.count > maxBytes { text = text.prefix(maxBytes) }
    while text.utf8.count > maxBytes { text.removeLast() }
    return String(text)
  }
}

package enum ConfirmationDecision: UInt8, Hashable, Sendable {
  case approved = 0
  case rejected = 1

  package var text: String {
    switch self {
    case .approved: "approved"
    case .rejected: "rejected"
    }
  }
}
