import Keyspace
import Primitives
import TextFormats

/// The registration of a node. The key's value has the format of the library `Coordination`, so that its nodes are
/// shown, too:
/// `{"address":"…","metadata":{"beat_ms":"30000",…}}`.
package struct NodeRecord: Hashable, Sendable {
  /// The name in the metadata for the milliseconds between two beats.
  package static let intervalName = "beat_ms"

  package var address: String
  package var metadata: [String: String]

  package init(address: String, metadata: [String: String]) {
    self.address = address
    self.metadata = metadata
  }

  /// A value in another format is also a node, with the value as its address.
  package init(_ value: Bytes) {
    self.init(address: String(decoding: value.array, as: UTF8.self), metadata: [:])
    guard let json = try? JSONValue(parsing: value.array), case .text(let address)? = json["address"] else { return }
    self.address = address
    guard case .object(let members)? = json["metadata"] else { return }
    for member in members { if case .text(let text) = member.value { metadata[member.name] = text } }
  }

  package var bytes: Bytes {
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      writer.member("address", address)
      writer.member("metadata", texts: metadata)
    }
    return Bytes(writer.bytes)
  }

  package var intervalMilliseconds: Int64 {
    metadata[Self.intervalName].flatMap { Int64($0) }.flatMap { $0 > 0 ? $0 : nil } ?? NodeBeats.standardInterval
  }
}
