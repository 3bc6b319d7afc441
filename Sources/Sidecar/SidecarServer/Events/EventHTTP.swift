import CacheSidecar
import DeliveryCore
import NIOCore
import Primitives
import Synchronization
import Wire

/// The event stream over HTTP.
///
/// `GET /v1/events?name=N`, with the options of `sub`, streams NDJSON. With `limit` and
/// `wait` it answers once: 200 with the available events, or 204 if none arrives within `wait`.
/// `POST /v1/ack?name=N` takes lines of ack, nak, wip, keep, term, kick and stat, and answers each with one line.
package enum EventHTTP {
  private static let limitRange = 1...10_000
  private static let maxWaitMilliseconds: Int64 = 300_000
  static let ndjson = "application/x-ndjson"

  package static func register(_ hub: EventHub, on router: inout HTTPRouter) {
    router.on("GET", "/v1/events") { request, responder in events(hub, request, responder) }
    router.on("POST", "/v1/ack") { request, responder in acknowledge(hub, request, responder) }
  }

  // MARK: GET /v1/events

  private static func events(_ hub: EventHub, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let subscription: Subscription
    let poll: (limit: Int, waitMilliseconds: Int64)?
    do throws(OpFailure) {
      subscription = hub.checked(try self.subscription(in: request))
      poll = try pollArguments(request)
    } catch {
      responder.respond(.problem(400, error.message))
      return
    }
    let connection = hub.newConnection()
    let loop = responder.eventLoop
    let bound = NIOLoopBound(responder, eventLoop: loop)
    // Without a leader the store takes long to fail, so the first of the two answers.
    let turn = FirstTurn()
    hub.leaderWatch.onLoss(connection) {
      if turn.take() { loop.execute { bound.value.respond(response(.noLeader, subscription)) } }
    }
    Task {
      do throws(OpFailure) {
        let service = try await hub.service(for: subscription)
        guard turn.take() else { return }
        if let poll {
          await startPoll(hub, connection, service, subscription, poll, bound, loop)
        } else {
          loop.execute { startStream(hub, connection, service, subscription, bound.value) }
        }
      } catch {
        hub.leaderWatch.forget(connection)
        let status = error.code == .unavailable ? 503 : 409
        if turn.take() { loop.execute { bound.value.respond(.problem(status, error.message)) } }
      }
    }
  }

  static func subscription(in request: HTTPRequest) throws(OpFailure) -> Subscription {
    var builder = SubscriptionBuilder(name: request.parameter("name") ?? "", code: .badjson)
    for field in SubscriptionBuilder.fields {
      if let value = request.option(field) { try builder.set(field, value) }
    }
    let options = request.query.split(separator: "&").map { String($0.prefix { $0 != "=" }) }
    builder.warn(ofUnknown: options, besides: ["limit", "wait"])
    var subscription = try builder.build()
    subscription.attachedSidecar = request.attachedSidecar
    return subscription
  }

  private static func pollArguments(_ request: HTTPRequest) throws(OpFailure) -> (Int, Int64)? {
    let limitText = request.parameter("limit")
    let waitText = request.parameter("wait")
    guard limitText != nil || waitText != nil else { return nil }
    guard let limit = Int(limitText ?? "100"), limitRange.contains(limit) else {
      throw OpFailure(.badjson, "limit: not a valid number from \(limitRange.lowerBound) to \(limitRange.upperBound)")
    }
    guard let wait = DurationText.milliseconds(waitText ?? "0s"), wait <= maxWaitMilliseconds else {
      throw OpFailure(.badjson, "wait: not a valid duration up to 5m")
    }
    return (limit, wait)
  }

  private static func startStream(
    _ hub: EventHub, _ connection: UInt64, _ service: SubscriberService, _ subscription: Subscription,
    _ responder: any HTTPResponder
  ) {
    let loop = responder.eventLoop
    let stream = responder.startStream(status: 200, headers: [("content-type", ndjson), ("cache-control", "no-store")])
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

  private static func startPoll(
    _ hub: EventHub, _ connection: UInt64, _ service: SubscriberService, _ subscription: Subscription,
    _ poll: (limit: Int, waitMilliseconds: Int64), _ responder: NIOLoopBound<any HTTPResponder>, _ loop: any EventLoop
  ) async {
    let sink = PollSink { outcome in
      hub.leaderWatch.forget(connection)
      loop.execute { responder.value.respond(response(outcome, subscription)) }
      Task { await service.detach(connection) }
    }
    hub.leaderWatch.onLoss(connection) { sink.complete(.noLeader) }
    await service.attach(connection, subscription, .poll(limit: poll.limit), sink)
    // Reading available events takes as long as the store's answer, even if the caller does not want to wait.
    let wait = max(poll.waitMilliseconds, minPollMilliseconds)
    loop.scheduleTask(in: .milliseconds(wait)) {
      Task {
        // Detach first, so that no events are delivered after the response.
        await service.detach(connection)
        sink.complete(.nothing)
      }
    }
  }

  /// The shortest time of a poll: it takes a moment to read the journal and to check which evictions are due.
  private static let minPollMilliseconds: Int64 = 250

  /// A poll has no `hello`, so its warnings are headers.
  private static func response(_ outcome: PollSink.Outcome, _ subscription: Subscription) -> HTTPResponse {
    var response: HTTPResponse =
      switch outcome {
      case .events(let bytes): HTTPResponse(status: 200, contentType: ndjson, body: ByteBuffer(bytes: bytes))
      case .nothing: HTTPResponse(status: 204, contentType: ndjson, body: ByteBuffer())
      case .closed(let bytes): HTTPResponse(status: 409, contentType: ndjson, body: ByteBuffer(bytes: bytes))
      case .noLeader: .problem(503, LeaderWatch.reason)
      }
    for warning in subscription.warnings {
      let printable = warning.utf8.map { (0x20...0x7e).contains($0) ? $0 : UInt8(ascii: "?") }
      response.headers.append(("leasehold-warning", String(decoding: printable, as: UTF8.self)))
    }
    return response
  }

  // MARK: POST /v1/ack

  private static func acknowledge(_ hub: EventHub, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let name = request.parameter("name"), Subscription.isValidName(name) else {
      responder.respond(.problem(400, "name a subscriber: /v1/ack?name=NAME", field: "name"))
      return
    }
    let caller = EventSession.Caller(attachedSidecar: request.attachedSidecar, role: request.role)
    let lines = parse(Array(request.body.readableBytesView), from: caller)
    let loop = responder.eventLoop
    let bound = NIOLoopBound(responder, eventLoop: loop)
    Task {
      do throws(OpFailure) {
        let service = try await hub.serviceOfConsumer(name, at: caller.attachedSidecar)
        try await hub.catchUp(through: lines.compactMap { try? $0.get().lastSettled }.max())
        let answers = AnswerSheet(count: lines.count) { bytes in
          loop.execute {
            bound.value.respond(HTTPResponse(status: 200, contentType: ndjson, body: ByteBuffer(bytes: bytes)))
          }
        }
        for (index, line) in lines.enumerated() {
          switch line {
          case .success(let op): await service.perform(op, connection: nil) { answers.fill(index, $0) }
          case .failure(let failure): answers.fill(index, .refused(failure.code, failure.message))
          }
        }
      } catch {
        let problem = HTTPResponse.problem(error.code == .unavailable ? 503 : 404, error.message, field: "name")
        loop.execute { bound.value.respond(problem) }
      }
    }
  }

  private static func parse(_ body: [UInt8], from caller: EventSession.Caller) -> [Result<SubscriberOp, OpFailure>] {
    body.split(separator: UInt8(ascii: "\n")).compactMap { line in
      guard line.count <= Limits.maxEventLineBytes else {
        return .failure(OpFailure(.toolong, "a line is longer than \(Limits.maxEventLineBytes) bytes"))
      }
      do throws(OpFailure) {
        guard let op = try SubscriberOp(parsingLine: line) else { return nil }
        switch op {
        case .acknowledge, .nak, .working, .keep, .terminate, .kick, .stat, .report:
          return .success(try caller.admit(op))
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

/// Collects answers in any order, and returns them in the order of the requests.
private final class AnswerSheet: Sendable {
  private struct State {
    var answers: [EventMessage?]
    var missing: Int
  }

  private let state: Mutex<State>
  private let complete: @Sendable ([UInt8]) -> Void

  init(count: Int, complete: @escaping @Sendable ([UInt8]) -> Void) {
    state = Mutex(State(answers: Array(repeating: nil, count: count), missing: count))
    self.complete = complete
    if count == 0 { complete([]) }
  }

  func fill(_ index: Int, _ answer: EventMessage) {
    let finished: [EventMessage?]? = state.withLock { state in
      guard state.answers[index] == nil else { return nil }
      state.answers[index] = answer
      state.missing -= 1
      return state.missing == 0 ? state.answers : nil
    }
    guard let finished else { return }
    var bytes: [UInt8] = []
    for answer in finished { answer?.encodeLines(into: &bytes) }
    complete(bytes)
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
