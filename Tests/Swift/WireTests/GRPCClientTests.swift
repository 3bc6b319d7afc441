import NIOCore
import Testing
import Wire

/// Calls over one client connection, with Leasehold's own server and with handmade frames.
@Suite struct GRPCClientTests {
  @Test("Unary calls and streams work with bytes in any pieces", arguments: [1, 2, 9, 1_000, Int.max])
  func calls(_ piece: Int) throws {
    let pair = try GRPCPair(piece: piece)
    #expect(pair.client.changes == [.ready])
    let (_, echo) = pair.client.call("/test.Echo/Say", [[1, 2, 3]])
    let (chat, heard) = pair.client.call("/test.Echo/Chat", [[4], []], ends: false)
    try pair.exchange()
    #expect(echo.messages == [[1, 2, 3]])
    #expect(echo.end == GRPCCallEnd(.ok, .answered))
    #expect(heard.messages == [[4], []])
    #expect(heard.end == nil)
    chat.send(ByteBuffer(bytes: [5]))
    chat.finishSending()
    try pair.exchange()
    #expect(heard.messages == [[4], [], [5]])
    #expect(heard.end == GRPCCallEnd(.ok, .answered))
    #expect(pair.client.connection.openCallCount == 0)
  }

  @Test("Metadata and the server's error text arrive")
  func metadataAndRefusal() throws {
    let pair = try GRPCPair()
    let (_, metadata) = pair.client.call("/test.Echo/Metadata", [[]])
    let (_, refused) = pair.client.call("/test.Echo/Fail", [[]])
    let (_, unknown) = pair.client.call("/test.Echo/Nowhere", [[]])
    try pair.exchange()
    #expect(metadata.messages == [Array("abc".utf8)])
    #expect(refused.end == GRPCCallEnd(GRPCStatus(.failedPrecondition, "etcdserver: 100% naïve"), .answered))
    #expect(refused.messages.isEmpty)
    #expect(unknown.end?.status.code == .unimplemented)
  }

  @Test("Large messages pass through small windows")
  func flowControl() throws {
    var limits = GRPCClientLimits()
    limits.streamWindowBytes = 70_000
    limits.connectionWindowBytes = 80_000
    var server = WireLimits()
    server.streamWindowBytes = 65_535
    server.connectionWindowBytes = 65_535
    let pair = try GRPCPair(testServices(limits: server), limits: limits)
    let large = (0..<1_500_000).map { UInt8(truncatingIfNeeded: $0 &* 31) }
    let (_, heard) = pair.client.call("/test.Echo/Say", [large])
    let (_, other) = pair.client.call("/test.Echo/Say", [[1]])
    try pair.exchange()
    #expect(heard.messages == [large])
    #expect(other.messages == [[1]])
  }

  @Test("An answer that is too large ends its call, and no other")
  func tooLarge() throws {
    var limits = GRPCClientLimits()
    limits.maxMessageBytes = 100
    let pair = try GRPCPair(limits: limits)
    let (_, heard) = pair.client.call("/test.Echo/Say", [[UInt8](repeating: 1, count: 101)])
    let (_, other) = pair.client.call("/test.Echo/Say", [[UInt8](repeating: 1, count: 100)])
    try pair.exchange()
    #expect(heard.end?.reach == .unusable)
    #expect(heard.end?.status.code == .resourceExhausted)
    #expect(other.end == GRPCCallEnd(.ok, .answered))
  }

  @Test("A cancelled call ends at the server without another event")
  func cancel() throws {
    let journal = Journal()
    let pair = try GRPCPair(testServices(journal))
    let (chat, heard) = pair.client.call("/test.Echo/Chat", [[4]], ends: false)
    try pair.exchange()
    chat.cancel()
    try pair.exchange()
    #expect(journal.all.last == "cancelled")
    #expect(heard.end == nil)
    #expect(pair.client.connection.openCallCount == 0)
  }

