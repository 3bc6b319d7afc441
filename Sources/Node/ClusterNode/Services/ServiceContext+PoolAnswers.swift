import NIOPosix
import SwiftProtobuf
import Wire

extension ServiceContext {
  /// Responds with the result of `body`, which runs on a thread of the pool. For work that would block the event loop's
  /// other connections.
  func answerFromPool<Response>(
    _ reply: UnaryReply<Response>, _ body: @escaping @Sendable () throws(GRPCStatus) -> Response
  ) {
    let loop = reply.call.eventLoop
    NIOThreadPool.singleton.submit { _ in
      let result = Result { () throws(GRPCStatus) in try body() }
      loop.execute { reply.answer { () throws(GRPCStatus) in try result.get() } }
    }
  }
}
