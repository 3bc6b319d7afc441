import AttachmentCore
import CacheSidecar
import DeliveryCore
import NIOCore
import TextFormats
import Wire

/// Carries out the actions of a `SubscriberRelay` for one connection to an attached sidecar.
final class RelayedSubscriber: LineReceiver, GRPCCallReceiver {
  private let link: MemberLink
  private let role: CallerRole?
  private let outlet: StreamOutlet
  private let done: () -> Void
  private var relay = SubscriberRelay(noLeader: .noLeader)
  private var call: GRPCClientCall?
  private var isClosed = false

  /// `role` is that of the sidecar's own client.
  init(_ link: MemberLink, _ transport: any EventTransport, role: CallerRole? = nil, done: @escaping () -> Void) {
    self.link = link
    self.role = role
    self.done = done
    // The member sends the heartbeats, and stops at `inflight` events.
    outlet = StreamOutlet(transport, on: link.eventLoop, timing: StreamOutlet.Timing(), onWritable: {}, onHeartbeat: {})
  }

  // MARK: The subscriber

  func take(_ line: [UInt8]) { step([.fromSubscriber(line)]) }
  func inputEnded() { step([.inputEnded]) }
  func progressed() { outlet.measure() }

  func fail(_ failure: OpFailure) {
    outlet.close(after: EventMessage.refused(failure.code, failure.message).bytes)
  }

  func closed() {
    isClosed = true
    outlet.transportClosed()
    // The member still processes the lines that it has got.
    call.take()?.finishSending()
  }

  // MARK: The member

  func received(_ message: ByteBuffer) {
    step(message.readableBytesView.split(separator: UInt8(ascii: "\n")).map { .fromMember(Array($0)) })
  }

  func ended(_ end: GRPCCallEnd) {
    call = nil
    let isOnPurpose = end.status.code == .ok
    link.eventLoop.assumeIsolated().scheduleTask(in: isOnPurpose ? .zero : RequestRelay.retryPause) {
      self.step([.ended(isOnPurpose: isOnPurpose)])
    }
  }

  private func connect() {
    link.withMember { [self] result in
      guard !isClosed else { return }
      switch result {
      case .failure(let outage): step([.unreachable(reason: outage.reason)])
      case .success(let member):
        call = member.start(AttachmentProtocol.lines, metadata: role?.headers ?? [], self)
        step([.connected])
      }
    }
  }

  private func step(_ events: [SubscriberRelay.Event]) {
    guard !isClosed else { return }
    var actions: [SubscriberRelay.Action] = []
    for event in events { relay.step(event, into: &actions) }
    for action in actions {
      switch action {
      case .connect: connect()
      case .toMember(let line): call?.send(ByteBuffer(bytes: line))
      case .toSubscriber(let line): outlet.send(line)
      case .lineDone: done()
      case .close: outlet.close(after: [])
      }
    }
    outlet.flush()
  }
}

/// The event stream over HTTP at an attached sidecar. The member's first line decides the status.
final class RelayedEventStream: EventTransport {
  private enum State {
    case waiting(any HTTPResponder)
    case streaming(any HTTPStream)
    case over
  }

  private var state: State
  private var subscriber: RelayedSubscriber?

  /// `request` must have a valid subscription.
  static func serve(_ request: HTTPRequest, _ responder: any HTTPResponder, by link: MemberLink) {
    let stream = RelayedEventStream(responder)
    stream.subscriber = RelayedSubscriber(link, stream, role: request.role) {}
    let names = Set(request.query.split(separator: "&").map { String($0.prefix { $0 != "=" }) }).subtracting(["op"])
    let options = names.sorted().map { JSONMember($0, .text(request.option($0) ?? "")) }
    let line = JSONValue.object([JSONMember("op", .text("sub"))] + options).jsonText
    stream.subscriber?.take(Array(line.utf8))
  }

  private init(_ responder: any HTTPResponder) { state = .waiting(responder) }

  var pendingBytes: Int { if case .streaming(let stream) = state { stream.pendingBytes } else { 0 } }

  func write(_ bytes: ByteBuffer) {
    if case .waiting(let responder) = state {
      let first = bytes.readableBytesView.prefix { $0 != UInt8(ascii: "\n") }
      if case .failure(let code, let text, _)? = try? ReceivedMessage(parsingLine: first) {
        responder.respond(.problem(EventErrorCode(rawValue: code)?.status ?? 409, text))
        return finish()
      }
      let stream = responder.startStream(status: 200, headers: EventHTTP.streamHeaders)
      stream.onWritable = { [weak self] in self?.subscriber?.progressed() }
      stream.onClose = { [self] in finish() }
      state = .streaming(stream)
    }
    if case .streaming(let stream) = state { stream.write(bytes) }
  }

  func close() {
    switch state {
    case .waiting(let responder): responder.respond(.problem(503, "the member has closed the stream; try again"))
    case .streaming(let stream): stream.end()
    case .over: break
    }
    finish()
  }

  private func finish() {
    state = .over
    subscriber.take()?.closed()
  }
}
