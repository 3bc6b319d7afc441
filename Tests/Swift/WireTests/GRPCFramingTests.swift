import CZlib
import NIOCore
import TestSupport
import Testing
import Wire

@Suite struct GRPCFramingTests {
  /// Three messages, one of them empty, are cut at every possible position. The result is always the same.
  @Test("Messages may arrive in any pieces")
  func cuts() throws {
    let messages: [[UInt8]] = [[1, 2, 3], [], Array(repeating: 9, count: 300)]
    let bytes = messages.flatMap { grpcFramed($0) }
    for cut in 0...bytes.count {
      var deframer = GRPCDeframer()
      var found: [[UInt8]] = []
      for part in [bytes[..<cut], bytes[cut...]] {
        deframer.append(ByteBuffer(bytes: part))
        while let message = try deframer.next(limit: 1_000, encoding: { nil }) { found.append(Array(buffer: message)) }
      }
      #expect(found == messages)
      #expect(deframer.heldBytes == 0)
    }
  }

  @Test("The deframer holds at most one message")
  func memory() throws {
    var deframer = GRPCDeframer()
    for _ in 0..<1_000 {
      for byte in grpcFramed([1, 2, 3]) {
        deframer.append(ByteBuffer(bytes: [byte]))
        #expect(deframer.heldBytes <= 8)
        _ = try deframer.next(limit: 10, encoding: { nil })
      }
    }
    #expect(deframer.heldBytes == 0)
  }

  /// The messages are grpc-go's, which clients of etcd print.
  @Test("Invalid frames are refused in grpc-go's words")
  func refusals() {
    func refusal(_ bytes: [UInt8], encoding: String? = nil) -> GRPCStatus? {
      var deframer = GRPCDeframer()
      deframer.append(ByteBuffer(bytes: bytes))
      do {
        _ = try deframer.next(limit: 100, encoding: { encoding })
        return nil
      } catch {
        return error
      }
    }
    #expect(
      refusal([0, 0, 0, 0, 101])
        == GRPCStatus(.resourceExhausted, "grpc: received message larger than max (101 vs. 100)"))
    #expect(refusal([0, 0, 0, 0, 100]) == nil)
    #expect(
      refusal([1, 0, 0, 0, 1], encoding: "snappy")
        == GRPCStatus(.unimplemented, "grpc: Decompressor is not installed for grpc-encoding \"snappy\""))
    #expect(refusal([1, 0, 0, 0, 1])?.code == .internal)
    #expect(refusal([2, 0, 0, 0, 1])?.code == .internal)
  }

  @Test("Compressed messages are read")
  func compression() throws {
    for (encoding, windowBits) in [("gzip", Int32(31)), ("deflate", 15)] {
      for message in [[], [7], (0..<5_000).map { UInt8(truncatingIfNeeded: $0 / 7) }] {
        let compressed = compressed(message, windowBits: windowBits)
        func read(_ bytes: [UInt8], limit: Int) throws(GRPCStatus) -> [UInt8]? {
          var deframer = GRPCDeframer()
          deframer.append(ByteBuffer(bytes: grpcFramed(bytes, flag: 1)))
          return try deframer.next(limit: limit, encoding: { encoding }).map { Array(buffer: $0) }
        }
        #expect(try read(compressed, limit: max(message.count, compressed.count)) == message)
        for damaged in [Array(compressed.dropLast()), compressed + [0]] {
          #expect(throws: GRPCStatus(.internal, "grpc: failed to decompress the received message")) {
            try read(damaged, limit: 10_000)
          }
        }
      }
    }
  }

  /// A message of ten million zeros takes 10 KB.
  @Test("A small message cannot fill the memory")
  func compressionBomb() {
    var deframer = GRPCDeframer()
    deframer.append(ByteBuffer(bytes: grpcFramed(compressed(Array(repeating: 0, count: 10_000_000)), flag: 1)))
    #expect(
      throws: GRPCStatus(
        .resourceExhausted, "grpc: received message after decompression larger than max 100000")
    ) { try deframer.next(limit: 100_000, encoding: { "gzip" }) }
  }

  private func compressed(_ bytes: [UInt8], windowBits: Int32 = 31) -> [UInt8] {
    var stream = z_stream()
    var output = [UInt8](repeating: 0, count: bytes.count + 100)
    withUnsafeMutablePointer(to: &stream) { stream in
      deflateInit2_(
        stream, 9, Z_DEFLATED, windowBits, 8, Z_DEFAULT_STRATEGY, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
      var input = bytes
      let produced = input.withUnsafeMutableBufferPointer { input in
        output.withUnsafeMutableBufferPointer { output in
          stream.pointee.next_in = input.baseAddress
          stream.pointee.avail_in = UInt32(input.count)
          stream.pointee.next_out = output.baseAddress
          stream.pointee.avail_out = UInt32(output.count)
          deflate(stream, Z_FINISH)
          return output.count - Int(stream.pointee.avail_out)
        }
      }
      deflateEnd(stream)
      output.removeLast(output.count - produced)
    }
    return output
  }

  @Test("The header grpc-timeout is parsed")
  func timeouts() {
    func timeout(_ text: String) -> TimeAmount? { Array(text.utf8).withUnsafeBytes { grpcTimeout($0) } }
    #expect(timeout("5S") == .seconds(5))
    #expect(timeout("4999783u") == .microseconds(4_999_783))
    #expect(timeout("100m") == .milliseconds(100))
    #expect(timeout("99999999n") == .nanoseconds(99_999_999))
    #expect(timeout("1M") == .minutes(1))
    #expect(timeout("99999999H") != nil)
    for broken in ["", "S", "5", "-5S", "5x", "999999999S", "5 S"] { #expect(timeout(broken) == nil, "\(broken)") }
  }

  @Test("The text of a status is percent-encoded")
  func statusText() {
    let encoded = GRPCStatus(.unknown, "50% of ü\n").encodedMessage
    #expect(String(decoding: encoded, as: UTF8.self) == "50%25 of %C3%BC%0A")
  }

  @Test("Queued bytes are sent in order, in any portions")
  func queue() {
    for portion in 1...40 {
      var queue = OutgoingQueue()
      var expected: [UInt8] = []
      for index in 0..<200 {
        let message = [UInt8](repeating: UInt8(index), count: index % 23)
        queue.appendMessage(ByteBuffer(bytes: message))
        expected += grpcFramed(message)
      }
      var out = ByteBuffer()
      while queue.count > 0 { queue.move(min(portion, queue.count), to: &out) }
      #expect(firstDifference(Array(buffer: out), expected) == nil)
    }
  }

  @Test(
    "A relayed deadline is the client's",
    arguments: ["0n", "99999999n", "250m", "10S", "99999999S", "12345678M", "2000000H", "86400000m"])
  func timeouts(_ text: String) throws {
    let time = try #require(Array(text.utf8).withUnsafeBytes { grpcTimeout($0) })
    let relayed = grpcTimeoutText(time)
    #expect(relayed.utf8.count <= 9)
    #expect(Array(relayed.utf8).withUnsafeBytes { grpcTimeout($0) } == time, "\(relayed)")
  }
}
