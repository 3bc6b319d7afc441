import NIOCore

/// Encodes HTTP/1.1 responses (RFC 9112).
extension ByteBuffer {
  private static let headBytes = 256

  /// The status line and the headers, without the empty line that ends them.
  static func http1Head(status: Int, isHTTP10: Bool = false) -> ByteBuffer {
    var head = ByteBuffer()
    head.reserveCapacity(headBytes)
    head.writeStaticString(isHTTP10 ? "HTTP/1.0 " : "HTTP/1.1 ")
    head.writeString(String(status))
    head.writeStaticString(" ")
    head.writeString(httpReason(status))
    head.writeStaticString("\r\n")
    return head
  }

  /// Replaces control characters in the name and the value, so that neither can end the line early.
  mutating func writeHTTP1Header(_ name: String, _ value: String) {
    writeString(headerSafe(name))
    writeStaticString(": ")
    writeString(headerSafe(value))
    writeStaticString("\r\n")
  }

  mutating func endHTTP1Head() { writeStaticString("\r\n") }

  /// The line before a chunk of the body. The chunk itself must be followed by `\r\n`.
  static func http1ChunkSize(_ count: Int) -> ByteBuffer { ByteBuffer(string: String(count, radix: 16) + "\r\n") }
}
