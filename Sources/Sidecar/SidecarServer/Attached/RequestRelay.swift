import AttachmentCore
import NIOCore
import Primitives
import Wire

/// Passes one HTTP request from an attached sidecar to its member.
final class RequestRelay: GRPCCallReceiver {
  /// Lets the link notice a lost member before the next call.
  static let retryPause = TimeAmount.milliseconds(50)
  private static let maxAttempts = 5

  private let link: MemberLink
  private let request: HTTPRequest
  /// Nil after the answer.
  private var onResponse: ((HTTPResponse) -> Void)?
  private var call: GRPCClientCall?
  private var response: HTTPResponse?
  private var attempts = 0

  @discardableResult
  static func send(
    _ request: HTTPRequest, by link: MemberLink, _ respond: @escaping (HTTPResponse) -> Void
  ) -> RequestRelay {
    let relay = RequestRelay(request, link, respond)
    relay.attempt()
    return relay
  }

  private init(_ request: HTTPRequest, _ link: MemberLink, _ respond: @escaping (HTTPResponse) -> Void) {
    self.request = request
    self.link = link
    onResponse = respond
  }

  /// Tells the member that the client has gone, unless the request is answered.
  func giveUp(_ reason: String = "the client has closed its side of the connection before the answer") {
    call?.cancel()
    respond(.unavailable(reason))
  }

  private func respond(_ response: HTTPResponse) {
    call = nil
    onResponse.take()?(response)
  }

  /// A second cancel would be a second event, a second decision would be refused, and a second candidate would keep
  /// others waiting.
  private var isRepeatable: Bool {
    let isEngineCall = [PipelinesAPI.root, ConfirmationsAPI.all + "/"].contains(where: request.path.hasPrefix)
    let addsCandidate = request.method == "POST" && request.path.hasPrefix(LocksAPI.all)
    return request.method == "GET" || !(isEngineCall || addsCandidate)
  }

  private func attempt() {
    attempts += 1
    link.withMember { [self] result in
      guard onResponse != nil else { return }
      switch result {
      case .failure(let outage): respond(.unavailable(outage.reason))
      case .success(let member): send(in: member.start(AttachmentProtocol.request, self))
      }
    }
  }

  private func send(in call: GRPCClientCall) {
    self.call = call
    var head = RelayedHead()
    head.method = request.method
    head.path = request.path
    head.query = request.query
    head.clientName = request.peerCommonName ?? ""
    head.caller = request.caller ?? ""
    // A token of this sidecar's API is none of the member's business.
    head.headers = request.headers.filter { $0.name.lowercased() != "authorization" }
    call.send(ByteBuffer(bytes: head.encoded()))
    var body = request.body
    while let part = body.readSlice(length: min(body.readableBytes, AttachmentProtocol.maxMessageBytes)),
      part.readableBytes > 0
    {
      call.send(part)
    }
    call.finishSending()
  }

  func received(_ message: ByteBuffer) {
    guard response == nil else {
      response?.body.writeImmutableBuffer(message)
      return
    }
    do throws(DecodingFailure) {
      let head = try RelayedHead(decoding: Array(message.readableBytesView))
      response = HTTPResponse(status: head.status, contentType: "", body: ByteBuffer())
      response?.headers = head.headers
    } catch {
      response = .problem(502, "the member's answer cannot be read: \(error)")
    }
  }

  func ended(_ end: GRPCCallEnd) {
    call = nil
    if let response = response.take(), end.status.code == .ok { return respond(response) }
    guard isRepeatable || end.reach == .untouched, attempts < Self.maxAttempts else {
      return respond(.unavailable("the connection to the member was lost before it answered (\(end.status.message))"))
    }
    link.eventLoop.assumeIsolated().scheduleTask(in: Self.retryPause) { self.attempt() }
  }
}

extension HTTPResponse {
  static func unavailable(_ reason: String) -> HTTPResponse {
    var response = HTTPResponse.problem(503, "\(reason); try again")
    response.headers.append(("retry-after", "1"))
    return response
  }
}
