import NIOCore
import NIOHTTP1

/// One request of an HTTP/1.1 connection and its answer, whole or as a chunked stream.
final class HTTP1Exchange: HTTPResponder, HTTPStream {
  private enum State {
    case unanswered
    case streaming
    case over
  }

  let eventLoop: any EventLoop
  let method: String
  let isHTTP10: Bool
  var keepsAlive: Bool
  /// The request was answered before it had arrived completely.
  var isDraining = false

  // Collected by the connection while the request arrives.
  var request = HTTPRequest(method: "", path: "")
  var receivedBytes = 0
  var bodyDeadline: NIODeadline?
  var routed: HTTPRouter.Handler?
  /// An answer that was decided before the body arrived.
  var refusal: HTTPResponse?
  /// Headers added to every answer, whichever it is.
  var addedHeaders: [(name: String, value: String)] = []

  /// Bodies up to this size are copied into the same buffer as the head.
  private static let maxCopiedBytes = 4_096

  /// Nil once the connection is lost or the answer is complete.
  private var handler: HTTP1Handler?
  private var state = State.unanswered
  private let limits: WireLimits

  // Stream bytes: collected during a turn, and passed to the socket but not yet taken.
  private var gathered = ByteBuffer()
  private var inFlightBytes = 0
  private var isAboveHighWater = false
  private var hasEnded = false

  init(handler: HTTP1Handler, method: String, keepsAlive: Bool, version: HTTPVersion) {
    self.handler = handler
    self.eventLoop = handler.context!.eventLoop
    self.limits = handler.services.limits
    self.method = method
    self.isHTTP10 = version == .http1_0
    self.keepsAlive = keepsAlive
  }

  var isStreaming: Bool { if case .streaming = state { true } else { false } }

  // MARK: HTTPResponder

  var onAbandon: (() -> Void)?

  /// The peer will not send anything more, and may be gone.
  func abandon() {
    let onAbandon = onAbandon
    self.onAbandon = nil
    onAbandon?()
  }

  func openWebSocket(_ request: HTTPRequest, subprotocol: String?, _ ready: @escaping (WebSocket) -> Void) {
    guard case .unanswered = state, let handler else { return }
    guard !isHTTP10 else { return respond(.problem(400, "a WebSocket begins with a request of HTTP/1.1")) }
    handler.upgrade(self, request, subprotocol: subprotocol, ready)
  }

  /// The connection has become a WebSocket, so this exchange no longer answers.
  func leaveToWebSocket() {
    state = .over
    handler = nil
    onAbandon = nil
  }

  func respond(_ response: HTTPResponse) {
    switch state {
    case .over: return
    case .streaming: preconditionFailure("an exchange is answered once")
    case .unanswered: break
    }
    if response.endsConnection { keepsAlive = false }
    state = .over
    onAbandon = nil
    guard let handler else { return }
    self.handler = nil
    var bytes = head(response.status, response.headers)
    let carriesLength = response.status != 204 && response.status != 304
    if carriesLength { bytes.writeHTTP1Header("content-length", String(response.body.readableBytes)) }
    bytes.endHTTP1Head()
    let hasBody = method != "HEAD" && carriesLength && response.body.readableBytes > 0
    if hasBody, response.body.readableBytes <= Self.maxCopiedBytes { bytes.writeImmutableBuffer(response.body) }
    handler.write(bytes)
    if hasBody, response.body.readableBytes > Self.maxCopiedBytes { handler.write(response.body) }
    handler.finish(self)
  }

  func startStream(status: Int, headers fields: [(name: String, value: String)]) -> any HTTPStream {
    guard case .unanswered = state, let handler else { return self }
    onAbandon = nil
    guard method != "HEAD" else {
      // The length of the stream is not known, and a HEAD request gets no body.
      keepsAlive = false
      state = .over
      self.handler = nil
      var head = head(status, fields)
      head.writeHTTP1Header("content-length", "0")
      head.endHTTP1Head()
      handler.write(head)
      handler.finish(self)
      return self
    }
    state = .streaming
    // HTTP/1.0 has no chunks: the stream ends when the connection is closed.
    if isHTTP10 { keepsAlive = false }
    var head = head(status, fields)
    if !isHTTP10 { head.writeHTTP1Header("transfer-encoding", "chunked") }
    head.endHTTP1Head()
    handler.write(head)
    return self
  }

  /// The status line and the headers, except those that describe the body's length.
  private func head(_ status: Int, _ fields: [(name: String, value: String)]) -> ByteBuffer {
    var head = ByteBuffer.http1Head(status: status, isHTTP10: isHTTP10)
    for fields in [addedHeaders, fields] {
      for field in fields where !isConnectionHeader(field.name) { head.writeHTTP1Header(field.name, field.value) }
    }
    if !keepsAlive {
      head.writeHTTP1Header("connection", "close")
    } else if isHTTP10 {
      head.writeHTTP1Header("connection", "keep-alive")
    }
    return head
  }

  // MARK: HTTPStream

  var pendingBytes: Int { gathered.readableBytes + inFlightBytes }
  func notifyWhenDrained() {
    if pendingBytes > 0 { isAboveHighWater = true }
  }
  func abort() { handler?.abort() }
  var onWritable: (() -> Void)?
  var onClose: (() -> Void)? {
    didSet {
      if case .over = state, !hasEnded, onClose != nil { announceClose() }
    }
  }

  func write(_ bytes: ByteBuffer) {
    guard case .streaming = state, bytes.readableBytes > 0 else { return }
    gathered.writeImmutableBuffer(bytes)
    if pendingBytes > limits.streamHighWaterBytes { isAboveHighWater = true }
    handler?.streamGrew()
  }

  func end() {
    hasEnded = true
    onClose = nil
    onWritable = nil
    guard case .streaming = state else { return }
    writeGathered()
    if !isHTTP10 { handler?.write(ByteBuffer(string: "0\r\n\r\n")) }
    state = .over
    handler?.finish(self)
    handler = nil
  }

  /// Called by the connection at the end of a turn, and when the socket takes bytes again.
  func flushStream() {
    guard case .streaming = state, let handler, handler.isWritable else { return }
    writeGathered()
  }

  /// Writes the collected bytes as one chunk.
  private func writeGathered() {
    guard let handler, gathered.readableBytes > 0 else { return }
    let count = gathered.readableBytes
    let written = eventLoop.makePromise(of: Void.self)
    written.futureResult.assumeIsolated().whenSuccess { self.taken(count) }
    inFlightBytes += count
    let bytes = gathered
    gathered = ByteBuffer()
    if isHTTP10 { return handler.write(bytes, promise: written) }
    handler.write(.http1ChunkSize(count))
    handler.write(bytes)
    handler.write(ByteBuffer(string: "\r\n"), promise: written)
  }

  private func taken(_ count: Int) {
    inFlightBytes -= count
    guard isAboveHighWater, pendingBytes < limits.streamLowWaterBytes else { return }
    isAboveHighWater = false
    onWritable?()
  }

  // MARK: Loss of the connection

  func connectionLost() {
    handler = nil
    let wasStreaming = isStreaming
    state = .over
    gathered = ByteBuffer()
    onWritable = nil
    if wasStreaming { announceClose() }
    abandon()
  }

  /// Runs at the end of the turn, so that it never interrupts a call made by the handler.
  private func announceClose() {
    eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      guard let onClose = self.onClose else { return }
      self.hasEnded = true
      self.onClose = nil
      onClose()
    }
  }
}
