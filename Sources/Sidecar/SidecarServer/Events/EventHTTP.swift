import CacheSidecar
import DeliveryCore
import NIOCore
import PKI
import Primitives
import Synchronization
import Wire

/// The event stream over HTTP.
///
/// `GET /v1/events?name=N`, with the options of `sub`, streams NDJSON. With `limit` and
/// `wait` it answers once: 200 with the available events, or 204 if none arrives within `wait`.
/// `POST /v1/ack?name=N` takes lines of ack, nak, wip, keep, term, kick and stat, and answers each with one line.
package enum EventHTTP {
  static let eventsPath = "/v1/events"
  static let ndjson = "application/x-ndjson"
  /// Without the last one, nginx holds the lines back until its buffer is full.
  static let streamHeaders = [("content-type", ndjson), ("cache-control", "no-store"), ("x-accel-buffering", "no")]

  package static func register(_ hub: EventHub, on router: inout HTTPRouter) {
    router.on("GET", eventsPath) { request, responder in events(hub, request, responder) }
    router.on("POST", "/v1/ack") { request, responder in acknowledge(hub, request, responder) }
  }

  // MARK: GET /v1/events

  private static func events(_ hub: EventHub, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let subscription: Subscription
    let terms: EventPoll.Terms?
    do throws(OpFailure) {
      subscription = hub.checked(try self.subscription(in: request))
      terms = try EventPoll.Terms(request)
    } catch {
      responder.respond(.problem(error.code.status ?? 400, error.message))
      return
    }
    let connection = hub.newConnection()
    let loop = responder.eventLoop
    let bound = NIOLoopBound(responder, eventLoop: loop)
    let poll = terms.map { NIOLoopBound(EventPoll(hub, connection, subscription, $0, responder), eventLoop: loop) }
    // Without a leader the store takes long to fail, so the first of the two answers.
    let turn = FirstTurn()
    hub.leaderWatch.onLoss(connection) {
      if turn.take() { loop.execute { bound.value.respond(.problem(503, LeaderWatch.reason)) } }
    }
    Task {
      do throws(OpFailure) {
        let service = try await hub.service(for: subscription)
        guard turn.take() else { return }
        if let poll {
          loop.execute { poll.value.start(at: service) }
        } else {
          loop.execute { startStream(hub, connection, service, subscription, bound.value) }
        }
      } catch {
        hub.leaderWatch.forget(connection)
        let status = error.code.status ?? 409
        if turn.take() { loop.execute { bound.value.respond(.problem(status, error.message)) } }
      }
    }
  }

  static func subscription(in request: HTTPRequest) throws(OpFailure) -> Subscription {
    var builder = SubscriptionBuilder(name: request.parameter("name") ?? "", code: .badjson)
    for field in SubscriptionBuilder.fields {
      if let value = request.option(field) { try builder.set(field, value) }
    }
    builder.warn(ofUnknown: request.parameterNames, besides: ["limit", "wait"])
    return try request.eventCaller.admit(try builder.build())
  }

  private static func startStream(
    _ hub: EventHub, _ connection: UInt64, _ service: SubscriberService, _ subscription: Subscription,
    _ responder: any HTTPResponder
  ) {
    let loop = responder.eventLoop
    let stream = responder.startStream(status: 200, headers: streamHeaders)
    let leave: @Sendable () -> Void = {
      hub.leaderWatch.forget(connection)
      Task { await service.detach(connection) }
    }
    let outlet = StreamOutlet(
      ResponseTransport(stream, onEnd: leave), on: loop, timing: hub.timing,
      onWritable: { Task { await service.writable(connection) } },
      onHeartbeat: { Task { await service.heartbeat(connection) } })
    stream.onWritable = { outlet.measure() }
    let bound = NIOLoopBound(stream, eventLoop: loop)
    Task {
      await service.attach(connection, subscription, .stream, outlet)
      // Set these only after the attachment, so that a peer that has already left is detached after it, not before.
      hub.leaderWatch.onLoss(connection) { outlet.close(after: EventMessage.noLeader.bytes) }
      loop.execute {
        bound.value.onClose = {
          outlet.transportClosed()
          leave()
        }
      }
    }
  }

  // MARK: POST /v1/ack

  private static func acknowledge(_ hub: EventHub, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let name = request.parameter("name"), Subscription.isValidName(name) else {
      responder.respond(.problem(400, "name a subscriber: /v1/ack?name=NAME", field: "name"))
      return
    }
    guard let lines = JSONLines.lines(of: request.body).map(parse) else {
      responder.respond(.problem(413, "at most \(JSONLines.maxLines) operations are allowed in one request"))
      return
    }
    let caller = request.eventCaller
    let form = JSONLines.Form(acceptedBy: request)
    let loop = responder.eventLoop
    let bound = NIOLoopBound(responder, eventLoop: loop)
    Task {
      do throws(OpFailure) {
        let ops = lines.compactMap { try? $0.get() }
        if ops.count == lines.count,
          try await hub.takeFromWaitingCallback(ops, name: name, at: caller.attachedSidecar)
        {
          let answers = ops.flatMap { _ in EventMessage.ok(.plain(op: "stat")).bytes }
          return loop.execute { bound.value.respond(form.response("answers", lines: answers)) }
        }
        let service = try await hub.serviceOfConsumer(name, at: caller.attachedSidecar)
        if let role = caller.role { try await hub.checkHolder(of: service.name, against: role.nameHolder) }
        try await hub.catchUp(through: ops.compactMap(\.lastSettled).max())
        let answers = AnswerSheet(count: lines.count) { messages in
          var encoded: [UInt8] = []
          for message in messages { message.encodeLines(into: &encoded) }
          let bytes: [UInt8] = encoded
          loop.execute { bound.value.respond(form.response("answers", lines: bytes)) }
        }
        for (index, line) in lines.enumerated() {
          do throws(OpFailure) {
            let op = try await caller.admit(try line.get(), of: service.name, at: hub)
            await service.perform(op, connection: nil) { answers.fill(index, $0) }
          } catch {
            answers.fill(index, .refused(error.code, error.message))
          }
        }
      } catch {
        let problem = HTTPResponse.problem(error.code.status ?? 404, error.message, field: "name")
        loop.execute { bound.value.respond(problem) }
      }
    }
  }

  private static func parse(_ lines: [ArraySlice<UInt8>]) -> [Result<SubscriberOp, OpFailure>] {
    lines.compactMap { line in
      guard line.count <= Limits.maxEventLineBytes else {
        return .failure(OpFailure(.toolong, "a line is longer than \(Limits.maxEventLineBytes) bytes"))
      }
      do throws(OpFailure) {
        guard let op = try SubscriberOp(parsingLine: line) else { return nil }
        switch op {
        case .acknowledge, .nak, .working, .keep, .terminate, .kick, .stat, .report, .callback: return .success(op)
        case .subscribe, .pause, .resume, .unsubscribe:
          return .failure(OpFailure(.unknownOp, "only ack, nak, wip, keep, term, kick and stat are accepted here"))
        }
      } catch {
        return .failure(error)
      }
    }
  }
}

