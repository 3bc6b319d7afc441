/// Writes protobuf messages by hand, so that the tests do not share code with the reader.
package struct ProtobufMessage {
  package private(set) var bytes: [UInt8] = []

  package init(_ fields: (inout ProtobufMessage) -> Void = { _ in }) { fields(&self) }

  package mutating func number(_ field: Int, _ value: UInt64) {
    varint(UInt64(field) << 3)
    varint(value)
  }

  package mutating func text(_ field: Int, _ text: String) { add(field, Array(text.utf8)) }

  package mutating func message(_ field: Int, _ fields: (inout ProtobufMessage) -> Void) {
    add(field, ProtobufMessage(fields).bytes)
  }

  package mutating func add(_ field: Int, _ content: [UInt8]) {
    varint(UInt64(field) << 3 | 2)
    varint(UInt64(content.count))
    bytes += content
  }

  package mutating func raw(_ more: [UInt8]) { bytes += more }

  private mutating func varint(_ value: UInt64) {
    var rest = value
    while rest >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    bytes.append(UInt8(rest))
  }
}

/// Messages of Bazel's remote execution API.
extension ProtobufMessage {
  package mutating func digest(_ field: Int, _ hash: String, size: Int = 5) {
    message(field) {
      $0.text(1, hash)
      $0.number(2, UInt64(size))
    }
  }

  /// `OutputFile`, and `FileNode`, which has the same fields.
  package mutating func file(_ field: Int, _ name: String, _ hash: String, size: Int = 5) {
    message(field) {
      $0.text(1, name)
      $0.digest(2, hash, size: size)
      $0.number(4, 1)
    }
  }

  /// A field `output_directories` of `ActionResult`.
  package mutating func tree(_ name: String, _ hash: String) {
    message(3) {
      $0.text(1, name)
      $0.digest(3, hash)
    }
  }
}
