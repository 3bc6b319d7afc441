import NIOCore
import NIOPosix

/// Converts JSON: small texts at once, large ones on a thread of the pool, so that they do not block the other
/// connections of the event loop.
enum GatewayWork {
  private static let maxBytesHere = 128 * 1024

  /// Calls `then` on `eventLoop`, either at once or later.
  static func run<Result: Sendable>(
    bytes: Int, on eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Result,
    then: @escaping (Result) -> Void
  ) {
    guard bytes > maxBytesHere else { return then(work()) }
    let bound = NIOLoopBound(then, eventLoop: eventLoop)
    NIOThreadPool.singleton.submit { _ in
      let result = work()
      eventLoop.execute { bound.value(result) }
    }
  }
}
