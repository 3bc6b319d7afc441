import CacheSidecar
import HostSupport
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves the routes under `/v1/caches/{cache}/…`. The key is the rest of the path, or `?key64=`.
struct EntriesAPI: Sendable {
  let sidecar: Sidecar
  let links: ShareLinks
  let webhook: LogWebhook
  let otherMembers: OtherMembers
  let answers = SharedAnswers<HTTPResponse>()

  static let root = "/v1/caches/"

  func addRoutes(to router: inout HTTPRouter) {
    for method in ["GET", "POST", "PUT", "DELETE"] {
      router.onPrefix(method, Self.root) { request, responder in handle(request, responder) }
    }
  }

  /// The parts of a path below `root`.
  struct Target {
    var cache: String
    /// `hit`, `hits`, `entries`; empty for the cache itself.
    var resource: Substring
    /// Still percent-encoded; nil when no slash follows the resource.
    var rest: Substring?

    /// Splits the path by bytes, which is cheaper than by characters.
    init(_ path: String) {
      let bytes = path.utf8
      let start = bytes.index(bytes.startIndex, offsetBy: EntriesAPI.root.utf8.count)
      let cacheEnd = bytes[start...].firstIndex(of: UInt8(ascii: "/")) ?? bytes.endIndex
      cache = String(path[start..<cacheEnd])
      guard cacheEnd < bytes.endIndex else {
        resource = ""
        return
      }
      let resourceStart = bytes.index(after: cacheEnd)
      let resourceEnd = bytes[resourceStart...].firstIndex(of: UInt8(ascii: "/")) ?? bytes.endIndex
      resource = path[resourceStart..<resourceEnd]
      if resourceEnd < bytes.endIndex { rest = path[bytes.index(after: resourceEnd)...] }
    }
  }

  private func handle(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    let target = Target(request.path)
    guard let cache = sidecar.caches[target.cache] else {
      let names = sidecar.caches.keys.sorted().joined(separator: ", ")
      responder.respond(
        .problem(404, "no cache is called \"\(target.cache)\"; configured: \(names)", field: "cache"))
      return
    }
    let isRead = request.method == "GET" || request.method == "HEAD"
    switch target.resource {
    case "hit":
      guard request.method == "POST" else { return Self.refuseMethod(request, responder, allow: "POST") }
      withOwnKey(cache, request, target.rest, responder) { HitsAPI(sidecar: sidecar, links: links).hit(cache, $0, $1) }
    case "hits" where target.rest == nil:
      guard request.method == "POST" else { return Self.refuseMethod(request, responder, allow: "POST") }
      HitsAPI(sidecar: sidecar, links: links).hits(cache, request, responder)
    case "log" where target.rest == nil:
      guard request.method == "POST" else { return Self.refuseMethod(request, responder, allow: "POST") }
      webhook.take(cache, request, responder) { [sidecar] keys async throws(SidecarStoreError) in
        try await sidecar.pins.protected(among: keys, in: cache)
      }
    case "entries": entries(cache, request, target.rest, responder)
    case "pins": PinsAPI(sidecar: sidecar, links: links).handle(cache, target.rest, request, responder)
    case "dry-run" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      ForecastAPI(sidecar: sidecar).dryRun(cache, request, responder)
    case "preview" where target.rest == nil:
      guard request.method == "POST" else { return Self.refuseMethod(request, responder, allow: "POST") }
      PolicyAPI(sidecar: sidecar).preview(cache, request, responder)
    case "horizon" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      ForecastAPI(sidecar: sidecar).horizon(cache, request, responder)
    case "future" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      FutureAPI(sidecar: sidecar, answers: answers).future(cache, request, responder)
    case "disk" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      DiskAPI(answers: answers).disk(cache, responder)
    case "advice" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      AdviceAPI(sidecar: sidecar, otherMembers: otherMembers, answers: answers).advice(cache, responder)
    case "history" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      HistoryAPI(sidecar: sidecar, answers: answers).history(cache, responder)
    case "gone" where target.rest == nil:
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      GoneAPI(sidecar: sidecar, otherMembers: otherMembers).list(cache, request, responder)
    case "why":
      guard isRead else { return Self.refuseMethod(request, responder, allow: "GET, HEAD") }
      let guesses = request.parameter("guess") == "true"
      withOwnKey(cache, request, target.rest, responder) {
        WhyAPI(sidecar: sidecar, otherMembers: otherMembers).why(cache, $0, guesses: guesses, $1)
      }
    case "" where target.rest == nil:
      switch request.method {
      case "GET", "HEAD": responder.respond(StatusAPI(sidecar: sidecar).cache(cache))
      case "PUT":
        SharesAPI(sidecar: sidecar, links: links).routeToAll(of: cache, request, responder) {
          PolicyAPI(sidecar: sidecar).put(cache, request, $0)
        }
      default: Self.refuseMethod(request, responder, allow: "GET, HEAD, PUT")
      }
    default:
      responder.respond(.problem(404, "nothing is served at \(request.path): \(SidecarAPI.adviceForUnknownPaths)"))
    }
  }

