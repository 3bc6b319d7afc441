import AttachmentCore
import CacheSidecar
import DeliveryCore
import NIOCore
import PKI
import Primitives
import Wire

/// A member's end of `AttachmentProtocol.request`.
final class RequestCall: GRPCHandler, HTTPResponder {
  private let call: any GRPCCall
  private let session: AttachmentService.Session
  private let router: HTTPRouter
  private var request: HTTPRequest?
  var onAbandon: (() -> Void)?

  init(_ call: any GRPCCall, _ session: AttachmentService.Session, router: HTTPRouter) {
    self.call = call
    self.session = session
    self.router = router
  }

  var eventLoop: any EventLoop { call.eventLoop }

  func receive(_ message: ByteBuffer) {
    guard let size = request?.body.readableBytes else { return begin(message) }
    guard size + message.readableBytes <= Limits.maxHTTPBodyBytes else {
      return respond(.problem(413, "the body has more than \(Limits.maxHTTPBodyBytes) bytes"))
    }
    request?.body.writeImmutableBuffer(message)
  }

  private func begin(_ message: ByteBuffer) {
    let head: RelayedHead
    do { head = try RelayedHead(decoding: Array(message.readableBytesView)) } catch {
      return call.finish(GRPCStatus(.invalidArgument, "not a valid request of a sidecar: \(error)"))
    }
    // The sidecar's own client can have fewer rights than the sidecar, but never more.
    let hasRole = CertificateRole(commonName: session.commonName) != nil
    request = HTTPRequest(
      method: head.method, path: head.path, query: head.query,
      headers: [(HTTPRequest.attachedSidecarHeader, session.sidecar)] + head.headers,
      peerCommonName: hasRole ? session.commonName : head.clientName)
    request?.source = .relay(caller: session.caller(for: head.caller))
  }

  func halfClosed() {
    guard let request = request.take(), !call.isOver else {
      return call.finish(GRPCStatus(.invalidArgument, "no request"))
    }
    guard !request.asksForEventStream else { return respond(.problem(400, "a sidecar gets streams by their lines")) }
    router.dispatch(request, self)
  }

  func cancelled() { onAbandon.take()?() }

  func respond(_ response: HTTPResponse) {
    onAbandon = nil
    var head = RelayedHead()
    head.status = response.status
    head.headers = response.headers
    call.send(ByteBuffer(bytes: head.encoded()))
    call.reply(response.body)
  }

  func startStream(status: Int, headers: [(name: String, value: String)]) -> any HTTPStream {
    preconditionFailure("only the events are streamed, and halfClosed refuses them")
  }
}

/// A member's end of `AttachmentProtocol.lines`.
final class LinesCall: GRPCHandler {
  private final class Transport: EventTransport {
    let call: any GRPCCall
    var onClose: (() -> Void)?

    init(_ call: any GRPCCall) { self.call = call }

    var pendingBytes: Int { call.pendingBytes }

    func write(_ bytes: ByteBuffer) {
      call.send(bytes)
      call.notifyWhenDrained()
    }

    func close() {
      call.finish(.ok)
      onClose.take()?()
    }
  }

  private let transport: Transport
  private var connection: HubConnection?
  private var waitingLines = 0

  init(_ call: any GRPCCall, _ session: AttachmentService.Session, hub: EventHub) {
    transport = Transport(call)
    let role = CallerRole(commonName: session.commonName, header: call.metadata)
    let caller = EventCaller(attachedSidecar: session.sidecar, role: role, isTemporary: session.isTemporary)
    connection = HubConnection(hub, transport, on: call.eventLoop, caller: caller) { [weak self] in
      self?.waitingLines -= 1
    }
    transport.onClose = { [connection] in connection?.closed() }
  }

  func receive(_ message: ByteBuffer) {
    waitingLines += 1
    // A line is counted until a moment after its answer.
    guard waitingLines <= 2 * AttachmentProtocol.maxOpenLines, message.readableBytes <= Limits.maxEventLineBytes else {
      return transport.close()
    }
    connection?.take(Array(message.readableBytesView))
  }

  func halfClosed() { transport.close() }
  func cancelled() { transport.onClose.take()?() }
  func writable() { connection?.progressed() }
}

extension HTTPRequest {
  /// Whether the answer would not end.
  var asksForEventStream: Bool { path == "/v1/events" && parameter("limit") == nil && parameter("wait") == nil }
}