/// Writes to the stream of one HTTP response.
private final class ResponseTransport: EventTransport {
  private let stream: any HTTPStream
  private let onEnd: () -> Void

  init(_ stream: any HTTPStream, onEnd: @escaping () -> Void) {
    self.stream = stream
    self.onEnd = onEnd
  }

  func write(_ bytes: ByteBuffer) { stream.write(bytes) }
  var pendingBytes: Int { stream.pendingBytes }

  func close() {
    stream.end()
    onEnd()
  }
}

/// Lets only the first of several threads answer a request.
private final class FirstTurn: Sendable {
  private let isTaken = Atomic(false)

  func take() -> Bool { !isTaken.exchange(true, ordering: .relaxed) }
}

extension EventErrorCode {
  /// The HTTP status of a refusal; nil if it depends on the request.
  var status: Int? {
    switch self {
    case .unavailable: 503
    case .forbidden: 403
    case .stale, .nosub, .fenced, .toolong, .badjson, .unknownOp: nil
    }
  }
}

extension HTTPRequest {
  /// A member sets this header in the requests that an attached sidecar has passed on.
  static let attachedSidecarHeader = "leasehold-attached-sidecar"

  /// An option of a subscription. `kinds` may be given several times.
  func option(_ name: String) -> String? {
    guard name == "kinds", parameter(name) != nil else { return parameter(name) }
    return parameters(name).map { $0 ?? "" }.joined(separator: ",")
  }

  var attachedSidecar: String? { header(Self.attachedSidecarHeader) }
}
