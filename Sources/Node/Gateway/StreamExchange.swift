import NIOCore
import Wire

/// JSON requests to a method with a streamed answer. Each message is a line `{"result":…}`; a failed stream ends with
/// `{"error":…}`. Keeps itself alive until its call ends.
final class StreamExchange: LocalCaller {
  /// No further requests are sent while this many bytes of the answers are unread. The limit is higher than the one at
  /// which a WebSocket stops reading, so that few requests are queued here.
  private static let maxUnreadBytes = 1024 * 1024

  private let method: GatewayMethod
  private let output: any GatewayOutput
  private let makeCall: (any LocalCaller) -> LocalCall
  private var call: LocalCall?
  /// Received bodies with values that have not been sent yet.
  private var waiting: [JSONValues] = []
  private var hasRequest = false
  private var hasAnswered = false
  private var clientIsDone = false
  private var isOver = false
  private var isFeeding = false

  init(
    _ method: GatewayMethod, _ output: any GatewayOutput, makeCall: @escaping (any LocalCaller) -> LocalCall
  ) {
    self.method = method
    self.output = output
    self.makeCall = makeCall
    output.onLeave = { self.leave() }
    output.onWritable = { self.drained() }
  }

  // MARK: Requests

  func receive(_ body: ByteBuffer) {
    guard !clientIsDone else { return }
    waiting.append(JSONValues(Array(body.readableBytesView)))
    feed()
  }

  /// No further body follows.
  func endOfRequests() {
    clientIsDone = true
    feed()
  }

  /// Sends the queued requests, for as long as the client reads the answers.
  private func feed() {
    guard !isFeeding else { return }
    isFeeding = true
    defer { isFeeding = false }
    while !isOver, !waiting.isEmpty {
      guard output.pendingBytes < Self.maxUnreadBytes else { return output.notifyWhenDrained() }
      do {
        guard let value = try waiting[0].next() else {
          waiting.removeFirst()
          continue
        }
        let request = try method.encodeRequest(value)
        hasRequest = true
        startCall().send(request: request)
        if method.shape == .serverStream { stopReading() }
      } catch {
        fail(error)
      }
    }
    guard !isOver, clientIsDone, waiting.isEmpty else { return }
    finishRequests()
  }

  private func stopReading() {
    waiting = []
    clientIsDone = true
  }

  /// A method with one request and a streamed answer is always called, even if the body was empty.
  private func finishRequests() {
    if !hasRequest, method.shape == .serverStream {
      hasRequest = true
      do { startCall().send(request: try method.encodeRequest([])) } catch { return fail(error) }
    }
    startCall().end()
  }

  /// Handles an invalid request: no further ones are read. If it was the first, it is answered with an error; otherwise
  /// the answers to the earlier requests continue. Both, and the status codes, are the same as in etcd's gateway.
  private func fail(_ refusal: GatewayRefusal) {
    stopReading()
    guard !hasRequest else { return }
    isOver = true
    call?.cancel()
    call = nil
    output.refuse(method.shape == .serverStream ? .invalidArgument : .unknown, refusal.text)
  }

  private func startCall() -> LocalCall {
    if let call { return call }
    let call = makeCall(self)
    if !isOver { self.call = call }
    return call
  }

  private func leave() {
    isOver = true
    waiting = []
    call?.cancel()
    call = nil
    if !hasAnswered { output.refuse(.cancelled, "context canceled") }
  }

  private func drained() {
    call?.drained()
    feed()
  }

  // MARK: Answers

  var pendingBytes: Int { output.pendingBytes }

  func notifyWhenDrained() { output.notifyWhenDrained() }

  func received(_ message: ByteBuffer) {
    guard !isOver else { return }
    guard let json = method.answerJSON(message) else {
      let call = call
      finished(GatewayErrors.undecodableAnswer)
      call?.cancel()
      return
    }
    hasAnswered = true
    var line = ByteBufferAllocator().buffer(capacity: json.count + 12)
    line.writeStaticString("{\"result\":")
    line.writeBytes(json)
    line.writeStaticString("}\n")
    output.add(line)
  }

  func finished(_ status: GRPCStatus) {
    guard !isOver else { return }
    isOver = true
    call = nil
    waiting = []
    if status == .ok { return output.end() }
    guard hasAnswered else { return output.answer(status.code.httpStatus, GatewayErrors.line(status)) }
    output.add(GatewayErrors.line(status))
    output.end()
  }
}
