import CNghttp2
import NIOCore
import NIOEmbedded
import Testing
import Wire

/// A gRPC message that is built in parts while the peer reads it.
@Suite struct LargeMessageTests {
  /// Produces `byteCount` bytes that count up, in parts of `partBytes`.
  final class Counting: GRPCMessageSource {
    let byteCount: Int
    let partBytes: Int
    private(set) var madeBytes = 0

    init(byteCount: Int, partBytes: Int = 50_000) {
      self.byteCount = byteCount
      self.partBytes = partBytes
    }

    static func bytes(_ range: Range<Int>) -> [UInt8] { range.map { UInt8(truncatingIfNeeded: $0 / 7) } }

    func nextPart() -> ByteBuffer {
      let end = min(byteCount, madeBytes + partBytes)
      defer { madeBytes = end }
      return ByteBuffer(bytes: Self.bytes(madeBytes..<end))
    }
  }

  /// The source of the server's only answer. The holder releases it when the answer begins.
  final class Holder: @unchecked Sendable {
    var source: Counting?
    init(_ source: Counting) { self.source = source }

    func take() -> Counting {
      defer { source = nil }
      return source!
    }
  }

  static func client(
    _ source: Counting, window: UInt32? = nil, limits: WireLimits = WireLimits()
  ) throws -> HTTP2Client {
    let holder = Holder(source)
    var grpc = GRPCRegistry()
    grpc.unary("/test.Large/Read") { _, call in call.reply(holder.take()) }
    return try joinedClient(WireServices(grpc: grpc, limits: limits), window: window)
  }

  /// Runs the next turn of the server's event loop, which begins after the shortest pause.
  static func turn(_ client: HTTP2Client) throws {
    client.channel.embeddedEventLoop.advanceTime(by: .microseconds(100))
    try client.exchange()
  }

  @Test("A large message arrives complete")
  func complete() throws {
    let source = Counting(byteCount: 3_000_000)
    let client = try Self.client(source)
    let id = try client.call("/test.Large/Read", [[]])
    while !client.answers[id]!.isClosed { try Self.turn(client) }
    let answer = client.answers[id]!
    #expect(answer.messages == [Counting.bytes(0..<3_000_000)])
    #expect(answer.grpcStatus == "0" && answer.errorCode == 0)
  }

  /// One turn of the event loop builds no more than its budget, however fast the peer reads.
  @Test("A large message is built over several event-loop turns")
  func turns() throws {
    var limits = WireLimits()
    limits.madeBytesPerTurn = 200_000
    let source = Counting(byteCount: 1_000_000)
    let client = try Self.client(source, limits: limits)
    let id = try client.call("/test.Large/Read", [[]])
    #expect(source.madeBytes == 200_000)
    try Self.turn(client)
    #expect(source.madeBytes == 400_000)
    for _ in 0..<4 { try Self.turn(client) }
    #expect(source.madeBytes == 1_000_000 && client.answers[id]!.isClosed)
  }

  /// Only the part that reaches the end of the peer's window is built in advance.
  @Test("A large message is built only as fast as the client's window allows")
  func window() throws {
    let source = Counting(byteCount: 500_000, partBytes: 10_000)
    let client = try Self.client(source, window: 30_000)
    let id = try client.call("/test.Large/Read", [[]])
    for _ in 0..<5 { try Self.turn(client) }
    #expect(client.answers[id]!.body.count == 30_000)
    #expect(source.madeBytes <= 40_000)
    while !client.answers[id]!.isClosed {
      let before = client.answers[id]!.body.count
      nghttp2Consume(client, id, 15_000)
      try Self.turn(client)
      let taken = client.answers[id]!.body.count
      #expect(taken > before && source.madeBytes <= taken + 10_000)
    }
    #expect(client.answers[id]!.messages == [Counting.bytes(0..<500_000)])
  }

  /// If a peer takes nothing until the timeout, its stream is reset and the message is released.
  @Test("A large message is dropped when the client reads nothing")
  func stalled() throws {
    weak var source: Counting?
    let client: HTTP2Client
    do {
      let made = Counting(byteCount: 500_000)
      source = made
      client = try Self.client(made, window: 30_000)
    }
    let id = try client.call("/test.Large/Read", [[]])
    let loop = client.channel.embeddedEventLoop
    loop.advanceTime(by: .seconds(59))
    try client.exchange()
    #expect(!client.answers[id]!.isClosed && source != nil)
    nghttp2Consume(client, id, 30_000)
    try client.exchange()
    loop.advanceTime(by: .seconds(59))
    try client.exchange()
    #expect(!client.answers[id]!.isClosed && source != nil, "it has taken something meanwhile")
    loop.advanceTime(by: .seconds(2))
    try client.exchange()
    #expect(client.answers[id]!.isClosed && source == nil)
    #expect(client.answers[id]!.errorCode == NGHTTP2_ENHANCE_YOUR_CALM.rawValue)
  }

  /// The connection and the peer's other calls continue when the peer reads again.
  @Test("A large message is dropped while the socket is full")
  func fullSocket() throws {
    var limits = WireLimits()
    limits.socketHighWaterBytes = 20_000
    let client = try Self.client(Counting(byteCount: 500_000), limits: limits)
    let socket = try FullSocket(before: client.channel)
    let id = try client.call("/test.Large/Read", [[]])
    #expect(!client.answers[id]!.body.isEmpty && !client.answers[id]!.isClosed)
    client.channel.embeddedEventLoop.advanceTime(by: .seconds(61))
    socket.drain()
    try client.exchange()
    #expect(client.answers[id]!.isClosed)
    #expect(client.answers[id]!.errorCode == NGHTTP2_ENHANCE_YOUR_CALM.rawValue)
    let other = try client.call("/test.Large/Nothing", [[]])
    #expect(client.answers[other]!.grpcStatus == "12")
  }

  /// If a client resets the stream or closes the connection, its message is released.
  @Test("A large message is released with its stream", arguments: [false, true]) func release(closesConnection: Bool)
    throws
  {
    weak var source: Counting?
    let client: HTTP2Client
    do {
      let made = Counting(byteCount: 500_000)
      source = made
      client = try Self.client(made, window: 30_000)
    }
    let id = try client.call("/test.Large/Read", [[]])
    #expect(source != nil)
    if closesConnection {
      client.channel.close(promise: nil)
      client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
    } else {
      try client.reset(id)
      try Self.turn(client)
    }
    #expect(source == nil)
  }
}
