import NIOCore
import Wire

/// Calls the HTTP API of this process without a socket. A node and an attached sidecar have the same routes, so a callback
/// need not know which of them it is in.
package final class LocalAPI: Sendable {
  private static let answerSeconds: Int64 = 30

  private let router: HTTPRouter
  private let eventLoop: any EventLoop

  /// The router's handlers run on `eventLoop`.
  package init(_ router: HTTPRouter, on eventLoop: any EventLoop) {
    self.router = router
    self.eventLoop = eventLoop
  }

  func answer(to request: HTTPRequest) async -> HTTPResponse {
    await withCheckedContinuation { continuation in
      eventLoop.execute { [self] in
        let exchange = LocalExchange(on: eventLoop, answerSeconds: Self.answerSeconds)
        exchange.onResponse = { continuation.resume(returning: $0) }
        router.dispatch(request, exchange)
      }
    }
  }

  /// Passes each part of an endless answer to `parts`, or else the refusal. Finishing `parts` ends the request.
  func stream(_ request: HTTPRequest, into parts: AsyncStream<HTTPResponse>.Continuation) {
    eventLoop.execute { [self] in
      let exchange = LocalExchange(on: eventLoop, answerSeconds: Self.answerSeconds)
      exchange.parts = parts
      exchange.onResponse = { refusal in
        parts.yield(refusal)
        parts.finish()
      }
      let bound = NIOLoopBound(exchange, eventLoop: eventLoop)
      parts.onTermination = { _ in bound.eventLoop.execute { bound.value.leave() } }
      // A stream that was finished before has not called `onTermination`.
      if case .terminated = parts.yield(.json([])) { return exchange.leave() }
      router.dispatch(request, exchange)
    }
  }
}

/// The tasks of a callback run on the event loop, which also has their connections. That saves two changes of the thread
/// for each call.
extension LocalAPI: TaskExecutor {
  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    eventLoop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}

/// One request of `LocalAPI`, as its handler sees it.
private final class LocalExchange: HTTPResponder, HTTPStream {
  let eventLoop: any EventLoop
  let pendingBytes = 0
  var onResponse: ((HTTPResponse) -> Void)?
  var parts: AsyncStream<HTTPResponse>.Continuation?
  var onWritable: (() -> Void)?
  var onClose: (() -> Void)? {
    didSet { if hasLeft, onClose != nil { eventLoop.assumeIsolated().execute { self.leave() } } }
  }
  private var timer: Scheduled<Void>?
  private var hasLeft = false

  init(on eventLoop: any EventLoop, answerSeconds: Int64) {
    self.eventLoop = eventLoop
    timer = eventLoop.assumeIsolated().scheduleTask(in: .seconds(answerSeconds)) {
      self.respond(.problem(503, "no answer within \(answerSeconds) s"))
    }
  }

  func respond(_ response: HTTPResponse) {
    timer.take()?.cancel()
    onResponse.take()?(response)
  }

  func startStream(status: Int, headers: [(name: String, value: String)]) -> any HTTPStream {
    timer.take()?.cancel()
    return self
  }

  func write(_ bytes: ByteBuffer) { parts?.yield(HTTPResponse(status: 200, contentType: "", body: bytes)) }

  func end() { parts?.finish() }

  /// Tells the handler that nobody reads its stream any more.
  func leave() {
    hasLeft = true
    parts = nil
    onResponse = nil
    onWritable = nil
    onClose.take()?()
  }
}
