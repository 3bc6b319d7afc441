import NIOCore

/// Cuts a stream of bytes into gRPC messages: one byte for the compression flag, four bytes for the length
/// (big-endian), then the message.
///
/// A message that arrives whole within one read is passed on as a slice of that read, without a copy, unless it is
/// compressed.
package struct GRPCDeframer {
  package static let prefixBytes = 5

  /// Bytes not yet passed on. Nil if there are none: even an empty slice would keep the buffer of its read, and TLS would
  /// need a new one for the next read.
  private var unread: ByteBuffer?

  package init() {}

  /// Bytes of a message that is not complete yet.
  package var heldBytes: Int { unread?.readableBytes ?? 0 }

  package mutating func append(_ bytes: ByteBuffer) {
    if heldBytes == 0 {
      unread = bytes
    } else {
      unread?.discardReadBytes()
      unread?.writeImmutableBuffer(bytes)
    }
  }

  /// The next whole message; nil when more bytes are needed. The error messages are grpc-go's. `encoding` returns the
  /// call's `grpc-encoding` and is only called for compressed messages. `limit` also holds for what they contain.
  package mutating func next(limit: Int, encoding: () -> String?) throws(GRPCStatus) -> ByteBuffer? {
    guard
      let start = unread?.readerIndex,
      let flag = unread?.getInteger(at: start, as: UInt8.self),
      let length = unread?.getInteger(at: start + 1, as: UInt32.self)
    else { return nil }
    if flag != 0, let refusal = Self.refusal(flag: flag, encoding: encoding()) { throw refusal }
    guard length <= limit else {
      throw GRPCStatus(
        .resourceExhausted, "grpc: received message larger than max (\(length) vs. \(limit))")
    }
    guard heldBytes >= Self.prefixBytes + Int(length) else { return nil }
    unread?.moveReaderIndex(forwardBy: Self.prefixBytes)
    guard let message = unread?.readSlice(length: Int(length)) else { return nil }
    if heldBytes == 0 { unread = nil }
    return flag == 0 ? message : try CompressedMessage.decompress(message, limit: limit)
  }

  package mutating func reset() { unread = nil }

  /// nil for a compressed message that can be read.
  private static func refusal(flag: UInt8, encoding: String?) -> GRPCStatus? {
    guard flag == 1 else {
      return GRPCStatus(.internal, "grpc: received unexpected payload format \(flag)")
    }
    guard let encoding, encoding != "identity" else {
      return GRPCStatus(.internal, "grpc: compressed flag set with identity or empty encoding")
    }
    guard !CompressedMessage.isKnown(encoding) else { return nil }
    return GRPCStatus(
      .unimplemented, "grpc: Decompressor is not installed for grpc-encoding \"\(encoding)\"")
  }
}

/// `grpc-timeout`: up to eight digits and a unit (H, M, S, m, u, n); nil when malformed.
package func grpcTimeout(_ text: UnsafeRawBufferPointer) -> TimeAmount? {
  guard text.count >= 2, text.count <= 9 else { return nil }
  var value: Int64 = 0
  for digit in text.dropLast() {
    guard digit >= 0x30, digit <= 0x39 else { return nil }
    value = value * 10 + Int64(digit - 0x30)
  }
  // Nanoseconds in 63 bits last for about 290 years, so 99,999,999 hours must be cut.
  switch text[text.count - 1] {
  case UInt8(ascii: "H"): return .hours(min(value, 2_000_000))
  case UInt8(ascii: "M"): return .minutes(value)
  case UInt8(ascii: "S"): return .seconds(value)
  case UInt8(ascii: "m"): return .milliseconds(value)
  case UInt8(ascii: "u"): return .microseconds(value)
  case UInt8(ascii: "n"): return .nanoseconds(value)
  default: return nil
  }
}
