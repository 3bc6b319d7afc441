import NIOCore

/// Receives the answer of a `LocalCall`, on the call's event loop, also from within `send` and `end`.
package protocol LocalCaller: AnyObject {
  /// One message of the answer.
  func received(_ message: ByteBuffer)
  /// The call is over; nothing follows.
  func finished(_ status: GRPCStatus)
  /// Bytes of the answer that have not been passed on yet. A server that streams waits while there are too many.
  var pendingBytes: Int { get }
  /// Whether there is room for a message of this size. Asked before the message is built.
  func admits(bytes: Int) -> Bool
  /// Requests a call of `LocalCall.drained` once few bytes are pending.
  func notifyWhenDrained()
}

extension LocalCaller {
  package var pendingBytes: Int { 0 }
  package func notifyWhenDrained() {}
  package func admits(bytes: Int) -> Bool { true }
}

/// A call that this process makes to one of its own methods: for the JSON gateway, or from one service to another.
/// Handler and checks are the same as for a call from the network. Bound to its event loop.
package final class LocalCall: GRPCCall {
  /// Metadata and limits of the call.
  package struct Context: Sendable {
    /// Keys are in lower case.
    package var metadata: [String: String]
    package var peerCommonName: String?
    /// Counts the call. Nil for a part of another call, which is counted itself.
    package var observer: (any GRPCObserver)?
    /// The largest request accepted, as for network calls.
    package var maxMessageBytes = Int.max
    /// The largest message of the answer, which is held in memory as a whole.
    package var maxAnswerBytes = Int.max

    package init(
      metadata: [String: String] = [:], peerCommonName: String? = nil, observer: (any GRPCObserver)? = nil
    ) {
      self.metadata = metadata
      self.peerCommonName = peerCommonName
      self.observer = observer
    }
  }

  /// Bytes of a large answer that are collected in one turn of the event loop.
  private static let gatheredBytesPerTurn = 256 * 1024

  /// etcd's message for an overloaded server.
  package static let noRoom = GRPCStatus(.resourceExhausted, "etcdserver: too many requests")

  package let path: String
  package let eventLoop: any EventLoop
  package private(set) var isOver = false

  private let context: Context
  private let method: GRPCMethod?
  private let startedAt: NIODeadline
  private var caller: (any LocalCaller)?
  private var handler: (any GRPCHandler)?
  private var deadline: Scheduled<Void>?
  private var receivedMessages = 0
  private var receivedBytes = 0
  private var sentMessages = 0
  private var sentBytes = 0

  /// Starts the call. If the method does not exist, the call ends in a later turn.
  /// - Parameter caller: Held until the call is over.
  package init(
    _ path: String, of registry: GRPCRegistry, _ context: Context, on eventLoop: any EventLoop,
    timeout: TimeAmount? = nil, caller: any LocalCaller
  ) {
    self.path = path
    self.eventLoop = eventLoop
    self.context = context
    self.caller = caller
    method = registry.route(path)?.method
    startedAt = eventLoop.now
    if let method, let observer = context.observer {
      let version = context.metadata["client-api-version"]
      observer.callStarted(method, clientVersion: observer.place(ofClientVersion: version))
    }
    handler = registry.handler(for: self)
    if handler == nil, !isOver {
      let refusal = registry.refusal(path)
      eventLoop.assumeIsolatedUnsafeUnchecked().execute { self.finish(refusal) }
    }
    if let timeout, !isOver {
      deadline = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: timeout) {
        self.abort(GRPCServerCall.deadlineStatus)
      }
    }
  }

  // MARK: Interface for the caller

  package func send(request: ByteBuffer) {
    guard !isOver else { return }
    guard request.readableBytes <= context.maxMessageBytes else {
      let refusal = "grpc: received message larger than max (\(request.readableBytes) vs. \(context.maxMessageBytes))"
      return abort(GRPCStatus(.resourceExhausted, refusal))
    }
    receivedMessages += 1
    receivedBytes += request.readableBytes
    context.observer?.transferred(receivedBytes: request.readableBytes, sentBytes: 0)
    handler?.receive(request)
  }

  /// No further request follows.
  package func end() {
    if !isOver { handler?.halfClosed() }
  }

  /// Cancels the call: its answer is no longer needed.
  package func cancel() {
    guard !isOver else { return }
    caller = nil
    abort(GRPCStatus(.cancelled, "context canceled"))
  }

  /// Tells the handler that the caller has passed on its pending bytes.
  package func drained() {
    if !isOver { handler?.writable() }
  }

  // MARK: GRPCCall

  package func metadata(_ name: String) -> String? { context.metadata[name] }
  package var peerCommonName: String? { context.peerCommonName }
  package var pendingBytes: Int { caller?.pendingBytes ?? 0 }
  package func notifyWhenDrained() { caller?.notifyWhenDrained() }

  package func send(_ message: ByteBuffer) {
    guard !isOver else { return }
    guard message.readableBytes <= context.maxAnswerBytes else { return abort(tooLarge(message.readableBytes)) }
    sentMessages += 1
    sentBytes += message.readableBytes
    context.observer?.transferred(receivedBytes: 0, sentBytes: message.readableBytes)
    caller?.received(message)
  }

  /// Collects a message that is built in parts, over several turns, so that other connections are served in between.
  package func reply(_ message: any GRPCMessageSource) {
    guard message.byteCount <= context.maxAnswerBytes else { return finish(tooLarge(message.byteCount)) }
    guard caller?.admits(bytes: message.byteCount) ?? true else { return finish(Self.noRoom) }
    gather(message, ByteBufferAllocator().buffer(capacity: message.byteCount))
  }

  private func tooLarge(_ bytes: Int) -> GRPCStatus {
    let text = "the answer has \(bytes) bytes, more than \(context.maxAnswerBytes): ask for less"
    return GRPCStatus(.resourceExhausted, text)
  }

  private func gather(_ source: any GRPCMessageSource, _ gathered: ByteBuffer) {
    guard !isOver else { return }
    var whole = gathered
    let end = min(source.byteCount, whole.readableBytes + Self.gatheredBytesPerTurn)
    while whole.readableBytes < end { whole.writeImmutableBuffer(source.nextPart()) }
    guard whole.readableBytes < source.byteCount else {
      send(whole)
      return finish(.ok)
    }
    let rest = whole
    eventLoop.assumeIsolatedUnsafeUnchecked().execute { self.gather(source, rest) }
  }

  package func finish(_ status: GRPCStatus) {
    guard !isOver else { return }
    isOver = true
    deadline?.cancel()
    deadline = nil
    // Breaks the reference cycles: the handler and the caller refer to this call.
    handler = nil
    report(status.code)
    let caller = caller
    self.caller = nil
    caller?.finished(status)
  }

  /// Ends the call from this side; the handler sees a cancellation.
  private func abort(_ status: GRPCStatus) {
    guard !isOver else { return }
    let handler = handler
    finish(status)
    handler?.cancelled()
  }

  private func report(_ code: GRPCCode) {
    guard let method, let observer = context.observer else { return }
    observer.callFinished(
      method,
      GRPCCallSummary(
        code: code, receivedMessages: receivedMessages, receivedBytes: receivedBytes, sentMessages: sentMessages,
        sentBytes: sentBytes, durationNanoseconds: (eventLoop.now - startedAt).nanoseconds))
  }
}
