import AttachedSidecars
import AttachmentCore
import CacheSidecar
import DeliveryCore
import HostSupport
import InsightCore
import NIOCore
import Primitives
import ServerMetrics
import SidecarCore
import TextFormats
import Wire

/// The API and the event socket of an attached sidecar. It answers hits, health and metrics itself, and passes the rest
/// to its member. Its listeners must run on the link's event loop.
package struct AttachedAPI: Sendable {
  private let sidecar: AttachedSidecar
  private let link: NIOLoopBoundBox<MemberLink>
  private let waitingCalls = WaitingCalls()
  package let webhook: LogWebhook
  /// Adds what only this process knows to the member's checkup.
  package var completeCheckup: @Sendable (Checkup) async -> Checkup = { $0 }

  package init(_ sidecar: AttachedSidecar, link: NIOLoopBoundBox<MemberLink>, webhook: LogWebhook) {
    self.sidecar = sidecar
    self.link = link
    self.webhook = webhook
  }

  package var router: HTTPRouter {
    var router = eventRouter
    for method in ["GET", "POST", "PUT", "DELETE"] {
      router.onPrefix(method, "/v1/") { relay($0, $1) }
      router.onPrefix(method, EntriesAPI.root) { handleCache($0, $1) }
    }
    router.on("GET", "/v1/doctor") { _, responder in responder.answer { await checkup { .json($0.json) } } }
    FindingsAPI { await checkup(FindingsAPI.response) }.addRoutes(to: &router)
    router.on("GET", "/health") { _, responder in
      let problem = sidecar.problem
      let text = "{\"health\":\"\(problem == nil)\",\"reason\":\(JSONValue.text(problem ?? "").jsonText)}\n"
      responder.respond(.json(text.utf8, status: problem == nil ? 200 : 503))
    }
    router.on("GET", "/metrics") { _, responder in
      let registry = MetricsRegistry()
      Checkup.Certificate.show(sidecar.condition().certificates, in: registry)
      let body = ByteBuffer(string: sidecar.metricsText() + registry.exposition())
      responder.respond(HTTPResponse(status: 200, contentType: MetricsText.contentType, body: body))
    }
    OpenAPIDocument.addRoute(to: &router)
    return UnknownNames.warning(in: router)
  }

  private var eventRouter: HTTPRouter {
    var router = HTTPRouter()
    router.on("GET", "/v1/events") { events($0, $1) }
    router.on("POST", "/v1/ack") { relay($0, $1) }
    return router
  }

  package func listenForEvents(on server: WireServer, path: String, mode: UInt16, limits: WireLimits) async throws {
    var router = eventRouter
    router.on("POST", JanitorRequest.path) { handleJanitor($0, $1) }
    router = ConnectionReserve(of: server, limits).guarding(router)
    try await server.listenUnix(path: path, mode: mode, services: WireServices(http: router, limits: limits)) {
      channel in
      try EventSocket.installLines(on: channel) { transport, _, done in
        RelayedSubscriber(link.value, transport, done: done)
      }
    }
  }

  /// For a janitor in this process.
  package func connect(waking wakeup: Wakeup) -> DirectConnection {
    DirectConnection(on: link.eventLoop, waking: wakeup) { RelayedSubscriber(link.value, $0, done: $1) }
  }

  /// Asks the member from any thread.
  package func answer(to request: HTTPRequest) async -> HTTPResponse {
    await withCheckedContinuation { continuation in
      link.eventLoop.execute { RequestRelay.send(request, by: link.value) { continuation.resume(returning: $0) } }
    }
  }

  /// The same with a time limit.
  package func answer(to request: HTTPRequest, within patience: TimeAmount) async -> HTTPResponse {
    await withCheckedContinuation { continuation in
      link.eventLoop.execute {
        var timer: Scheduled<Void>?
        var isAnswered: Bool = false
        let relay: RequestRelay = RequestRelay.send(request, by: link.value) { response in
          isAnswered = true
          timer.take()?.cancel()
          continuation.resume(returning: response)
        }
        guard !isAnswered else { return }
        timer = link.eventLoop.assumeIsolated().scheduleTask(in: patience) {
          relay.giveUp("the member does not answer")
        }
      }
    }
  }

  /// Subscribes at the member, for a callback in this process. Each element has whole lines.
  package func lines(after subscription: [UInt8]) -> AsyncStream<[UInt8]> {
    AsyncStream { parts in
      link.eventLoop.execute {
        let subscriber: RelayedSubscriber = RelayedSubscriber(link.value, StreamTransport(parts)) {}
        let bound: NIOLoopBound<RelayedSubscriber> = NIOLoopBound(subscriber, eventLoop: link.eventLoop)
        parts.onTermination = { _ in bound.eventLoop.execute { bound.value.closed() } }
        // A stream that has ended before does not call `onTermination`.
        if case .terminated = parts.yield([]) { subscriber.closed() } else { subscriber.take(subscription) }
      }
    }
  }

  private func relay(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    let mayWait = request.method == "GET" && request.parameter("wait") != nil
    guard !mayWait else { return waitingCalls.relay(request, responder, by: link.value) }
    RequestRelay.send(request, by: link.value) { responder.respond($0) }
  }

  private func events(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard request.asksForEventStream else { return relay(request, responder) }
    do { _ = try EventHTTP.subscription(in: request) } catch {
      return responder.respond(.problem(error.code.status ?? 400, error.message))
    }
    RelayedEventStream.serve(request, responder, by: link.value)
  }

  /// Passes the member's checkup with this machine's facts to `respond`, or returns the member's refusal.
  private func checkup(_ respond: (Checkup) -> HTTPResponse) async -> HTTPResponse {
    let response = await answer(to: HTTPRequest(method: "GET", path: "/v1/doctor"))
    guard response.status == 200,
      let value = try? JSONValue(parsing: response.body.readableBytesView, maxBytes: .max),
      let theirs = try? Checkup(value)
    else { return response }
    return respond(await completeCheckup(theirs))
  }

  // MARK: Janitors

  /// Adds the hits that the member does not know. If the member does not answer, the janitor gets those alone.
  package func standings(of keys: [Bytes], in cache: SidecarCache, withReferrers: Bool = true) async -> JanitorAnswer {
    var standings = Standings(.memory, keys: keys)
    if !sidecar.isCutOff {
      let query = "cache=\(PercentEncoding.encoded(cache.name.utf8))"
      let body = ByteBuffer(bytes: JanitorRequest.standings(keys, withReferrers: withReferrers).encoded())
      let request = HTTPRequest(method: "POST", path: JanitorRequest.path, query: query, body: body)
      let response = await within(SidecarCache.standingsPatience) { await self.answer(to: request) }
      if let response, response.status == 200 {
        standings = (try? JanitorAnswer(decoding: Array(response.body.readableBytesView)))?.standings ?? standings
      }
    }
    var answer = JanitorAnswer(cache.policy, isReported: true)
    answer.standings = cache.completed(standings)
    return answer
  }

  /// Only the member knows all pins, so every key counts as protected while it does not say.
  private func protected(among keys: [Bytes], in cache: SidecarCache) async -> Set<Bytes> {
    var protected = Set(keys)
    for part in keys.parts(of: JanitorRequest.maxKeys) {
      guard let known = await standings(of: Array(part), in: cache).standings, known.source == .store else { continue }
      protected.subtract(known.entries.filter { !$0.isPinned }.map(\.key))
    }
    return protected
  }

  private func handleJanitor(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let cache = request.parameter("cache").flatMap({ sidecar.caches[$0] }),
      case .standings(let keys, let withReferrers)? = try? JanitorRequest(
        decoding: Array(request.body.readableBytesView))
    else { return relay(request, responder) }
    responder.answer {
      let body = ByteBuffer(bytes: await standings(of: keys, in: cache, withReferrers: withReferrers).encoded())
      return HTTPResponse(status: 200, contentType: "application/octet-stream", body: body)
    }
  }

  // MARK: Reports of use

  /// The member answers all that is wrong with a request, and all requests for a cache that is divided into shares.
  private func handleCache(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    let target = EntriesAPI.Target(request.path)
    guard request.method == "POST" || request.method == "PUT", let cache = sidecar.caches[target.cache] else {
      return relay(request, responder)
    }
    if request.method == "POST" {
      switch target.resource {
      case "hit": if cache.share == nil, hit(cache, target.rest, request, responder) { return }
      case "hits" where target.rest == nil: if cache.share == nil, hits(cache, request, responder) { return }
      case "log" where target.rest == nil:
        return webhook.take(cache, request, responder) { await protected(among: $0, in: cache) }
      default: break
      }
    }
    let isAboutList: Bool = request.parameter(RegistrationsAPI.listParameter) != nil
    if ["hit", "hits", "entries"].contains(target.resource), !isAboutList { sidecar.noteUse(of: cache.name) }
    relay(request, responder)
  }

  /// Returns false if the member has to answer.
  private func hit(
    _ cache: SidecarCache, _ path: Substring?, _ request: HTTPRequest, _ responder: any HTTPResponder
  ) -> Bool {
    guard let key = try? EntriesAPI.key(of: request, path) else { return false }
    let isCoalesced = sidecar.hit(cache, key) {
      let respond = Self.responding(responder)
      return { [sidecar] result in
        sidecar.metrics.count([result], cache: cache.name, hook: .http)
        respond(HitsAPI.response(to: result, key, cache))
      }
    }
    if isCoalesced { responder.respond(.noContent) }
    return true
  }

  /// Returns false if the member has to answer.
  private func hits(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) -> Bool {
    guard var batch = try? KeyBatch(.hits, in: request, for: cache) else { return false }
    if batch.hasDots, cache.janitor != nil { batch.removeDots() }
    let requests = batch.requests
    guard !batch.hasDots, !requests.isEmpty, requests.allSatisfy({ $0.request == .hit }) else { return false }
    let respond = Self.responding(responder)
    sidecar.perform(requests, in: cache, hook: .batch) { [batch] results in
      respond(batch.namingRefusedLines(in: HitsAPI.response(to: requests, results)))
    }
    return true
  }

  /// Lets any thread answer.
  private static func responding(_ responder: any HTTPResponder) -> @Sendable (HTTPResponse) -> Void {
    let eventLoop = responder.eventLoop
    let bound = NIOLoopBound(responder, eventLoop: eventLoop)
    return { response in
      if eventLoop.inEventLoop { return bound.value.respond(response) }
      eventLoop.execute { bound.value.respond(response) }
    }
  }
}

/// The subscription's `inflight` limits what waits in the stream.
private final class StreamTransport: EventTransport {
  let pendingBytes: Int = 0
  private let parts: AsyncStream<[UInt8]>.Continuation

  init(_ parts: AsyncStream<[UInt8]>.Continuation) { self.parts = parts }

  func write(_ bytes: ByteBuffer) { parts.yield(Array(buffer: bytes)) }
  func close() { parts.finish() }
}
