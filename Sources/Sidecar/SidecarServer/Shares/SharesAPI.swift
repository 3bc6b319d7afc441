import CacheSidecar
import NIOCore
import PKI
import Primitives
import SidecarCore
import Wire

/// Requests for a cache whose keys are divided. What concerns another share is passed on to the sidecar that has it, so
/// that a caller may ask any of them. Without that sidecar's address, the answer is 421 and names the share.
///
/// While the shares change, a key can belong to several sidecars. Then each of them gets the request, and a failure of
/// one fails the whole request, so that the caller repeats it and no use is lost.
struct SharesAPI: Sendable {
  let sidecar: Sidecar
  let links: ShareLinks

  /// A request with this header is for the sidecar that receives it, and is not passed on.
  static let header = "leasehold-share"

  /// Lets `answer` answer a request for one key, if the key belongs here.
  func route(
    _ key: Bytes, of cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder,
    _ answer: (any HTTPResponder) -> Void
  ) {
    guard let share = cache.share else { return answer(responder) }
    let isRead = request.method == "GET" || request.method == "HEAD"
    let isOwn = share.owns(key)
    let others = self.others(for: request, besides: share).filter { $0.share.owns(key) }
    guard isOwn || !others.isEmpty else { return responder.respond(Self.misdirected(key, cache, share)) }
    if others.isEmpty || (isOwn && isRead) { return answer(responder) }
    if !isOwn, !isRead {
      let withoutUse: UInt64 = Self.reportsUse(request) ? 0 : 1
      sidecar.metrics.countHit(cache: cache.name, hook: .http, outcome: Self.outcome, withoutUse: withoutUse)
    }
    pass(request, to: others, responder, isOwn ? Self.keep(answer, on: responder.eventLoop) : nil)
  }

  /// Whether this request about one key is a hit or the report of an upload.
  private static func reportsUse(_ request: HTTPRequest) -> Bool {
    let resource = EntriesAPI.Target(request.path).resource
    guard resource == "entries", request.method == "PUT" else { return resource == "hit" }
    // The sidecar that has the key answers an invalid body.
    return (try? EntryRegistration(body: request.body)).map { EntryRequest.register($0).reportsUse } ?? false
  }

  /// Lets `answer` answer a request that concerns all keys of a cache, and sends it to all other shares too.
  func routeToAll(
    of cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder,
    _ answer: (any HTTPResponder) -> Void
  ) {
    guard let share = cache.share, !Self.isPassedOn(request) else { return answer(responder) }
    let others = self.others(for: request, besides: share)
    if let gap = KeyShare.gap(in: others.map(\.share) + [share]) {
      return responder.respond(
        .problem(
          421,
          "this concerns all keys of the cache \(cache.name), and this sidecar has no address for the share \(gap.text): "
            + "name it with --sidecar-share, or send the request to each share with the header \(Self.header): only"))
    }
    if others.isEmpty { return answer(responder) }
    pass(request, to: others, responder, Self.keep(answer, on: responder.eventLoop))
  }

  /// The label `outcome` of requests that were passed on, in `leasehold_hits_total`.
  static let outcome = "elsewhere"

  static func isPassedOn(_ request: HTTPRequest) -> Bool { request.header(header) != nil }

  func others(for request: HTTPRequest, besides share: KeyShare) -> [ShareLink] {
    Self.isPassedOn(request) ? [] : links.besides(share)
  }

  static func misdirected(_ key: Bytes, _ cache: SidecarCache, _ share: KeyShare) -> HTTPResponse {
    .problem(
      421,
      """
      the key \(key) belongs to the share \(KeyShare(of: key, among: share.count).text) of the cache \
      \(cache.name), and this sidecar has \(share.text): send the request to that share's sidecar, or name its \
      address here with --sidecar-share
      """,
      field: "key")
  }

  // MARK: Passing on

  /// The answer of this sidecar, which waits for those of the others.
  private static func keep(
    _ answer: (any HTTPResponder) -> Void, on eventLoop: any EventLoop
  ) -> EventLoopFuture<HTTPResponse> {
    let promise = eventLoop.makePromise(of: HTTPResponse.self)
    answer(AnswerKeeper(promise, on: eventLoop))
    return promise.futureResult
  }

  private func pass(
    _ request: HTTPRequest, to links: [ShareLink], _ responder: any HTTPResponder, _ own: EventLoopFuture<HTTPResponse>?
  ) {
    let copies = links.map { ($0, Self.marked(request, body: request.body)) }
    responder.answer {
      var answers = await Self.send(copies)
      if let own {
        do { answers.insert(try await own.get(), at: 0) } catch { return .problem(500, "there is no answer: \(error)") }
      }
      return Self.combined(answers)
    }
  }

  static func marked(_ request: HTTPRequest, body: ByteBuffer) -> HTTPRequest {
    var copy = HTTPRequest(
      method: request.method, path: request.path, query: request.query, headers: [(header, "only")], body: body)
    copy.headers += request.role?.headers ?? []
    return copy
  }

  /// Sends all requests at the same time. The answers have their order.
  static func send(_ requests: [(link: ShareLink, request: HTTPRequest)]) async -> [HTTPResponse] {
    await withTaskGroup(of: (Int, HTTPResponse).self) { group in
      for (index, (link, request)) in requests.enumerated() {
        group.addTask { (index, await link.send(request)) }
      }
      var answers = [HTTPResponse](repeating: .noContent, count: requests.count)
      for await (index, answer) in group { answers[index] = answer }
      return answers
    }
  }

  /// One answer for all. A failure comes first. After that, a success counts more than an answer that the key is unknown
  /// or belongs elsewhere: the others need not know it yet, or any longer.
  static func combined(_ answers: [HTTPResponse]) -> HTTPResponse {
    answers.first { isFailure($0) } ?? answers.first { $0.status < 400 } ?? answers.first { $0.status != 421 }
      ?? answers[0]
  }

  static func isFailure(_ answer: HTTPResponse) -> Bool {
    answer.status >= 400 && ![404, 410, 421].contains(answer.status)
  }
}

/// Keeps an answer until those of the other shares are there.
private final class AnswerKeeper: HTTPResponder {
  let eventLoop: any EventLoop
  private let promise: EventLoopPromise<HTTPResponse>

  init(_ promise: EventLoopPromise<HTTPResponse>, on eventLoop: any EventLoop) {
    self.promise = promise
    self.eventLoop = eventLoop
  }

  func respond(_ response: HTTPResponse) { promise.succeed(response) }

  func startStream(status: Int, headers: [(name: String, value: String)]) -> any HTTPStream {
    preconditionFailure("the answer to a request for one key or one policy is not a stream")
  }
}
