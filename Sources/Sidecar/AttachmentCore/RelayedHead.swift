import Primitives

/// An HTTP request or response without its body, on its way between an attached sidecar and its member.
package struct RelayedHead: Sendable {
  /// A request has these three.
  package var method = ""
  package var path = ""
  package var query = ""
  /// The name in the certificate of the sidecar's own client; empty without one.
  package var clientName = ""
  /// Describes the sidecar's own client; empty if unknown.
  package var caller = ""
  /// A response has this.
  package var status = 0
  package var headers: [(name: String, value: String)] = []

  package init() {}

  package func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 256)
    for text in [method, path, query, clientName] { writer.writeText(text) }
    writer.writeCount(status)
    writer.writeList(headers) { writer, header in
      writer.writeText(header.name)
      writer.writeText(header.value)
    }
    if !caller.isEmpty { writer.writeText(caller) }
    return writer.bytes
  }

  package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
    var reader = ByteReader(bytes)
    method = try reader.readText()
    path = try reader.readText()
    query = try reader.readText()
    clientName = try reader.readText()
    status = Int(clamping: try reader.readVarint())
    headers = try reader.readList { reader throws(DecodingFailure) in (try reader.readText(), try reader.readText()) }
    if !reader.isAtEnd { caller = try reader.readText() }
  }
}
