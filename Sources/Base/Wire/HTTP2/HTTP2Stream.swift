import CNghttp2
import NIOCore

/// One HTTP/2 stream of a server connection; the base class of gRPC calls and plain requests. Lives on the connection's
/// event loop. Its user may keep it after the stream is closed; everything sent then is dropped.
class HTTP2Stream {
  let id: Int32
  let eventLoop: any EventLoop
  /// Nil once the stream is closed.
  private(set) var connection: HTTP2Connection?
  /// The index of this stream in the connection's `streams`.
  var slot = 0
  /// The time by which the stream must be over.
  var deadline: NIODeadline?

  private var output = OutgoingQueue()
  private var outputEnded = false
  private var isWaitingForOutput = false
  private var isAboveHighWater = false
  /// The last bytes were offered, and `HTTP2Connection.sendData` writes plain trailers behind them.
  private(set) var endsPlainly = false
  private var large: HTTP2LargeMessage?

  init(id: Int32, connection: HTTP2Connection) {
    self.id = id
    self.connection = connection
    self.eventLoop = connection.eventLoop
  }

  // Stream events, for subclasses to override.

  func receive(_ bytes: ByteBuffer) {}
  func remoteEnded() {}
  /// The deadline has passed.
  func expired() {}
  /// Output has drained below the low-water mark.
  func drained() {}
  /// The stream has left `connection`, for any reason. The property of that name is already nil.
  func closed(_ connection: HTTP2Connection) {}
  /// Whether the trailers only say that a gRPC call has succeeded.
  var hasPlainTrailers: Bool { false }
  /// Submits the trailers that end the stream, once the last bytes of output are taken; false if there are none.
  func submitTrailers(_ session: OpaquePointer) -> Bool { false }

  // Input

  /// The length of the body according to its headers; nil if they do not state it.
  var announcedBytes: Int?
  private var bodyBytes = 0
  /// The body differs from its announced length: the stream is being reset, and its further input is ignored.
  var isRefused = false

  /// Counts bytes of the body; false if there are more than announced.
  func counts(_ bytes: Int) -> Bool {
    bodyBytes += bytes
    return bodyBytes <= announcedBytes ?? .max
  }

  var isBodyComplete: Bool { bodyBytes == announcedBytes ?? bodyBytes }

  /// Set while received messages wait to be handled.
  var isInputWaiting = false
  /// Received bytes for which the client's flow-control window has not been refilled.
  var owedRoomBytes = 0

  /// Request bytes held by this stream, as last reported to the connection.
  private var heldBytes = 0

  /// Reports to the connection how many request bytes this stream holds; false if the connection holds too many.
  func holdsRequestBytes(_ count: Int) -> Bool {
    guard let connection else { return true }
    connection.bufferedRequestBytes += count - heldBytes
    heldBytes = count
    return connection.bufferedRequestBytes <= connection.limits.maxBufferedRequestBytes
  }

  // Output

  /// Bytes queued in this stream. The connection limits those on their way to the socket.
  var queuedBytes: Int { output.count + (large?.bytesLeft ?? 0) }

  func enqueue(_ bytes: ByteBuffer) {
    guard let connection, !outputEnded else { return }
    output.append(bytes)
    outputGrew(connection)
  }

  func enqueueMessage(_ message: ByteBuffer) {
    guard let connection, !outputEnded else { return }
    output.appendMessage(message)
    outputGrew(connection)
  }

  /// Enqueues the stream's last message. The stream is reset if the peer takes nothing of it for too long.
  func enqueueMessage(_ source: any GRPCMessageSource) {
    guard let connection, !outputEnded else { return }
    precondition(large == nil, "a stream has one large message, its last")
    let message = HTTP2LargeMessage(source, at: eventLoop.now)
    large = message
    output.appendPrefix(messageBytes: message.bytesLeft)
    message.watch(eventLoop, timeout: connection.limits.stallTimeout) { self.abandon() }
    resume(connection)
  }

  /// The output is kept until the stream is closed: nghttp2 may have begun a DATA frame that did not fit into the
  /// socket, and asks for the rest of it. For a large message that is one part at most.
  private func abandon() {
    guard let connection else { return }
    large?.stop()
    connection.reset(self)
  }

  /// Continues a large message in a new turn of the event loop.
  func resumePaused() {
    if let connection { resume(connection) }
  }

  /// Ends the output: nothing more will be enqueued.
  func endOutput() {
    guard let connection, !outputEnded else { return }
    outputEnded = true
    resume(connection)
  }

  /// Requests a call of `drained` even if the high-water mark was not reached.
  func reportDrained() {
    if !output.isEmpty { isAboveHighWater = true }
  }

  private func outputGrew(_ connection: HTTP2Connection) {
    if output.count > connection.limits.streamHighWaterBytes { isAboveHighWater = true }
    resume(connection)
  }

  private func resume(_ connection: HTTP2Connection) {
    if isWaitingForOutput {
      isWaitingForOutput = false
      connection.resumeOutput(of: self)
    }
    connection.setNeedsFlush()
  }

  /// nghttp2 asks how much of the output fits into its next DATA frame; `takeOutput` then takes the bytes.
  func offerOutput(
    _ session: OpaquePointer, limit: Int, flags: UnsafeMutablePointer<UInt32>
  ) -> Int {
    if large != nil { makeOutput(limit) }
    let isComplete = outputEnded && (large?.bytesLeft ?? 0) == 0
    guard !output.isEmpty || isComplete else {
      isWaitingForOutput = true
      return Int(NGHTTP2_ERR_DEFERRED.rawValue)
    }
    let count = min(limit, output.count)
    if count > 0 { flags.pointee |= NGHTTP2_DATA_FLAG_NO_COPY.rawValue }
    if isComplete, count == output.count {
      flags.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue
      if count > 0, hasPlainTrailers, let connection, connection.canWritePlainTrailers {
        endsPlainly = true
      } else if submitTrailers(session) {
        flags.pointee |= NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue
      }
    }
    return count
  }

  /// Builds parts of the large message until `limit` bytes are queued, the message ends, or the turn's budget is spent.
  private func makeOutput(_ limit: Int) {
    guard let large, let connection else { return }
    while output.count < limit, large.bytesLeft > 0, connection.mayMake(for: self) {
      let part = large.nextPart()
      output.append(part)
      connection.noteMade(part.readableBytes)
    }
  }

  /// Moves bytes that were offered into the connection's buffer.
  func takeOutput(_ count: Int, into buffer: inout ByteBuffer) {
    output.move(count, to: &buffer)
    large?.noteTaken(at: eventLoop.now)
    if isAboveHighWater, let connection, output.count < connection.limits.streamLowWaterBytes {
      isAboveHighWater = false
      connection.noteDrained(self)
    }
  }

  /// Called by the connection when the stream is closed.
  final func close() {
    guard let connection else { return }
    self.connection = nil
    output.removeAll()
    large?.stop()
    large = nil
    connection.bufferedRequestBytes -= heldBytes
    heldBytes = 0
    closed(connection)
  }
}
