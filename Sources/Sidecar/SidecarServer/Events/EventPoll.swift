import CacheSidecar
import DeliveryCore
import NIOCore
import Primitives
import Wire

/// One `GET /v1/events` with `limit` or `wait`, from the request to its answer. It lives on the request's event loop.
final class EventPoll {
  struct Terms: Sendable {
    private static let limitRange = 1...10_000
    private static let maxWaitMilliseconds: Int64 = 300_000

    let limit: Int
    let wait: TimeAmount
    let form: JSONLines.Form

    /// Nil if the request asks for a stream.
    init?(_ request: HTTPRequest) throws(OpFailure) {
      guard !request.asksForEventStream else { return nil }
      let range = Self.limitRange
      guard let limit = Int(request.parameter("limit") ?? "100"), range.contains(limit) else {
        throw OpFailure(.badjson, "limit: not a valid number from \(range.lowerBound) to \(range.upperBound)")
      }
      guard let wait = DurationText.milliseconds(request.parameter("wait") ?? "0s"), wait <= Self.maxWaitMilliseconds
      else { throw OpFailure(.badjson, "wait: not a valid duration up to 5m") }
      form = JSONLines.Form(acceptedBy: request)
      self.limit = limit
      self.wait = .milliseconds(wait)
    }
  }

  /// It takes a moment to read the journal and to check which evictions are due, even if the caller does not want to wait.
  private static let shortestWait = TimeAmount.milliseconds(250)
  /// An older poll may be one that its client has given up behind a proxy, so its end does not show a second program.
  private static let shortestClientPatience = TimeAmount.seconds(2)

  private let hub: EventHub
  private let connection: UInt64
  private let subscription: Subscription
  private let terms: Terms
  /// Nil after the answer.
  private var responder: (any HTTPResponder)?
  private let eventLoop: any EventLoop
  private var attached: (service: SubscriberService, sink: PollSink, at: NIODeadline)?
  private var timer: Scheduled<Void>?
  private var isAbandoned = false

  init(
    _ hub: EventHub, _ connection: UInt64, _ subscription: Subscription, _ terms: Terms, _ responder: any HTTPResponder
  ) {
    self.hub = hub
    self.connection = connection
    self.subscription = subscription
    self.terms = terms
    self.responder = responder
    eventLoop = responder.eventLoop
    responder.onAbandon = { [weak self] in self?.abandon() }
  }

  func start(at service: SubscriberService) {
    let poll = NIOLoopBound(self, eventLoop: eventLoop)
    let sink = PollSink { [eventLoop] outcome in eventLoop.execute { poll.value.finish(outcome, service) } }
    hub.leaderWatch.onLoss(connection) { sink.complete(.noLeader) }
    Task { [connection, subscription, terms, eventLoop] in
      await service.attach(connection, subscription, .poll(limit: terms.limit), sink)
      eventLoop.execute { poll.value.wait(at: service, sink) }
    }
  }

  private func wait(at service: SubscriberService, _ sink: PollSink) {
    // The answer may have come before the attachment.
    guard responder != nil else { return leave(service) }
    attached = (service, sink, eventLoop.now)
    scheduleEnd()
  }

  /// A client that has closed only its own side still gets the events that are there.
  private func abandon() {
    isAbandoned = true
    scheduleEnd()
  }

  private func scheduleEnd() {
    guard let (service, sink, attachedAt) = attached else { return }
    let wait = isAbandoned ? Self.shortestWait : max(terms.wait, Self.shortestWait)
    timer?.cancel()
    timer = eventLoop.scheduleTask(deadline: attachedAt + wait) { [connection] in
      Task {
        // Detach first, so that no events are delivered after the response.
        await service.detach(connection)
        sink.complete(.nothing)
      }
    }
  }

  /// A proxy may hide that a client has left. A listener, such as a job that asks between two steps, can leave at any time.
  private var isAwaitedByServer: Bool {
    guard let attached, !isAbandoned, subscription.scope != .noCache else { return false }
    return eventLoop.now - attached.at < Self.shortestClientPatience
  }

  private func finish(_ outcome: PollSink.Outcome, _ service: SubscriberService) {
    if case .closed = outcome, isAwaitedByServer { hub.noteDisplaced(service.name) }
    timer?.cancel()
    attached = nil
    hub.leaderWatch.forget(connection)
    responder.take()?.respond(response(to: outcome))
    leave(service)
  }

  private func leave(_ service: SubscriberService) {
    Task { [connection, isAbandoned] in
      await service.detach(connection)
      if isAbandoned { await service.abandon(connection) }
    }
  }

  private func response(to outcome: PollSink.Outcome) -> HTTPResponse {
    let type = EventHTTP.ndjson
    var response: HTTPResponse =
      switch outcome {
      case .events(let bytes): terms.form.response("events", lines: bytes)
      case .nothing: HTTPResponse(status: 204, contentType: type, body: ByteBuffer())
      case .closed where terms.form == .document:
        .problem(409, "the subscription of \(subscription.name) has ended, or a newer connection has taken the name")
      case .closed(let bytes): HTTPResponse(status: 409, contentType: type, body: ByteBuffer(bytes: bytes))
      case .noLeader: .problem(503, LeaderWatch.reason)
      }
    response.headers.append(("cache-control", "no-store"))
    return response.warning(of: subscription.warnings)
  }
}
