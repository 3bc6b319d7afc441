import NIOCore
import NIOEmbedded
import Wire

/// Records the messages and the end of a call.
final class Heard: GRPCCallReceiver {
  var messages: [[UInt8]] = []
  var end: GRPCCallEnd?
  var endCount = 0

  func received(_ message: ByteBuffer) { messages.append(Array(message.readableBytesView)) }

  func ended(_ end: GRPCCallEnd) {
    self.end = end
    endCount += 1
  }
}

/// A client connection without a network. The test plays the server.
final class LoneClient {
  let channel = EmbeddedChannel()
  let connection: GRPCClientConnection
  private let log: Log

  private final class Log {
    var changes: [GRPCClientConnection.Change] = []
  }

  var changes: [GRPCClientConnection.Change] { log.changes }

  init(limits: GRPCClientLimits = GRPCClientLimits()) throws {
    let log = Log()
    self.log = log
    connection = GRPCClientConnection(limits: limits, scheme: "http", authority: "test:1") { log.changes.append($0) }
    try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    try channel.pipeline.syncOperations.addHandler(connection)
  }

  deinit { _ = try? channel.finish(acceptAlreadyClosed: true) }

  func call(_ path: String, _ messages: [[UInt8]] = [], ends: Bool = true) -> (GRPCClientCall, Heard) {
    let heard = Heard()
    let call = connection.start(path, metadata: [("token", "abc")], receiver: heard)
    for message in messages { call.send(ByteBuffer(bytes: message)) }
    if ends { call.finishSending() }
    return (call, heard)
  }

  /// The bytes that the client has written since the last call.
  func written() throws -> [UInt8] {
    channel.embeddedEventLoop.run()
    var bytes: [UInt8] = []
    while let buffer = try channel.readOutbound(as: ByteBuffer.self) { bytes += buffer.readableBytesView }
    return bytes
  }

  /// Passes bytes from the server to the client, in pieces.
  func read(_ bytes: [UInt8], piece: Int = .max) throws {
    var rest = bytes[...]
    while !rest.isEmpty, channel.isActive {
      try channel.writeInbound(ByteBuffer(bytes: rest.prefix(piece)))
      rest = rest.dropFirst(piece)
    }
    channel.embeddedEventLoop.run()
  }
}

/// A client connection that is connected to a server.
final class GRPCPair {
  let client: LoneClient
  let server = EmbeddedChannel()
  /// The largest number of bytes passed on at once.
  var piece = Int.max

  init(
    _ services: WireServices = testServices(), limits: GRPCClientLimits = GRPCClientLimits(), piece: Int = .max
  ) throws {
    client = try LoneClient(limits: limits)
    self.piece = piece
    try server.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 2)).wait()
    try WirePipeline.installHTTP(on: server, services: services)
    try exchange()
  }

  deinit { _ = try? server.finish(acceptAlreadyClosed: true) }

  /// Passes bytes in both directions until both sides are silent.
  func exchange() throws {
    while true {
      let request = try client.written()
      var rest = request[...]
      while !rest.isEmpty, server.isActive {
        try server.writeInbound(ByteBuffer(bytes: rest.prefix(piece)))
        rest = rest.dropFirst(piece)
      }
      server.embeddedEventLoop.run()
      var answer: [UInt8] = []
      while let buffer = try server.readOutbound(as: ByteBuffer.self) { answer += buffer.readableBytesView }
      if request.isEmpty, answer.isEmpty { return }
      try client.read(answer, piece: piece)
    }
  }
}

/// HTTP/2 frames from a server, valid or not.
enum RawFrames {
  static let settings = frame(type: 4, flags: 0, stream: 0, [])
  static let settingsAcknowledged = frame(type: 4, flags: 1, stream: 0, [])

  static func frame(type: UInt8, flags: UInt8, stream: UInt32, _ payload: [UInt8]) -> [UInt8] {
    let length = payload.count
    return [UInt8(length >> 16), UInt8(length >> 8 & 255), UInt8(length & 255), type, flags] + bigEndian(stream)
      + payload
  }

  /// Encodes the fields as HPACK literals without indexing. Names and values must be shorter than 127 bytes.
  static func headers(_ stream: UInt32, _ fields: [(String, String)], ends: Bool = false) -> [UInt8] {
    var block: [UInt8] = []
    for (name, value) in fields {
      block += [0x10, UInt8(name.utf8.count)] + name.utf8 + [UInt8(value.utf8.count)] + value.utf8
    }
    return frame(type: 1, flags: ends ? 5 : 4, stream: stream, block)
  }

  static func data(_ stream: UInt32, _ bytes: [UInt8], ends: Bool = false) -> [UInt8] {
    frame(type: 0, flags: ends ? 1 : 0, stream: stream, bytes)
  }

  static func reset(_ stream: UInt32, _ code: UInt32) -> [UInt8] {
    frame(type: 3, flags: 0, stream: stream, bigEndian(code))
  }

  static func goAway(last: UInt32, code: UInt32 = 0, _ text: String = "") -> [UInt8] {
    frame(type: 7, flags: 0, stream: 0, bigEndian(last) + bigEndian(code) + text.utf8)
  }

  static let grpcHeaders = [(":status", "200"), ("content-type", "application/grpc")]

  private static func bigEndian(_ value: UInt32) -> [UInt8] {
    (0..<4).map { UInt8(truncatingIfNeeded: value >> (24 - 8 * $0)) }
  }
}