  /// One entry, or all of them if no key is given.
  private func entries(
    _ cache: SidecarCache, _ request: HTTPRequest, _ path: Substring?, _ responder: any HTTPResponder
  ) {
    guard path?.isEmpty == false || request.parameter("key64") != nil else {
      switch request.method {
      case "GET", "HEAD": list(cache, request, responder)
      case "POST": RegistrationsAPI(sidecar: sidecar, links: links).register(cache, request, responder)
      default: Self.refuseMethod(request, responder, allow: "GET, HEAD, POST")
      }
      return
    }
    withOwnKey(cache, request, path, responder) { key, responder in
      switch request.method {
      case "PUT": register(cache, key, request, responder)
      case "DELETE": evict(cache, key, request, responder)
      case "GET", "HEAD": show(cache, key, responder)
      default: Self.refuseMethod(request, responder, allow: "DELETE, GET, HEAD, PUT")
      }
    }
  }

  static func refuseMethod(_ request: HTTPRequest, _ responder: any HTTPResponder, allow: String) {
    var response = HTTPResponse.problem(405, "\(request.method) is not possible here, only \(allow)")
    response.headers.append(("allow", allow))
    responder.respond(response)
  }

  static func key(of request: HTTPRequest, _ path: Substring?) throws(KeyEncoding.Problem) -> Bytes {
    if !request.query.isEmpty, let key64 = request.parameter("key64") { return try KeyEncoding.key(fromBase64: key64) }
    return try KeyEncoding.key(fromPath: path ?? "")
  }

  func withKey(
    _ request: HTTPRequest, _ path: Substring?, _ responder: any HTTPResponder, _ body: (Bytes) -> Void
  ) {
    do throws(KeyEncoding.Problem) {
      body(try Self.key(of: request, path))
    } catch {
      responder.respond(.problem(error == .tooLong ? 414 : 400, error.description, field: "key"))
    }
  }

  /// Calls `body` with a key that belongs to this sidecar, and passes other requests on.
  private func withOwnKey(
    _ cache: SidecarCache, _ request: HTTPRequest, _ path: Substring?, _ responder: any HTTPResponder,
    _ body: (Bytes, any HTTPResponder) -> Void
  ) {
    withKey(request, path, responder) { key in
      guard cache.share != nil else { return body(key, responder) }
      SharesAPI(sidecar: sidecar, links: links).route(key, of: cache, request, responder) { body(key, $0) }
    }
  }

  // MARK: One entry

  private func register(
    _ cache: SidecarCache, _ key: Bytes, _ request: HTTPRequest, _ responder: any HTTPResponder
  ) {
    let registration: EntryRegistration
    do throws(RegistrationProblem) {
      let given = try EntryRegistration(body: request.body)
      registration = given.hasDottedRefs && sidecar.hasPathsAsKeys(cache) ? given.withoutDots : given
      try registration.check(for: cache, by: request.role)
    } catch {
      responder.respond(.problem(error.status, error.detail, field: error.field))
      return
    }
    responder.answer { [sidecar] in
      let result = await sidecar.perform([(key, .register(registration))], in: cache, hook: .http)[0]
      return switch result {
      case .success(.registered): .json("{\"outcome\":\"registered\"}\n".utf8, status: 201)
      case .success(let outcome): .json("{\"outcome\":\"\(outcome.label)\"}\n".utf8)
      case .failure(let error): .storeProblem(error)
      }
    }
  }

