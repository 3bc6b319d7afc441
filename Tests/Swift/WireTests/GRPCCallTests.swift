import CNghttp2
import NIOCore
import NIOEmbedded
import TestSupport
import Testing
import Wire

@Suite struct GRPCCallTests {
  @Test("A unary call is answered in one write")
  func unary() throws {
    let journal = Journal()
    let client = try joinedClient(testServices(journal))
    let before = client.serverWrites
    let id = try client.call("/test.Echo/Say", [[1, 2, 3]])
    let answer = client.answers[id]!
    #expect(answer.headers[":status"] == "200")
    #expect(answer.headers["content-type"] == "application/grpc")
    #expect(answer.messages == [[1, 2, 3]])
    #expect(answer.trailers["grpc-status"] == "0")
    #expect(answer.isClosed && answer.errorCode == 0)
    // The client's HEADERS and DATA arrive in two reads here. The second one is answered with a single write.
    #expect(client.serverWrites - before <= 2)
    #expect(journal.all == ["started /test.Echo/Say", "finished /test.Echo/Say OK in 3 out 3"])
  }

  @Test("A status contains its code and the encoded text")
  func statuses() throws {
    let client = try joinedClient(testServices())
    let answer = client.answers[try client.call("/test.Echo/Fail", [[]])]!
    #expect(answer.grpcStatus == "9")
    #expect(answer.grpcMessage == "etcdserver: 100%25 na%C3%AFve")
    #expect(answer.headerFrames == 1, "an immediate error is one HEADERS frame")
  }

  /// The messages for unknown methods are grpc-go's.
  @Test(
    "Unknown methods are refused",
    arguments: [
      ("/test.Nothing/Say", "unknown service test.Nothing"),
      ("/test.Echo/Whisper", "unknown method Whisper for service test.Echo"),
      ("/nonsense", "malformed method name: \"/nonsense\""),
    ])
  func unknownMethods(path: String, text: String) throws {
    let client = try joinedClient(testServices())
    let answer = client.answers[try client.call(path, [[]])]!
    #expect(answer.grpcStatus == "12")
    #expect(answer.grpcMessage == text)
  }

  @Test("A message that is too large is refused")
  func largeMessages() throws {
    var limits = WireLimits()
    limits.maxMessageBytes = 1_000
    let client = try joinedClient(testServices(limits: limits))
    let answer = client.answers[try client.call("/test.Echo/Say", [Array(repeating: 0, count: 1_001)])]!
    #expect(answer.grpcStatus == "8")
    #expect(answer.grpcMessage == "grpc: received message larger than max (1001 vs. 1000)")
    #expect(client.answers[try client.call("/test.Echo/Say", [Array(repeating: 0, count: 1_000)])]!.grpcStatus == "0")
  }

  @Test("A client may cancel thousands of calls")
  func manyCancellations() throws {
    let client = try joinedClient(testServices())
    for _ in 0..<5_000 { try client.reset(client.call("/test.Echo/Chat", [[1]], ends: false)) }
    #expect(client.answers[try client.call("/test.Echo/Say", [[7]])]!.messages == [[7]])
  }

  @Test("Messages of an unknown compression are refused")
  func unknownCompression() throws {
    let client = try joinedClient(testServices())
    let id = try client.call("/test.Echo/Say", [], ends: false, extra: [("grpc-encoding", "snappy")])
    try client.send(id, [1, 0, 0, 0, 1, 0], ends: true)
    #expect(client.answers[id]!.grpcStatus == "12")
  }

  @Test("An incomplete request is an error")
  func incompleteRequest() throws {
    let client = try joinedClient(testServices())
    #expect(client.answers[try client.call("/test.Echo/Say", [])]!.grpcStatus == "13")
    let cut = try client.call("/test.Echo/Chat", [], ends: false)
    try client.send(cut, [0, 0, 0, 0, 9, 1], ends: true)
    #expect(client.answers[cut]!.grpcMessage == "unexpected EOF")
  }