  @Test("A call cancelled in the middle of its message does not affect others")
  func cancelBeforeFullSocket() throws {
    var limits = GRPCClientLimits()
    limits.socketHighWaterBytes = 20_000
    let pair = try GRPCPair(limits: limits)
    let socket = try FullSocket(before: pair.client.channel)
    let (large, _) = pair.client.call("/test.Echo/Say", [[UInt8](repeating: 1, count: 100_000)])
    try pair.exchange()
    #expect(large.pendingBytes > 0)
    large.cancel()
    socket.drain()
    let (_, other) = pair.client.call("/test.Echo/Say", [[2]])
    try pair.exchange()
    #expect(other.messages == [[2]] && other.end == GRPCCallEnd(.ok, .answered))
  }

  @Test("A server that stops lets open calls end, takes no new ones, and closes")
  func graceful() throws {
    let pair = try GRPCPair()
    let (chat, heard) = pair.client.call("/test.Echo/Chat", [[4]], ends: false)
    try pair.exchange()
    pair.server.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
    try pair.exchange()
    guard case .draining? = pair.client.changes.last else { return #expect(Bool(false), "\(pair.client.changes)") }
    let (_, late) = pair.client.call("/test.Echo/Say", [[1]])
    #expect(late.end?.reach == .untouched)
    chat.send(ByteBuffer(bytes: [5]))
    chat.finishSending()
    try pair.exchange()
    #expect(heard.messages == [[4], [5]])
    #expect(heard.end == GRPCCallEnd(.ok, .answered))
    guard case .closed? = pair.client.changes.last else { return #expect(Bool(false), "\(pair.client.changes)") }
  }
}

/// How a client interprets single frames, and how far each call got.
@Suite struct GRPCClientFrameTests {
  /// A client that has begun calls on streams 1, 3, 5… and has sent them completely.
  private func client(calls: Int = 1, limits: GRPCClientLimits = GRPCClientLimits()) throws -> (LoneClient, [Heard]) {
    let client = try LoneClient(limits: limits)
    try client.read(RawFrames.settings + RawFrames.settingsAcknowledged)
    let heard = (0..<calls).map { _ in client.call("/a.B/C", [[1]]).1 }
    _ = try client.written()
    return (client, heard)
  }

  private let unavailable = GRPCCode.unavailable

  @Test("Trailers alone are a complete answer")
  func trailersOnly() throws {
    let (client, heard) = try client()
    try client.read(
      RawFrames.headers(
        1, RawFrames.grpcHeaders + [("grpc-status", "9"), ("grpc-message", "a%20b%e2%82%ac%")], ends: true)
    )
    #expect(heard[0].end == GRPCCallEnd(GRPCStatus(.failedPrecondition, "a b€%"), .answered))
    #expect(heard[0].endCount == 1)
  }

  @Test("Messages may be split and share frames")
  func cutMessages() throws {
    let answer = grpcFramed([1, 2, 3]) + grpcFramed([]) + grpcFramed([4])
    for cut in 0...answer.count {
      let (client, heard) = try client()
      try client.read(
        RawFrames.headers(1, RawFrames.grpcHeaders) + RawFrames.data(1, Array(answer[..<cut]))
          + RawFrames.data(1, Array(answer[cut...])) + RawFrames.headers(1, [("grpc-status", "0")], ends: true))
      #expect(heard[0].messages == [[1, 2, 3], [], [4]])
      #expect(heard[0].end == GRPCCallEnd(.ok, .answered))
    }
  }

  @Test("An incomplete answer is an error")
  func incomplete() throws {
    let (first, cut) = try client()
    try first.read(
      RawFrames.headers(1, RawFrames.grpcHeaders) + RawFrames.data(1, [0, 0, 0, 0, 9, 1])
        + RawFrames.headers(1, [("grpc-status", "0")], ends: true))
    #expect(cut[0].end?.reach == .unusable)
    let (second, silent) = try client()
    try second.read(RawFrames.headers(1, RawFrames.grpcHeaders) + RawFrames.data(1, grpcFramed([1]), ends: true))
    #expect(silent[0].end?.reach == .lost)
  }

  @Test("An answer that is not gRPC is an error")
  func notGRPC() throws {
    let (client, heard) = try client(calls: 2)
    try client.read(
      RawFrames.headers(1, [(":status", "502"), ("content-type", "text/html")])
        + RawFrames.data(1, [60, 61], ends: true)
        + RawFrames.headers(3, [(":status", "503")], ends: true))
    #expect(heard.map { $0.end?.reach } == [.unusable, .unusable])
    #expect(heard[0].end?.status.message.contains("502") == true)
  }

  @Test("A reset tells whether the server has processed the request")
  func resets() throws {
    let (client, heard) = try client(calls: 3)
    try client.read(RawFrames.reset(1, 7) + RawFrames.reset(3, 2) + RawFrames.reset(5, 8))
    #expect(heard.map { $0.end?.reach } == [.untouched, .lost, .lost])
    #expect(client.changes == [.ready])
  }

  @Test("Calls after the last stream of a GOAWAY can be repeated elsewhere")
  func goAway() throws {
    let (client, heard) = try client(calls: 3)
    try client.read(RawFrames.goAway(last: 3, "bye"))
    #expect(heard.map { $0.end?.reach } == [nil, nil, .untouched])
    #expect(client.changes.last == .draining("GOAWAY, error code 0 (bye)"))
    try client.read(RawFrames.headers(1, RawFrames.grpcHeaders + [("grpc-status", "0")], ends: true))
    #expect(heard[0].end == GRPCCallEnd(.ok, .answered))
    #expect(client.channel.isActive)
    try client.channel.close().wait()
    #expect(heard[1].end?.reach == .lost)
    #expect(heard.map(\.endCount) == [1, 1, 1])
  }

  @Test("After a broken connection, only calls that were sent are lost")
  func broken() throws {
    let (client, heard) = try client()
    let (_, unsent) = client.call("/a.B/C", [[1]])
    try client.channel.close().wait()
    #expect(heard[0].end?.reach == .lost)
    #expect(unsent.end?.reach == .untouched)
    guard case .closed? = client.changes.last else { return #expect(Bool(false), "\(client.changes)") }
  }

  @Test("More calls than the server's limit wait their turn")
  func concurrency() throws {
    let client = try LoneClient()
    let one: [UInt8] = [0, 3, 0, 0, 0, 1]
    try client.read(RawFrames.frame(type: 4, flags: 0, stream: 0, one) + RawFrames.settingsAcknowledged)
    let heard = (0..<2).map { _ in client.call("/a.B/C", [[1]]).1 }
    _ = try client.written()
    try client.read(RawFrames.headers(1, RawFrames.grpcHeaders + [("grpc-status", "0")], ends: true))
    let second = try client.written()
    #expect(!second.isEmpty)
    try client.read(RawFrames.headers(3, RawFrames.grpcHeaders + [("grpc-status", "0")], ends: true))
    #expect(heard.map { $0.end?.reach } == [.answered, .answered])
  }

  @Test(
    "A silent server gets a PING while a call is open, and is left without an answer",
    arguments: [false, true])
  func keepalive(_ hasAnswered: Bool) throws {
    var limits = GRPCClientLimits()
    limits.keepaliveInterval = .seconds(10)
    limits.keepaliveTimeout = .seconds(4)
    let (client, heard) = try client(limits: limits)
    // An empty SETTINGS frame, and its acknowledgement.
    if hasAnswered { try client.read(RawFrames.frame(type: 4, flags: 0, stream: 0, [])) }
    _ = try client.written()
    if !hasAnswered { client.connection.expectAnswer() }
    client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(hasAnswered ? 9_999 : 1_999))
    #expect(try client.written().isEmpty)
    client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
    let ping = try client.written()
    #expect(ping.count == 17 && ping[3] == 6)
    client.channel.embeddedEventLoop.advanceTime(by: .seconds(3))
    #expect(heard[0].end == nil)
    client.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
    #expect(heard[0].end?.reach == .lost)
    #expect(client.changes.last == .closed("the server is silent"))
  }

  @Test("Bytes that are not HTTP/2 end the connection")
  func garbage() throws {
    let client = try LoneClient()
    let (_, heard) = client.call("/a.B/C", [[1]])
    _ = try client.written()
    try client.read(Array("HTTP/1.1 400 Bad Request\r\n\r\n".utf8))
    #expect(heard.endCount == 1)
    #expect(!client.channel.isActive)
  }
}
