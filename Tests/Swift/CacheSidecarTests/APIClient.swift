import CacheSidecar
import NIOCore
import NIOPosix
import SidecarCore
import SidecarServer
import TestSupport
import Testing
import Wire

/// Delivers answers on an event loop, as a connection does.
final class APIResponder: HTTPResponder {
  let eventLoop: any EventLoop
  let promise: EventLoopPromise<HTTPResponse>

  init(_ promise: EventLoopPromise<HTTPResponse>, on eventLoop: any EventLoop) {
    self.promise = promise
    self.eventLoop = eventLoop
  }

  func respond(_ response: HTTPResponse) { promise.succeed(response) }

  func startStream(status: Int, headers: [(name: String, value: String)]) -> any HTTPStream {
    preconditionFailure("nothing here streams")
  }
}

/// Sends requests as a connection would.
///
/// Checks that the API's description includes each answer.
struct APIClient {
  let router: HTTPRouter

  init(router: HTTPRouter) { self.router = router }

  private func check(_ method: String, _ path: String, _ status: Int) {
    // Answers for unknown paths and methods are not described.
    if status == 405 || status == 404 { return }
    let described = APITable.operations.contains { operation in
      operation.matches(method, path) && operation.answers.contains { $0.status == status }
    }
    #expect(described, "\(method) \(path) answers \(status), which is not described")
  }

  init(_ fixture: EntryFixture) { router = fixture.sidecar.router(links: fixture.links) }
  init(_ sidecar: Sidecar) { router = sidecar.router() }

  func send(
    _ method: String, _ target: String, _ body: String = "", headers: [(name: String, value: String)] = []
  ) async throws -> (status: Int, body: String) {
    let parts = target.split(separator: "?", maxSplits: 1).map(String.init)
    let request = HTTPRequest(
      method: method, path: parts[0], query: parts.count > 1 ? parts[1] : "", headers: headers,
      body: ByteBuffer(string: body))
    let eventLoop = MultiThreadedEventLoopGroup.singleton.any()
    let response = try await eventLoop.flatSubmit {
      let promise = eventLoop.makePromise(of: HTTPResponse.self)
      router.dispatch(request, APIResponder(promise, on: eventLoop))
      return promise.futureResult
    }.get()
    check(method, parts[0], response.status)
    return (response.status, String(buffer: response.body))
  }
}

extension Sidecar {
  func router(checkup: CheckupAPI? = nil, links: ShareLinks = ShareLinks()) -> HTTPRouter {
    let beats = NodeBeats(
      store: context.store, layout: StoreLayout(), name: "here", address: "127.0.0.1", logger: quietLogger)
    let webhook = LogWebhook(self)
    webhook.use(caches.keys.map { HookMapping(cache: $0) })
    return SidecarAPI.router(
      self, checkup: checkup ?? CheckupAPI(self, eventsPath: "events.sock", storePatience: patience), beats: beats,
      links: links,
      webhook: webhook, local: nil)
  }
}
