import CNghttp2
import NIOCore
import NIOEmbedded
import TestSupport
import Testing
import Wire

/// The header blocks of calls, which the server reads by a short way of its own.
@Suite struct GRPCHeaderTests {
  /// The fields of the last request are recognized by their addresses, or by their text.
  @Test("Each call has its own headers, whatever the last one had")
  func repeatedHeaders() throws {
    let client = try joinedClient(testServices())
    let (one, two, other) = (("token", "one"), ("token", "two"), ("x-other", "1"))
    let calls: [([(String, String)], String)] = [
      ([one], "one"), ([one], "one"), ([two], "two"), ([], "none"), ([], "none"), ([other, one], "one"),
      ([one, other], "one"), ([other], "none"), ([one], "one"),
    ]
    for timeouts in [[], [("grpc-timeout", "5S")], [("grpc-timeout", "7S")]] {
      for (fields, token) in calls {
        for extra in [timeouts + fields, fields + timeouts] {
          let id = try client.call("/test.Echo/Metadata", [[]], extra: extra)
          #expect(client.answers[id]!.messages == [Array(token.utf8)], "\(extra)")
        }
      }
    }
    let bad = try client.call("/test.Echo/Metadata", [[]], extra: [("grpc-timeout", "5x")])
    #expect(client.answers[bad]!.grpcStatus == "13")
    let good = try client.call("/test.Echo/Metadata", [[]])
    #expect(client.answers[good]!.grpcStatus == "0")
  }

  /// nghttp2's client spells out each path, so these requests are written by hand (RFC 7541, 6.1 and 6.2.1).
  @Test("Headers that a client gives by number are those of its last calls")
  func numberedHeaders() throws {
    let (start, first) = Self.firstBlock
    let one = [0x40] + Self.hpack("token") + Self.hpack("one")
    let two = [0x40] + Self.hpack("token") + Self.hpack("two")
    // The table's last entry is number 62.
    let blocks: [[UInt8]] = [
      first + one, start + [0xc1, 0xc0, 0xbf, 0xbe], start + [0xc1, 0xc0, 0xbf, 0xbe], start + [0xc1, 0xc0, 0xbf],
      start + [0xc1, 0xc0, 0xbf, 0xbe], start + [0xc1, 0xc0, 0xbf] + two, start + [0xc2, 0xc1, 0xc0, 0xbe],
      start + [0xc2, 0xc1, 0xc0, 0xbf],
    ]
    #expect(try Self.tokens(blocks) == ["one", "one", "one", "none", "one", "two", "two", "one"])
  }

  @Test("Headers that a client spells out each time are told apart by their text")
  func spelledHeaders() throws {
    let fields = [("token", "one"), ("token", "one"), ("token", "two"), ("taken", "two"), ("token", ""), ("token", "")]
    let blocks: [[UInt8]] = fields.map { name, value in
      let literal: [UInt8] = [0] + Self.hpack(name) + Self.hpack(value)
      return Self.firstBlock.whole + literal
    }
    #expect(try Self.tokens(blocks) == ["one", "one", "two", "none", "", ""])
  }

  @Test("A request that is refused for the place of its timeout does not affect the next one")
  func misplacedTimeout() throws {
    let (start, first) = Self.firstBlock
    let timeout = [0] + Self.hpack("grpc-timeout") + Self.hpack("5S")
    let rest: [UInt8] = [0xc0, 0xbf, 0xbe]
    #expect(try Self.tokens([first, start + timeout + rest, start + rest]) == ["none", "none"])
  }

  /// A literal without Huffman's code.
  private static func hpack(_ text: String) -> [UInt8] { [UInt8(text.utf8.count)] + Array(text.utf8) }

  /// The headers of a call, whose last three fields enter the table, and their beginning.
  private static var firstBlock: (start: [UInt8], whole: [UInt8]) {
    let start: [UInt8] = [0x83, 0x86]  // POST, http
    return (start, start + [0x44] + hpack("/t.T/T") + [0x41] + hpack("test") + [0x5f] + hpack("application/grpc"))
  }

  /// Makes a call with each header block. Returns the tokens that arrived.
  private static func tokens(_ blocks: [[UInt8]]) throws -> [String] {
    let journal = Journal()
    var grpc = GRPCRegistry()
    grpc.unary("/t.T/T") { _, call in journal.note(call.metadata("token") ?? "none") }
    let client = try joinedClient(WireServices(grpc: grpc))
    for (index, block) in blocks.enumerated() {
      let id = UInt8(2 * index + 1)
      let headers = [0, 0, UInt8(block.count), 1, 4, 0, 0, 0, id] + block
      let data = [0, 0, 5, 0, 1, 0, 0, 0, id] + grpcFramed([])
      try client.channel.writeInbound(ByteBuffer(bytes: headers + data))
    }
    return journal.all
  }

  @Test("A request that lacks fields of the last one, or mixes up their order, is refused")
  func alteredHeaders() throws {
    let client = try joinedClient(testServices())
    let head = [(":method", "POST"), (":scheme", "http"), (":path", "/test.Echo/Metadata"), (":authority", "test")]
    let rest = [("content-type", "application/grpc"), ("te", "trailers")]
    let timeout = [("grpc-timeout", "5S")]
    for altered in [Array(head[..<2]), head[..<2] + timeout + head[2...] + rest, timeout + head + rest] {
      let whole = try client.request(head + rest, body: grpcFramed([]))
      #expect(client.answers[whole]!.grpcStatus == "0")
      let id = try client.request(altered, body: grpcFramed([]))
      #expect(client.answers[id]!.errorCode == 1, "\(altered)")
    }
  }

  /// The client changes the size while a header block is being sent, so only the next block can say so (RFC 7541, 4.2).
  @Test("The header block after a change of the table's size announces it")
  func tableSize() throws {
    var limits = WireLimits()
    limits.socketHighWaterBytes = 10_000
    var grpc = GRPCRegistry()
    grpc.register("/test.Echo/Chat") { ChatHandler($0, Journal()) }
    grpc.unary("/test.Echo/Fail") { _, call in
      call.finish(GRPCStatus(.internal, String(repeating: "Z", count: 20_000)))
    }
    let client = try joinedClient(WireServices(grpc: grpc, limits: limits))
    let chat = try client.call("/test.Echo/Chat", [[1]], ends: false)
    let socket = try FullSocket(before: client.channel)
    let failed = try client.call("/test.Echo/Fail", [[]])
    #expect(client.answers[failed]!.headerFrames == 0, "the rest of the block waits for the socket")
    let size = nghttp2_settings_entry(settings_id: Int32(NGHTTP2_SETTINGS_HEADER_TABLE_SIZE.rawValue), value: 0)
    nghttp2_submit_settings(client.session, 0, [size], 1)
    try client.exchange()
    socket.drain()
    try client.exchange()
    #expect(client.answers[failed]!.grpcMessage?.count == 20_000)
    try client.send(chat, grpcFramed([2]), ends: true)
    #expect(client.answers[chat]!.messages == [[1], [2]])
    #expect(client.answers[chat]!.grpcStatus == "0")
  }
}
