import CNghttp2
import NIOCore

/// A gRPC call on a stream of a client, which `RelayUpstream` continues to the server.
final class RelayedCall: HTTP2Stream {
  private enum Answer {
    case awaited
    /// The headers were passed on.
    case streaming
    /// Nothing more comes from the server. The client may still have to take the rest.
    case complete
  }

  private var answer = Answer.awaited
  private var trailers: HeaderBlock?
  private var upstream: RelayUpstream?
  private var listener: (any RelayListener)?

  func start(_ headers: IncomingHeaders, _ metadata: HeaderBlock, over route: RelayRoute) {
    if headers.isTooLarge { return fail(GRPCStatus(.resourceExhausted, "the request's metadata is too large")) }
    if case .some(.none) = headers.timeout { return fail(GRPCStatus(.internal, "malformed grpc-timeout")) }
    listener = route.listener(String(decoding: headers.path, as: UTF8.self), RelayedHeaders(block: metadata))
    let line = route.nextLine()
    let upstream = RelayUpstream(line.connection, for: self)
    self.upstream = upstream
    line.begin(upstream, Self.request(headers, metadata, on: route))
  }

  /// The client's headers for the server: other than HTTP's own, they stay as they are.
  private static func request(
    _ headers: IncomingHeaders, _ metadata: HeaderBlock, on route: RelayRoute
  ) -> OutgoingHeaders {
    var request = OutgoingHeaders()
    request.add(":method", headers.method)
    request.add(":scheme", route.scheme.utf8)
    request.add(":path", headers.path)
    request.add(":authority", route.authority.utf8)
    if case .some(.some(let timeout)) = headers.timeout { request.add("grpc-timeout", grpcTimeoutText(timeout).utf8) }
    metadata.visit { name, value in
      if !sameText(name, "host"), !sameText(name, "content-length") { request.add(name, value) }
      return true
    }
    return request
  }

  // MARK: Events of the client's stream

  override func receive(_ bytes: ByteBuffer) {
    guard let upstream else { return }
    upstream.pass(bytes)
    isInputWaiting = upstream.isFull
    listener?.sent(bytes)
  }

  override func remoteEnded() { upstream?.endOutput() }

  /// The client has taken most of what there was.
  override func drained() { upstream?.giveRoom() }

  override func closed(_ connection: HTTP2Connection) {
    upstream?.cancel()
    upstream = nil
    endListening(nil)
  }

  override func submitTrailers(_ session: OpaquePointer) -> Bool {
    guard let trailers else { return false }
    var fields = OutgoingHeaders(trailers)
    return fields.withFields { nghttp2_submit_trailer(session, id, $0, $1) } == 0
  }

  // MARK: Events of the server's stream

  /// The server has taken most of what there was.
  func upstreamDrained() {
    guard isInputWaiting, let connection else { return }
    isInputWaiting = false
    connection.makeRoom(on: self)
    connection.setNeedsFlush()
  }

  func answer(_ block: HeaderBlock, endsStream: Bool) {
    switch answer {
    case .awaited:
      answer = endsStream ? .complete : .streaming
      submit(block, hasBody: !endsStream)
      listener?.answerBegan(encoding: block["grpc-encoding"])
      if endsStream { endListening(block) }
    case .streaming:
      trailers = block
      endListening(block)
    case .complete: break
    }
  }

  /// Passes on bytes of the answer. False if the client has to take some first.
  func pass(_ bytes: ByteBuffer) -> Bool {
    guard case .streaming = answer, let connection else { return true }
    enqueue(bytes)
    listener?.received(bytes)
    return queuedBytes <= connection.limits.streamHighWaterBytes
  }

  func upstreamEnded() {
    upstream = nil
    guard case .streaming = answer else { return }
    answer = .complete
    endListening(nil)
    endOutput()
  }

  /// The server's stream was closed before its end. A lost connection becomes the status UNAVAILABLE. A reset is passed on
  /// with its code, from which clients tell whether they may try again.
  func upstreamLost(_ code: UInt32, _ reason: String) {
    upstream = nil
    if code == NGHTTP2_NO_ERROR.rawValue {
      fail(GRPCStatus(.unavailable, reason))
    } else {
      answer = .complete
      endListening(nil)
      connection?.reset(self, nghttp2_error_code(rawValue: code))
    }
  }

  // MARK: End

  /// Ends the call with a status of our own.
  func fail(_ status: GRPCStatus) {
    var block = HeaderBlock()
    let former = answer
    answer = .complete
    if case .awaited = former {
      block.append(":status", Array("200".utf8))
      block.append("content-type", Array("application/grpc".utf8))
    }
    block.append("grpc-status", Array(String(status.code.rawValue).utf8))
    block.append("grpc-message", status.encodedMessage)
    switch former {
    case .awaited: submit(block, hasBody: false)
    case .streaming:
      trailers = block
      endOutput()
    case .complete: break
    }
    endListening(nil)
  }

  private func submit(_ block: HeaderBlock, hasBody: Bool) {
    guard let connection else { return }
    var fields = OutgoingHeaders(block)
    fields.withFields { connection.submitResponse(self, $0, $1, hasBody: hasBody) }
  }

  private func endListening(_ block: HeaderBlock?) {
    let listener = listener
    self.listener = nil
    listener?.ended(block?["grpc-status"].flatMap { Int($0) }.flatMap { GRPCCode(rawValue: $0) })
  }
}

extension HeaderBlock {
  fileprivate mutating func append(_ name: StaticString, _ value: [UInt8]) {
    value.withUnsafeBytes { append(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount), $0) }
  }
}

extension OutgoingHeaders {
  fileprivate init(_ block: HeaderBlock) {
    self.init()
    block.visit { name, value in
      add(name, value)
      return true
    }
  }
}

/// The `grpc-timeout` that `grpcTimeout` reads as this time: at most eight digits and a unit.
package func grpcTimeoutText(_ time: TimeAmount) -> String {
  var value = max(0, time.nanoseconds)
  for (unit, next) in [("n", 1_000), ("u", 1_000), ("m", 1_000), ("S", 60), ("M", 60)] as [(String, Int64)] {
    if value <= 99_999_999 { return "\(value)\(unit)" }
    // Rounded up: the client's own clock ends the call in time.
    value = (value + next - 1) / next
  }
  return "\(min(value, 99_999_999))H"
}
