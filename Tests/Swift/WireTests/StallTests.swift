import Logging
import NIOCore
import NIOEmbedded
import NIOPosix
import Testing
import Wire

/// HTTP/1.1 clients that send requests without reading: their answers use limited memory and have a time limit.
@Suite struct StallTests {
  private static let answerBytes = 8 << 20

  /// `/answer` is a single answer, `/flood` an endless stream, and `/socket` a WebSocket; each sends the same amount.
  private static func services(_ journal: Journal, _ limits: WireLimits) -> WireServices {
    var http = HTTPRouter()
    http.on("GET", "/answer") { _, responder in
      journal.note("asked")
      responder.respond(
        HTTPResponse(status: 200, contentType: "x/y", body: ByteBuffer(repeating: 7, count: answerBytes)))
    }
    http.on("GET", "/flood") { request, responder in
      let stream = responder.startStream(status: 200, headers: [])
      stream.onClose = { journal.note("closed") }
      stream.write(ByteBuffer(repeating: 7, count: answerBytes))
      journal.note("open")
      if request.query == "ends" { stream.end() }
    }
    http.on("GET", "/socket") { request, responder in
      responder.openWebSocket(request, subprotocol: nil) { socket in
        socket.onClose = { journal.note("closed") }
        for _ in 0..<128 { socket.send(ByteBuffer(repeating: 7, count: answerBytes / 128)) }
        journal.note("open")
      }
    }
    return WireServices(http: http, limits: limits)
  }

  private static func request(_ path: String) -> String {
    guard path == "/socket" else { return "GET \(path) HTTP/1.1\r\nHost: x\r\n\r\n" }
    return "GET /socket HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
      + "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
  }

  /// Sends text and reads nothing. Its receive buffer in the kernel is very small.
  private static func deafClient(_ port: Int, _ text: String) async throws -> any Channel {
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .channelOption(.autoRead, value: false)
      .channelOption(.socketOption(.so_rcvbuf), value: 8 * 1024)
      .connect(host: "127.0.0.1", port: port).get()
    try await channel.writeAndFlush(ByteBuffer(string: text)).get()
    return channel
  }

  private static func withServer(
    _ journal: Journal, _ limits: WireLimits, _ body: (WireServer, Int) async throws -> Void
  ) async throws {
    var limits = limits
    // With a thousand other tests running, the client's request may take longer than the default of ten seconds.
    limits.headerTimeout = .minutes(5)
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
    let port = try await server.listen(host: "127.0.0.1", port: 0, services: services(journal, limits)).port!
    do { try await body(server, port) } catch {
      await server.stop(grace: .zero)
      throw error
    }
    await server.stop(grace: .zero)
  }

