import CacheSidecar
import Foundation
import NIOCore
import NIOPosix
import SidecarServer
import Testing
import Wire

/// The page at `/` as the program contains it. Tests/EndToEnd/insight/test_page.py looks at it in a browser.
@Suite struct PageTests {
  private func ask(_ headers: [(name: String, value: String)] = []) async throws -> HTTPResponse {
    let router = StatusPage.added(to: HTTPRouter())
    let eventLoop = MultiThreadedEventLoopGroup.singleton.any()
    return try await eventLoop.flatSubmit {
      let promise = eventLoop.makePromise(of: HTTPResponse.self)
      router.dispatch(HTTPRequest(method: "GET", path: "/", headers: headers), APIResponder(promise, on: eventLoop))
      return promise.futureResult
    }.get()
  }

  @Test("A browser may run only the page itself, and loads it once")
  func headers() async throws {
    let page = try await ask()
    let values = Dictionary(uniqueKeysWithValues: page.headers.map { ($0.name, $0.value) })
    let policy = try #require(values["content-security-policy"])
    #expect(policy.contains("default-src 'none'"))
    #expect(!policy.contains("unsafe"))
    #expect(policy.matches(of: /'sha256-[A-Za-z0-9+\/]{43}='/).count == 2)
    #expect(values["x-content-type-options"] == "nosniff")
    let tag = try #require(values["etag"])
    let again = try await ask([("If-None-Match", tag)])
    #expect(again.status == 304)
    #expect(again.body.readableBytes == 0)
  }
}