  private func evict(_ cache: SidecarCache, _ key: Bytes, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    responder.answerFromStore { [sidecar] () async throws(SidecarStoreError) in
      if let role = request.role, try await !sidecar.pins.protected(among: [key], in: cache).isEmpty {
        return .problem(
          403, role.refusal(to: "evict \(key), which is pinned or needed by a pinned entry"), field: "key")
      }
      let result = await sidecar.evict(key, from: cache, for: request.caller)
      return switch result {
      case .success(.evictionStarted): .json("{\"outcome\":\"evicted\"}\n".utf8, status: 202)
      case .success: .problem(404, "the cache \(cache.name) has no entry \(key)", field: "key")
      case .failure(let error): .storeProblem(error)
      }
    }
  }

  private func show(_ cache: SidecarCache, _ key: Bytes, _ responder: any HTTPResponder) {
    responder.answer { [sidecar] in
      do throws(SidecarStoreError) {
        guard let view = try await sidecar.entry(key, in: cache) else {
          return .problem(404, "the cache \(cache.name) has no entry \(key)", field: "key")
        }
        var writer = JSONWriter(reserving: 256)
        writer.object { view.encode(into: &$0, wallMilliseconds: sidecar.context.clock.wallMilliseconds()) }
        writer.endLine()
        return .json(writer.bytes)
      } catch {
        return .storeProblem(error)
      }
    }
  }

  // MARK: Lists

  private func list(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    var query = EntryListQuery()
    if let state = request.parameter("state") {
      guard let parsed = EntryListQuery.State(rawValue: state) else {
        responder.respond(.problem(400, "state: \"\(state)\" is unknown; write live or evicting", field: "state"))
        return
      }
      query.state = parsed
    }
    if let limit = request.parameter("limit") {
      guard let parsed = Int(limit), (1...Limits.maxListPage).contains(parsed) else {
        responder.respond(
          .problem(400, "limit: write a number from 1 to \(Limits.maxListPage)", field: "limit"))
        return
      }
      query.limit = parsed
    }
    query.prefix = Bytes(request.parameter("prefix") ?? "")
    query.after = request.parameter("after").map { Bytes($0) }
    if let after64 = request.parameter("after64") {
      guard let after = try? KeyEncoding.key(fromBase64: after64) else {
        responder.respond(.problem(400, "after64 is not base64", field: "after64"))
        return
      }
      query.after = after
    }
    for label in request.parameters("label") {
      guard let label, !label.isEmpty else {
        responder.respond(.problem(400, "label: write NAME or NAME=VALUE", field: "label"))
        return
      }
      let sides = label.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
      query.labels.append((sides[0], sides.count == 2 ? sides[1] : nil))
    }
    responder.answer { [sidecar, query] in
      do throws(SidecarStoreError) {
        return .json(Self.encoded(try await sidecar.list(query, in: cache), at: sidecar.context.clock))
      } catch {
        return .storeProblem(error)
      }
    }
  }

  private static func encoded(_ page: EntryPage, at clock: SidecarClock) -> [UInt8] {
    let now = clock.wallMilliseconds()
    var writer = JSONWriter(reserving: 64 + page.entries.count * 256)
    writer.object { writer in
      writer.array("entries") { writer in
        for entry in page.entries { writer.object { entry.encode(into: &$0, wallMilliseconds: now) } }
      }
      if let next = page.next {
        if let text = next.text { writer.member("next", text) } else { writer.member("next64", Base64.text(of: next)) }
      }
    }
    writer.endLine()
    return writer.bytes
  }
}

extension HTTPResponder {
  /// Responds with the result of `body`, which runs off the event loop.
  package func answer(_ body: @escaping @Sendable () async -> HTTPResponse) {
    let bound = NIOLoopBound(self as any HTTPResponder, eventLoop: eventLoop)
    let eventLoop = eventLoop
    Task {
      let response = await body()
      eventLoop.execute { bound.value.respond(response) }
    }
  }
}

extension HTTPResponse {
  static func storeProblem(_ error: SidecarStoreError) -> HTTPResponse {
    switch error {
    case .unavailable(let why):
      var response = HTTPResponse.problem(503, "the store does not answer (\(why)); try again")
      response.headers.append(("retry-after", "1"))
      return response
    case .refused(let why): return .problem(500, "the store refused: \(why)")
    case .spaceExceeded:
      return .problem(
        507,
        "the store is over its space quota: raise --quota-backend-bytes, or see `leasehold doctor` for an etcd's remedy"
      )
    }
  }

  static let noContent: HTTPResponse = {
    var response = HTTPResponse.text("", status: 204)
    response.headers = []
    return response
  }()
}
