import CacheSidecar
import HostSupport
import LeaseholdCallbackCore
import LeaseholdCallbacks
import NIOCore
import NIOPosix
import Primitives
import SidecarCore
import Synchronization
import TestSupport
import Testing
import TextFormats
import Wire

/// What Leasehold is for: the real sidecar calls a real server on its Unix socket. Only the time is the test's.
@Suite("The callback", .timeLimit(.minutes(10))) struct CallbackStoryTests {
  @Test(
    "A hit renews an entry's lease. When a lease runs out after seven days, the server is called, and the entry goes")
  func sevenDays() async throws {
    let site = try await CallbackStory()
    await site.hit("used", "unused")

    try await site.pass(days: 7, hitting: "used")
    #expect(site.calls == [])

    // The jitter spreads the ends of the leases over the next two days.
    try await site.pass(days: 2, hitting: "used")
    try await eventually("the call") { site.calls == ["POST /evict unused"] }
    try await eventually("its acknowledgement") { try await site.fixture.record("unused") == nil }
    #expect(try await site.fixture.record("used")?.state == .live)
    await site.stop()
  }

  @Test("A blob that the server keeps gets a new lease")
  func veto() async throws {
    let site = try await CallbackStory(answering: 409)
    await site.hit("wanted")

    try await site.pass(days: 9, hitting: "used")
    try await eventually("the call") { site.calls == ["POST /evict wanted"] }
    try await eventually("the new lease") { try await site.fixture.record("wanted")?.state == .live }
    await site.stop()
  }

  @Test("The same socket gets a CI engine's cancelled pipelines, and its confirmations that time out")
  func engine() async throws {
    let site = try await CallbackStory()
    let sidecar = site.fixture.sidecar
    _ = try await sidecar.confirmations.open("deploy", timeoutMilliseconds: CallbackStory.day)

    _ = try await sidecar.pipelines.cancel("nightly", by: "ada", note: "")
    try await eventually("the cancel") { site.calls == ["POST /pipeline-cancel nightly"] }

    try await site.pass(days: 2, hitting: "used")
    try await eventually("the timeout") { site.calls.dropFirst() == ["POST /confirm-timeout deploy"] }
    try await eventually("both acknowledgements") {
      await sidecar.hub.statistics().contains { $0.name == "callback-c:pipelines@here" && $0.lag == 0 }
    }
    await site.stop()
  }
}

/// A sidecar with the cache `c` and its default settings, and a server that notes its calls.
private final class CallbackStory: Sendable {
  static let day: Int64 = 86_400_000
  private static let stepsPerDay: Int64 = 24

  let fixture: EntryFixture
  private let folder: TemporaryDirectory
  private let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: quietLogger)
  private let callbacks: HostedCallbacks
  private let hub: Task<Void, Never>
  private let received = Mutex<[String]>([])

  var calls: [String] { received.withLock { $0 } }

  init(answering status: Int = 204) async throws {
    folder = TemporaryDirectory()
    fixture = try await EntryFixture("c:ttl=7d")
    hub = Task { [sidecar = fixture.sidecar] in await sidecar.hub.run() }
    let site = CallbackSite(
      DirectLink(fixture.sidecar), on: MultiThreadedEventLoopGroup.singleton.any(), dataDirectory: folder.path,
      clock: fixture.node.clock)
    callbacks = HostedCallbacks(site, machine: "here", logger: quietLogger)

    let socket = "\(folder.path)/server.sock"
    try await server.listenUnix(path: socket, services: WireServices(http: router(answering: status)))
    var plan = CallbackPlan()
    plan.caches["c"] = try CallbackSettings("unix:\(socket);kinds=pipeline-cancel+confirm-timeout")
    await callbacks.take(plan)
    try await eventually("both subscriptions") {
      await fixture.sidecar.hub.statistics().count(where: \.isConnected) == 2
    }
  }

  private func router(answering status: Int) -> HTTPRouter {
    var router = HTTPRouter()
    router.on("GET", "/blobs") { _, responder in responder.respond(.json(Array("[]".utf8))) }
    router.onPrefix("POST", "/") { [self] request, responder in
      let event = try? JSONValue(parsing: request.body.readableBytesView)
      guard case .text(let subject)? = event?["key"] ?? event?["id"] else {
        return responder.respond(.problem(400, "no event"))
      }
      received.withLock { $0.append("POST \(request.path) \(subject)") }
      responder.respond(HTTPResponse(status: status, contentType: "text/plain", body: ByteBuffer()))
    }
    return router
  }

  func hit(_ keys: Bytes...) async { for key in keys { #expect(await fixture.hit(key) != nil) } }

  /// Does after each step what a running sidecar does all the time.
  func pass(days: Int64, hitting key: Bytes) async throws {
    for _ in 0..<days * Self.stepsPerDay {
      fixture.node.advance(milliseconds: Self.day / Self.stepsPerDay)
      await hit(key)
      await fixture.sidecar.hearing.look()
      try await fixture.sidecar.evictDue()
      try await fixture.sidecar.confirmations.scan()
    }
  }

  func stop() async {
    await callbacks.stop()
    await server.stop(grace: .zero)
    hub.cancel()
    await hub.value
  }
}