  @Test("A handler sees the metadata and the peer")
  func metadata() throws {
    let client = try joinedClient(testServices())
    #expect(
      client.answers[try client.call("/test.Echo/Metadata", [[]], extra: [("token", "secret")])]!.messages
        == [Array("secret".utf8)])
    #expect(client.answers[try client.call("/test.Echo/Metadata", [[]])]!.messages == [Array("none".utf8)])
  }

  /// Each message of a stream is answered, and the stream ends when the client ends it.
  @Test("Streams work in both directions")
  func streams() throws {
    let client = try joinedClient(testServices())
    let id = try client.call("/test.Echo/Chat", [[1]], ends: false)
    #expect(client.answers[id]!.messages == [[1]])
    #expect(!client.answers[id]!.isClosed)
    try client.send(id, grpcFramed([2]) + grpcFramed([3, 3]))
    #expect(client.answers[id]!.messages == [[1], [2], [3, 3]])
    try client.send(id, [], ends: true)
    #expect(client.answers[id]!.grpcStatus == "0")
    #expect(client.answers[id]!.isClosed)
  }

  @Test("A message larger than every window arrives")
  func flowControl() throws {
    let client = try joinedClient(testServices())
    let message = (0..<2_000_000).map { UInt8(truncatingIfNeeded: $0 &* 31) }
    #expect(client.answers[try client.call("/test.Echo/Say", [message])]!.messages == [message])
  }

  @Test("A handler learns of a reset and of a lost connection")
  func reset() throws {
    let journal = Journal()
    let client = try joinedClient(testServices(journal))
    let id = try client.call("/test.Echo/Chat", [[1]], ends: false)
    try client.reset(id)
    #expect(journal.all.filter { $0 == "cancelled" }.count == 1)
    try client.call("/test.Echo/Chat", [[1]], ends: false)
    _ = try client.channel.finish(acceptAlreadyClosed: true)
    #expect(journal.all.filter { $0 == "cancelled" }.count == 2)
    #expect(
      journal.all.last == "cancelled" || journal.all.contains { $0.hasPrefix("finished /test.Echo/Chat Canceled") })
  }

  @Test("Deadlines are respected")
  func deadlines() throws {
    let journal = Journal()
    let client = try joinedClient(testServices(journal))
    let short = try client.call("/test.Echo/Hold", [[]], extra: [("grpc-timeout", "100m")])
    let long = try client.call("/test.Echo/Hold", [[]], extra: [("grpc-timeout", "2S")])
    let chat = try client.call("/test.Echo/Chat", [[]], ends: false, extra: [("grpc-timeout", "1S")])
    client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(150))
    try client.exchange()
    #expect(client.answers[short]!.grpcStatus == "4")
    #expect(client.answers[short]!.grpcMessage == "context deadline exceeded")
    #expect(!client.answers[long]!.isClosed)
    client.channel.embeddedEventLoop.advanceTime(by: .seconds(2))
    try client.exchange()
    #expect(client.answers[long]!.grpcStatus == "4")
    #expect(client.answers[chat]!.grpcStatus == "4")
    #expect(journal.all.contains("cancelled"))
    #expect(
      client.answers[try client.call("/test.Echo/Say", [[]], extra: [("grpc-timeout", "soon")])]!.grpcStatus == "13")
  }

  /// The answer to a cancelled call is dropped.
  @Test("Answers of one event-loop turn are sent in one write")
  func sharedWrites() throws {
    final class Held { var calls: [any GRPCCall] = [] }
    let held = NIOLoopBoundBox(Held(), eventLoop: EmbeddedEventLoop())
    var grpc = GRPCRegistry()
    grpc.unary("/test.Echo/Hold") { _, call in held.value.calls.append(call) }
    let client = try joinedClient(WireServices(grpc: grpc))
    let ids = try (0..<10).map { _ in try client.call("/test.Echo/Hold", [[]]) }
    try client.reset(ids[0])
    #expect(held.value.calls.map(\.isOver) == [true] + Array(repeating: false, count: 9))
    let before = client.serverWrites
    for call in held.value.calls { call.reply(ByteBuffer(bytes: [7])) }
    try client.exchange()
    #expect(client.serverWrites - before == 1)
    #expect(client.answers[ids[0]]!.messages.isEmpty)
    for id in ids.dropFirst() { #expect(client.answers[id]!.messages == [[7]] && client.answers[id]!.isClosed) }
  }

  /// Unfinished requests share a limit of memory, which is released when they end.
  @Test("The memory for unfinished requests is limited")
  func unfinishedRequests() throws {
    var limits = WireLimits()
    limits.maxBufferedRequestBytes = 10_000
    let client = try joinedClient(testServices(limits: limits))
    let part: [UInt8] = [0, 0, 0, 0xff, 0xff] + Array(repeating: 1, count: 4_000)
    for _ in 0..<5 {
      let ids = try (0..<3).map { _ in try client.call("/test.Echo/Say", [], ends: false) }
      for id in ids { try client.send(id, part) }
      #expect(ids.map { client.answers[$0]!.grpcStatus } == [nil, nil, "8"])
      try client.reset(ids[0])
      try client.send(ids[1], Array(repeating: 1, count: 4_000))
      try client.reset(ids[1])
    }
  }

  /// Bytes that exceed the client's window stay pending, and the handler is notified when they have drained.
  @Test("Output waits while the client's window is full")
  func backPressure() throws {
    let journal = Journal()
    let client = try joinedClient(testServices(journal), window: 70_000)
    let id = try client.call("/test.Echo/Flood", [[]], ends: false)
    #expect(journal.all.contains("pending \(64 * (16 * 1024 + 5))"))
    #expect(client.answers[id]!.body.count < 70_000)
    #expect(!journal.all.contains("writable"))
    while client.answers[id]!.body.count < 64 * (16 * 1024 + 5) {
      let taken = client.answers[id]!.body.count
      nghttp2Consume(client, id, 60_000)
      try client.exchange()
      #expect(client.answers[id]!.body.count > taken)
      guard client.answers[id]!.body.count > taken else { break }
    }
    #expect(journal.all.filter { $0 == "writable" }.count == 1)
  }

  /// If a client sends requests without reading, answers are only buffered up to the high-water mark. The other
  /// requests wait, and none is lost.
  @Test("Requests wait while the client reads no answers")
  func unreadAnswers() throws {
    var limits = WireLimits()
    limits.streamHighWaterBytes = 64 * 1024
    limits.streamLowWaterBytes = 16 * 1024
    limits.streamWindowBytes = 64 * 1024
    let journal = Journal()
    let client = try joinedClient(testServices(journal, limits: limits), window: 20_000)
    let questions = (0..<1_000).map { [UInt8](repeating: UInt8(truncatingIfNeeded: $0), count: 1_000) }
    let id = try client.call("/test.Echo/Listen", questions)
    #expect((60...90).contains(journal.all.filter { $0 == "asked" }.count))
    #expect(client.answers[try client.call("/test.Echo/Say", [[1]])]!.grpcStatus == "0", "other calls go on")
    var taken = 0
    while !client.answers[id]!.isClosed {
      let arrived = client.answers[id]!.body.count
      #expect(arrived > taken, "it came to a halt")
      guard arrived > taken else { break }
      nghttp2Consume(client, id, arrived - taken)
      taken = arrived
      try client.exchange()
    }
    #expect(firstDifference(client.answers[id]!.messages, questions) == nil)
    #expect(client.answers[id]!.grpcStatus == "0")
  }

  @Test("A graceful stop lets open calls finish")
  func gracefulStop() throws {
    let client = try joinedClient(testServices())
    let id = try client.call("/test.Echo/Chat", [[1]], ends: false)
    client.channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
    try client.exchange()
    #expect(client.goAwayCode == 0)
    #expect(client.channel.isActive)
    try client.send(id, grpcFramed([2]), ends: true)
    #expect(client.answers[id]!.messages == [[1], [2]])
    #expect(client.answers[id]!.grpcStatus == "0")
    #expect(!client.channel.isActive)
  }

  @Test("A graceful stop waits until a slow client has taken its last answer")
  func gracefulStopOfSlowClient() throws {
    let client = try joinedClient(testServices())
    let id = try client.call("/test.Echo/Chat", [[1]], ends: false)
    client.channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
    try client.exchange()
    let socket = try StuckSocket(before: client.channel)
    try client.send(id, grpcFramed([2]), ends: true)
    #expect(client.channel.isActive)
    socket.release()
    try client.exchange()
    #expect(client.answers[id]!.messages == [[1], [2]])
    #expect(client.answers[id]!.grpcStatus == "0")
    #expect(!client.channel.isActive)
  }

  /// PINGs after data measure bandwidth and are allowed. Without data, the third PING that comes too early ends the
  /// connection.
  @Test("Too many PINGs without data end the connection")
  func pingPolicy() throws {
    let client = try joinedClient(testServices())
    for _ in 0..<20 {
      try client.call("/test.Echo/Say", [[1]])
      try client.ping()
    }
    #expect(client.goAwayCode == nil)
    for _ in 0..<4 { try client.ping() }
    #expect(client.goAwayCode == 11)
    #expect(!client.channel.isActive)
  }

  @Test("The answer to a PING after data leaves with a later response, or soon without one")
  func pong() throws {
    let client = try joinedClient(testServices())
    let loop = client.channel.embeddedEventLoop
    try client.call("/test.Echo/Say", [[1]])
    let before = client.serverWrites
    try client.ping()
    #expect(client.serverWrites == before)
    try client.call("/test.Echo/Say", [[1]])
    #expect(client.pongs == 0)
    loop.advanceTime(by: .milliseconds(60))
    try client.call("/test.Echo/Say", [[1]])
    #expect(client.pongs == 1)
    #expect(client.serverWrites == before + 2, "the answer needs no write of its own")
    try client.ping()
    loop.advanceTime(by: .milliseconds(119))
    try client.exchange()
    #expect(client.pongs == 1)
    loop.advanceTime(by: .milliseconds(1))
    try client.exchange()
    #expect(client.pongs == 2)
    try client.ping()
    #expect(client.pongs == 3, "without data in between, the client asks whether the server is alive")
  }

  @Test("A PING does not hold back data for which the client has made room")
  func pongAndWindow() throws {
    let window = 16_384
    let client = try joinedClient(testServices(), window: UInt32(window))
    let id = try client.call("/test.Echo/Say", [Array(repeating: 7, count: 2 * window)])
    #expect(client.answers[id]!.body.count == window)
    try client.ping()
    nghttp2Consume(client, id, window)
    try client.exchange()
    #expect(client.answers[id]!.body.count == 2 * window)
    #expect(client.pongs == 1, "it leaves with a large write")
  }

  @Test("A silent peer is probed and then disconnected")
  func keepalive() throws {
    var limits = WireLimits()
    limits.keepaliveInterval = .seconds(60)
    let client = try joinedClient(testServices(limits: limits))
    let loop = client.channel.embeddedEventLoop
    for _ in 0..<60 {
      loop.advanceTime(by: .seconds(10))
      try client.exchange()
    }
    #expect(client.channel.isActive, "it answered every probe")
    for _ in 0..<15 { loop.advanceTime(by: .seconds(10)) }
    #expect(!client.channel.isActive)
  }
}
