import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// A server of HTTP/1.1 that does with each request what a test says, right or wrong. Requests must have no body.
final class ScriptedServer: Sendable {
  enum Step: Sendable {
    case send(String)
    /// Sends a text and closes the connection.
    case close(after: String = "")
    case nothing
  }

  struct Request: Sendable {
    var head: String
    /// Number of the connection, from 0 on.
    var connection: Int
    /// Number of the request on its connection, from 0 on.
    var request: Int
  }

  private struct State {
    var requests: [Request] = []
    var accepted = 0
    var open = 0
    var mostOpen = 0
  }

  private let state = NIOLockedValueBox(State())
  private let channel: any Channel

  var requests: [Request] { state.withLockedValue { $0.requests } }
  var mostOpen: Int { state.withLockedValue { $0.mostOpen } }
  var open: Int { state.withLockedValue { $0.open } }
  var port: Int { channel.localAddress!.port! }

  init(_ script: @escaping @Sendable (Request) -> Step) async throws {
    let state = state
    channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
          let number = state.withLockedValue { state in
            state.accepted += 1
            state.open += 1
            state.mostOpen = max(state.mostOpen, state.open)
            return state.accepted - 1
          }
          channel.closeFuture.whenComplete { _ in state.withLockedValue { $0.open -= 1 } }
          try channel.pipeline.syncOperations.addHandler(
            Handler(number) { request in
              state.withLockedValue { $0.requests.append(request) }
              return script(request)
            })
        }
      }
      .bind(host: "127.0.0.1", port: 0).get()
  }

  func stop() async throws { try await channel.close() }

  static func answer(_ body: String, headers: String = "") -> String {
    "HTTP/1.1 200 OK\r\ncontent-length: \(body.utf8.count)\r\n\(headers)\r\n\(body)"
  }

  private final class Handler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let connection: Int
    private let script: (Request) -> Step
    private var received = ""
    private var count = 0

    init(_ connection: Int, _ script: @escaping (Request) -> Step) {
      self.connection = connection
      self.script = script
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      received += String(buffer: unwrapInboundIn(data))
      while let end = received.firstRange(of: "\r\n\r\n") {
        let request = Request(head: String(received[..<end.lowerBound]), connection: connection, request: count)
        received = String(received[end.upperBound...])
        count += 1
        switch script(request) {
        case .send(let text): context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: text)), promise: nil)
        case .close(let text):
          context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: text)), promise: nil)
          context.close(promise: nil)
        case .nothing: break
        }
      }
    }
  }
}
