import NIOCore
import Wire

/// Sends the answer to a JSON request. Bound to its event loop.
protocol GatewayOutput: AnyObject {
  var eventLoop: any EventLoop { get }
  /// Sends the whole answer.
  func answer(_ status: Int, _ json: ByteBuffer)
  /// Sends the whole answer of a successful call in pieces, as fast as the client reads them. `done` is called when it
  /// has been sent or the client has gone.
  func answerLarge(_ json: ByteBuffer, done: @escaping () -> Void)
  /// Sends one line of a streamed answer.
  func add(_ line: ByteBuffer)
  /// Ends the answer after the last line.
  func end()
  /// Bytes that the client has not taken yet.
  var pendingBytes: Int { get }
  func notifyWhenDrained()
  /// Called when the client has gone, but not after `answer` or `end`.
  var onLeave: (() -> Void)? { get set }
  var onWritable: (() -> Void)? { get set }
}

/// An HTTP answer. A stream begins with its first line, so that a call which fails before that still gets its own HTTP
/// status.
final class HTTPOutput: GatewayOutput {
  private enum State {
    case unanswered
    case streaming(any HTTPStream)
    case over
  }

  /// How long a client may take no bytes of a large answer.
  private let stallTimeout: TimeAmount
  private let responder: any HTTPResponder
  private var state = State.unanswered
  var onLeave: (() -> Void)?
  var onWritable: (() -> Void)?

  /// - Parameter isPatient: the call may take long, so it is cancelled if its client leaves.
  init(_ responder: any HTTPResponder, isPatient: Bool, stallTimeout: TimeAmount) {
    self.responder = responder
    self.stallTimeout = stallTimeout
    if isPatient { responder.onAbandon = { self.left() } }
  }

  var eventLoop: any EventLoop { responder.eventLoop }

  private func left() {
    let onLeave = onLeave
    self.onLeave = nil
    onWritable = nil
    onLeave?()
  }

  func answer(_ status: Int, _ json: ByteBuffer) {
    guard case .unanswered = state else { return }
    close()
    responder.respond(HTTPResponse(status: status, contentType: "application/json", body: json))
  }

  func answerLarge(_ json: ByteBuffer, done: @escaping () -> Void) {
    guard case .unanswered = state else { return done() }
    close()
    let stream = responder.startStream(status: 200, headers: [("content-type", "application/json")])
    LargeAnswer(stream, json, stallTimeout: stallTimeout, done: done).start()
  }

  func add(_ line: ByteBuffer) {
    switch state {
    case .over: return
    case .streaming(let stream): stream.write(line)
    case .unanswered:
      let stream = responder.startStream(status: 200, headers: [("content-type", "application/json")])
      state = .streaming(stream)
      stream.onClose = {
        self.state = .over
        self.left()
      }
      stream.onWritable = { self.onWritable?() }
      stream.write(line)
    }
  }

  func end() {
    switch state {
    case .over: return
    case .unanswered: answer(200, ByteBuffer())
    case .streaming(let stream):
      close()
      stream.end()
    }
  }

  private func close() {
    state = .over
    onLeave = nil
    onWritable = nil
    responder.onAbandon = nil
  }

  var pendingBytes: Int {
    if case .streaming(let stream) = state { stream.pendingBytes } else { 0 }
  }

  func notifyWhenDrained() {
    if case .streaming(let stream) = state { stream.notifyWhenDrained() }
  }
}

/// A WebSocket. Each line is a message, and the connection closes at the end of the answer.
final class SocketOutput: GatewayOutput {
  private let socket: WebSocket
  var onLeave: (() -> Void)?
  var onWritable: (() -> Void)?

  init(_ socket: WebSocket) {
    self.socket = socket
    socket.onClose = { self.left() }
    socket.onWritable = { self.onWritable?() }
  }

  var eventLoop: any EventLoop { socket.eventLoop }

  private func left() {
    let onLeave = onLeave
    self.onLeave = nil
    onWritable = nil
    onLeave?()
  }

  func answer(_ status: Int, _ json: ByteBuffer) {
    add(json)
    end()
  }

  /// A message is sent in one piece and without back-pressure, so its size is limited.
  private static let maxMessageBytes = 1024 * 1024

  func answerLarge(_ json: ByteBuffer, done: @escaping () -> Void) {
    if json.readableBytes <= Self.maxMessageBytes {
      answer(200, json)
    } else {
      refuse(.resourceExhausted, "the answer is too large for a WebSocket: send the request by plain HTTP")
    }
    done()
  }

  /// Removes the line break, which a message does not need.
  func add(_ line: ByteBuffer) {
    var text = line
    if text.readableBytesView.last == UInt8(ascii: "\n") { text.moveWriterIndex(to: text.writerIndex - 1) }
    if text.readableBytes > 0 { socket.send(text) }
  }

  func end() {
    onLeave = nil
    onWritable = nil
    socket.close()
  }

  var pendingBytes: Int { socket.pendingBytes }
  func notifyWhenDrained() { socket.notifyWhenDrained() }
}