  @Test("A client that reads nothing is disconnected", arguments: ["/answer", "/flood", "/flood?ends", "/socket"])
  func unreadAnswers(path: String) async throws {
    var limits = WireLimits()
    limits.stallTimeout = .milliseconds(600)
    let journal = Journal()
    try await Self.withServer(journal, limits) { server, port in
      let client = try await Self.deafClient(port, Self.request(path))
      #expect(await eventually { journal.all.count > 0 })
      #expect(await eventually { server.connectionCount == 0 })
      if path == "/flood" || path == "/socket" { #expect(journal.all == ["open", "closed"]) }
      try? await client.close().get()
    }
  }

  /// A slow client is not stalled: it reads a little again and again, for longer than the timeout.
  @Test("A client that reads slowly stays connected", arguments: ["/answer", "/flood?ends"]) func slowClient(
    path: String
  ) async throws {
    var limits = WireLimits()
    limits.stallTimeout = .seconds(5)
    try await Self.withServer(Journal(), limits) { _, port in
      let script = """
        import socket, time
        s = socket.socket(); s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        s.connect(('127.0.0.1', \(port))); s.sendall(b'GET \(path) HTTP/1.0\\r\\n\\r\\n')
        count = 0
        while (part := s.recv(65536)): count += len(part); time.sleep(0.05)
        print(count > \(Self.answerBytes))
        """
      let clock = ContinuousClock.now
      let result = try await shell("timeout 300 python3 -c \"\(script)\"")
      #expect(result.text == "True\n", "\(result.errors)")
      #expect(ContinuousClock.now - clock > .seconds(5), "it was not slow enough to show anything")
    }
  }

  /// The client closes its side while most of the connection's last answer has not been sent yet.
  @Test("A client that closes its side early gets the rest of the answer")
  func halfClosed() async throws {
    try await Self.withServer(Journal(), WireLimits()) { _, port in
      let script = """
        import socket, time
        s = socket.create_connection(('127.0.0.1', \(port)))
        s.sendall(b'GET /answer HTTP/1.1\\r\\nHost: x\\r\\nConnection: close\\r\\n\\r\\n')
        count = len(s.recv(1000)); s.shutdown(socket.SHUT_WR); time.sleep(0.2)
        while (part := s.recv(262144)): count += len(part)
        print(count > \(Self.answerBytes))
        """
      let result = try await shell("timeout 300 python3 -c \"\(script)\"")
      #expect(result.text == "True\n", "\(result.errors)")
    }
  }

  /// A thousand requests arrive in one packet. While nobody reads, only the answers that fill the socket are made.
  @Test("Requests wait until their client reads")
  func waitingRequests() async throws {
    let journal = Journal()
    try await Self.withServer(journal, WireLimits()) { server, port in
      let client = try await Self.deafClient(port, String(repeating: Self.request("/answer"), count: 1_000))
      #expect(await eventually { journal.all.count > 0 })
      // Another connection has been served in the meantime, so no further requests of the first one will be handled.
      #expect(try await shell("curl -s http://127.0.0.1:\(port)/answer | wc -c").text == "\(Self.answerBytes)\n")
      #expect(journal.all.count <= 3)
      try? await client.close().get()
    }
  }

  @Test("Requests continue when their client reads again")
  func resumedRequests() throws {
    let channel = EmbeddedChannel()
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    try WirePipeline.installHTTP(on: channel, services: testServices())
    func answers() throws -> Int {
      channel.embeddedEventLoop.run()
      var text = ""
      while let bytes = try channel.readOutbound(as: ByteBuffer.self) { text += String(buffer: bytes) }
      return text.split(separator: "\r\n\r\nhello\n").count
    }
    channel.isWritable = false
    try channel.writeInbound(ByteBuffer(string: String(repeating: "GET /hello HTTP/1.1\r\n\r\n", count: 200)))
    #expect(try answers() == 1)
    channel.isWritable = true
    channel.pipeline.fireChannelWritabilityChanged()
    #expect(try answers() == 199)
    // A client that has closed its side still gets its answer.
    channel.isWritable = false
    try channel.writeInbound(ByteBuffer(string: "GET /hello HTTP/1.1\r\n\r\n"))
    channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    #expect(try answers() == 1)
    channel.embeddedEventLoop.run()
    #expect(!channel.isActive)
  }

  // MARK: WebSockets

  private final class ReadCounter: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    var count = 0
    func read(context: ChannelHandlerContext) {
      count += 1
      context.read()
    }
  }

  private static func socket(_ limits: WireLimits = WireLimits()) throws -> (EmbeddedChannel, ReadCounter) {
    let channel = EmbeddedChannel()
    let counter = ReadCounter()
    try channel.pipeline.syncOperations.addHandler(counter)
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    var http = HTTPRouter()
    http.on("GET", "/socket") { request, responder in
      responder.openWebSocket(request, subprotocol: nil) { _ in }
    }
    try WirePipeline.installHTTP(on: channel, services: WireServices(http: http, limits: limits))
    try channel.writeInbound(ByteBuffer(string: request("/socket")))
    channel.embeddedEventLoop.run()
    while try channel.readOutbound(as: ByteBuffer.self) != nil {}
    return (channel, counter)
  }

  /// Answers to pings also wait until the peer reads.
  @Test("A WebSocket is not read while its client does not read")
  func webSocketPause() throws {
    let (channel, counter) = try Self.socket()
    let before = counter.count
    channel.isWritable = false
    channel.read()
    #expect(counter.count == before)
    channel.isWritable = true
    channel.pipeline.fireChannelWritabilityChanged()
    #expect(counter.count == before + 1)
  }

  @Test("A silent WebSocket gets a ping")
  func webSocketPing() throws {
    var limits = WireLimits()
    limits.keepaliveInterval = .seconds(60)
    limits.keepaliveTimeout = .seconds(10)
    let (channel, _) = try Self.socket(limits)
    func said() throws -> [[UInt8]] {
      var frames: [[UInt8]] = []
      while let bytes = try channel.readOutbound(as: ByteBuffer.self) { frames.append(Array(bytes.readableBytesView)) }
      return frames.filter { !$0.isEmpty }
    }
    let ping: [UInt8] = [0x89, 0]
    channel.embeddedEventLoop.advanceTime(by: .seconds(61))
    #expect(try said() == [ping])
    try channel.writeInbound(ByteBuffer(bytes: [0x8a, 0x80, 1, 2, 3, 4]))
    channel.embeddedEventLoop.advanceTime(by: .seconds(11))
    #expect(channel.isActive)
    channel.embeddedEventLoop.advanceTime(by: .seconds(61))
    #expect(try said() == [ping])
    channel.embeddedEventLoop.advanceTime(by: .seconds(11))
    #expect(!channel.isActive)
  }
}
