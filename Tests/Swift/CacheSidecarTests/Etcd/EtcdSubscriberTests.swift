import CacheSidecar
import NIOPosix
import Primitives
import SidecarServer
import TestSupport
import Testing
import Wire

/// Subscribers of a sidecar on etcd, while its clock stands still: all evictions are of this moment.
@Suite(.timeLimit(.minutes(10))) struct EtcdSubscriberTests {
  @Test("A new subscriber is not told of an eviction that all others have acknowledged")
  func newSubscriber() async throws {
    let fixture = try await EtcdFixture()
    let hub = fixture.sidecar.hub
    let serving = Task { await hub.run() }
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: quietLogger)
    let directory = TemporaryDirectory()
    let socket = directory.path + "/events.sock"
    try await EventSocket.listen(hub, on: server, path: socket)

    let first = try TestProcess.start("nc", ["-U", socket])
    try first.type("sub first\n")
    _ = try await first.line()
    #expect(await fixture.hit("k") == .registered)
    #expect(await fixture.perform(["k"], .evict) == [.evictionStarted])
    #expect(try await first.line().contains(#""seq":1,"#))
    try first.type("ack 1\n")
    #expect(try await first.line().contains(#""t":"ok""#))
    #expect(await fixture.hit("k") == .registered, "the cache has a new blob under this key")

    let second = try TestProcess.start("nc", ["-U", socket])
    try second.type("sub second\n")
    _ = try await second.line()
    #expect(await fixture.hit("l") == .registered)
    #expect(await fixture.perform(["l"], .evict) == [.evictionStarted])
    #expect(try await second.line().contains(#""seq":2,"#))

    await server.stop(grace: .milliseconds(10))
    serving.cancel()
    await serving.value
    await fixture.stop()
  }
}
