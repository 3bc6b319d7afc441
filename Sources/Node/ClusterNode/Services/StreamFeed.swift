import NIOCore
import Wire

/// The messages of one stream, made share by share.
protocol StreamedMessages: Sendable {
  /// Makes the next messages, about as many as a client takes at once. None means that the work goes on.
  mutating func next() -> [ByteBuffer]
  var isComplete: Bool { get }
}

/// Feeds a stream only as fast as its client takes the messages, which another thread makes. Ends the call with the last
/// message. Bound to the call's event loop.
final class StreamFeed<Messages: StreamedMessages> {
  /// Bytes to make ahead of the client.
  private static var aheadBytes: Int { 1024 * 1024 }

  private let call: any GRPCCall
  private var isMaking = false
  private(set) var isOver = false
  /// Nil before the start, and while a thread uses it.
  private var messages: Messages?

  init(_ call: any GRPCCall) { self.call = call }

  func start(_ messages: Messages) {
    self.messages = messages
    resume()
  }

  /// Call this when the client has taken messages.
  func resume() {
    guard !isMaking, !isOver, call.pendingBytes < Self.aheadBytes, let taken = messages else { return }
    messages = nil
    isMaking = true
    let bound = NIOLoopBound(self, eventLoop: call.eventLoop)
    RangeScan.run(on: call.eventLoop) {
      var messages = taken
      let made = messages.next()
      return (made, messages)
    } then: { made, rest in
      bound.value.send(made, rest)
    }
  }

  private func send(_ made: [ByteBuffer], _ rest: Messages) {
    isMaking = false
    guard !isOver else { return }
    for message in made { call.send(message) }
    if rest.isComplete { return finish(.ok) }
    messages = rest
    resume()
  }

  func finish(_ status: GRPCStatus) {
    cancel()
    call.finish(status)
  }

  /// The call is over: nothing can be sent any more.
  func cancel() {
    isOver = true
    messages = nil
  }
}
