import Primitives
import References
import SidecarCore

/// What a janitor has read in a file whose key is that of an action.
package enum ReferenceNews: Hashable, Sendable {
  /// It comes before its action.
  case part(ActionPart)
  /// `isUse`: a client has just written the action, which renews what it refers to.
  case action(Bytes, refs: [Bytes], isUse: Bool)
  /// The file only looks like an action.
  case plain(Bytes)
  case useless(Bytes, reason: String)

  /// About the size in a request.
  package var bytes: Int {
    switch self {
    case .part(let part): part.refs.reduce(part.key.count) { $0 + $1.count }
    case .action(let key, let refs, _): refs.reduce(key.count) { $0 + $1.count }
    case .plain(let key), .useless(let key, _): key.count
    }
  }

  package var uselessKey: Bytes? { if case .useless(let key, _) = self { key } else { nil } }

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .part(let part):
      writer.writeByte(0)
      writer.writeBytes(part.key)
      writer.writeSigned(part.sizeBytes ?? 0)
      Self.encode(part.refs, into: &writer)
    case .action(let key, let refs, let isUse):
      writer.writeByte(1)
      writer.writeBytes(key)
      writer.writeBool(isUse)
      Self.encode(refs, into: &writer)
    case .plain(let key):
      writer.writeByte(2)
      writer.writeBytes(key)
    case .useless(let key, let reason):
      writer.writeByte(3)
      writer.writeBytes(key)
      writer.writeText(reason)
    }
  }

  private static func encode(_ refs: [Bytes], into writer: inout ByteWriter) {
    writer.writeCount(refs.count)
    for ref in refs { writer.writeBytes(ref) }
  }

  init(from reader: inout ByteReader) throws(DecodingFailure) {
    let kind = try reader.readByte()
    let key = try reader.readKey()
    switch kind {
    case 0:
      let size = min(try reader.readSigned(), Limits.maxEntrySizeBytes)
      self = .part(ActionPart(key: key, sizeBytes: size > 0 ? size : nil, refs: try Self.refs(from: &reader)))
    case 1:
      let isUse = try reader.readBool()
      self = .action(key, refs: try Self.refs(from: &reader), isUse: isUse)
    case 2: self = .plain(key)
    case 3: self = .useless(key, reason: try reader.readText())
    default: throw .malformed(offset: reader.offset, "an unknown kind of news")
    }
  }

  private static func refs(from reader: inout ByteReader) throws(DecodingFailure) -> [Bytes] {
    let start = reader.offset
    var refs: [Bytes] = []
    for _ in 0..<(try reader.readCount()) { refs.append(try reader.readBytes()) }
    guard reader.offset - start <= Limits.maxEntryAttributeBytes else {
      throw .malformed(offset: start, "too many references")
    }
    return refs
  }
}
