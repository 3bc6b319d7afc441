import NIOCore

/// A plain HTTP request with its whole body, from HTTP/1.1 or HTTP/2.
package struct HTTPRequest: Sendable {
  package var method: String
  /// Percent-encoded path without the query.
  package var path: String
  /// The text after the question mark, still encoded; empty without one.
  package var query: String
  package var headers: [(name: String, value: String)]
  package var body: ByteBuffer
  package var peerCommonName: String?
  package var source = RequestSource.unknown

  package init(
    method: String, path: String, query: String = "", headers: [(name: String, value: String)] = [],
    body: ByteBuffer = ByteBuffer(), peerCommonName: String? = nil
  ) {
    self.method = method
    self.path = path
    self.query = query
    self.headers = headers
    self.body = body
    self.peerCommonName = peerCommonName
  }

  /// First value of a header; the name's case does not matter.
  package func header(_ name: String) -> String? {
    headers.first { sameHeaderName($0.name, name) }?.value
  }

  /// Percent-decoded query parameter; the empty string for one without a value ("?verbose").
  package func parameter(_ name: String) -> String? { parameters(name).first ?? nil }

  /// All values of a query parameter, in order; nil for one that is not valid UTF-8 or has a broken escape.
  package func parameters(_ name: String) -> [String?] {
    query.utf8.split(separator: UInt8(ascii: "&")).compactMap { pair -> String?? in
      let parts = pair.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
      guard percentDecoded(parts[0], plusIsSpace: true) == name else { return nil }
      return .some(parts.count == 2 ? percentDecoded(parts[1], plusIsSpace: true) : "")
    }
  }

  /// The names of the query's parameters, percent-decoded where that is possible.
  package var parameterNames: [String] {
    query.split(separator: "&").map { pair in
      let name = pair.prefix { $0 != "=" }
      return percentDecoded(name.utf8, plusIsSpace: true) ?? String(name)
    }
  }

  /// The path's segments, each percent-decoded; nil when one of them is not valid UTF-8 or has a broken escape.
  package var pathSegments: [String]? {
    var segments: [String] = []
    for segment in path.utf8.split(separator: UInt8(ascii: "/")) {
      guard let text = percentDecoded(segment, plusIsSpace: false) else { return nil }
      segments.append(text)
    }
    return segments
  }
}

package struct HTTPResponse: Sendable {
  package var status: Int
  /// Without content-length and transfer-encoding, which the server sets.
  package var headers: [(name: String, value: String)] = []
  package var body: ByteBuffer
  /// Closes a connection of HTTP/1.1 after this answer.
  package var endsConnection = false

  package init(status: Int, contentType: String, body: ByteBuffer) {
    self.status = status
    self.headers = [("content-type", contentType)]
    self.body = body
  }

  package static func text(_ text: String, status: Int = 200) -> HTTPResponse {
    HTTPResponse(status: status, contentType: "text/plain; charset=utf-8", body: ByteBuffer(string: text))
  }

  package static func json(_ bytes: some Sequence<UInt8>, status: Int = 200) -> HTTPResponse {
    HTTPResponse(status: status, contentType: "application/json", body: ByteBuffer(bytes: bytes))
  }

  /// RFC 9457: `{"type":"about:blank","title":…,"status":…,"detail":…}` as application/problem+json. `field` names the
  /// invalid part of the request.
  package static func problem(_ status: Int, _ detail: String, field: String? = nil, code: GRPCCode? = nil)
    -> HTTPResponse
  {
    var text = "{\"type\":\"about:blank\",\"title\":\(jsonQuoted(httpReason(status)))"
    text += ",\"status\":\(status),\"detail\":\(jsonQuoted(detail))"
    if let field { text += ",\"field\":\(jsonQuoted(field))" }
    // Clients of etcd's JSON gateway decide by these two whether to try another member.
    if let code { text += ",\"error\":\(jsonQuoted(detail)),\"code\":\(code.rawValue)" }
    text += "}\n"
    return HTTPResponse(
      status: status, contentType: "application/problem+json", body: ByteBuffer(string: text))
  }
}

/// Answers one request. Called on the event loop, where exactly one call of `respond` or `startStream` must follow at
/// any later time. If the peer has gone in the meantime, the answer is dropped.
package protocol HTTPResponder: AnyObject {
  var eventLoop: any EventLoop { get }
  func respond(_ response: HTTPResponse)
  /// Starts a chunked answer that continues until `end` (NDJSON streams).
  func startStream(status: Int, headers: [(name: String, value: String)]) -> any HTTPStream
  /// Set by the handler. Called if the peer goes away or closes its side before it was answered, so that long work can
  /// stop. The handler must still answer. A server that stops answers such a call itself, and then calls this too.
  var onAbandon: (() -> Void)? { get set }
  /// Turns the connection of `request` into a WebSocket and passes it to `ready`, instead of an answer. Invalid
  /// handshakes are refused here.
  func openWebSocket(_ request: HTTPRequest, subprotocol: String?, _ ready: @escaping (WebSocket) -> Void)
}

extension HTTPResponder {
  package var onAbandon: (() -> Void)? {
    get { nil }
    set {}
  }

  /// Answers a call that may wait for long, so that it does not hold up the server's stop.
  func refuseIfWaiting() {
    guard let abandon = onAbandon else { return }
    var response = HTTPResponse.problem(503, "the server is stopping; try again", code: .unavailable)
    response.headers.append(("retry-after", "1"))
    respond(response)
    abandon()
  }

  package func openWebSocket(_ request: HTTPRequest, subprotocol: String?, _ ready: @escaping (WebSocket) -> Void) {
    respond(.problem(400, "a WebSocket begins with a request of HTTP/1.1"))
  }
}

/// A streamed answer. The writes of one event-loop turn are sent together.
package protocol HTTPStream: AnyObject {
  var eventLoop: any EventLoop { get }
  func write(_ bytes: ByteBuffer)
  /// Bytes accepted by `write` that the peer has not yet taken.
  var pendingBytes: Int { get }
  func end()
  /// Set by the handler. Called when the peer has gone, but not after `end`. If the peer is gone already, it is called
  /// at the end of the event-loop turn in which it is set.
  var onClose: (() -> Void)? { get set }
  /// Set by the handler. Called when the pending bytes have fallen below the low-water mark.
  var onWritable: (() -> Void)? { get set }
  /// Requests a call of `onWritable` once the pending bytes are below the low-water mark, even if they never exceeded
  /// the high one.
  func notifyWhenDrained()
  /// Disconnects a peer that does not read and drops its pending bytes. `onClose` follows.
  func abort()
}

extension HTTPStream {
  package func notifyWhenDrained() {}
  package func abort() { end() }
}
