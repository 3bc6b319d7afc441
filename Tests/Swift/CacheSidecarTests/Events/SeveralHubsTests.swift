import CacheSidecar
import Foundation
import NIOPosix
import Primitives
import SidecarServer
import TestSupport
import Testing
import Wire

/// Two sidecars with their event halves use one store. Each subscriber is served by the sidecar to which it connected
/// last, and each sidecar knows what the other one has settled.
@Suite(.timeLimit(.minutes(10))) struct SeveralHubsTests {
  /// A sidecar with a hub and a socket, on a store that others use too.
  private struct Side {
    let fixture: EntryFixture
    let hub: EventHub
    let server: WireServer
    let directory = TemporaryDirectory()
    let running: Task<Void, Never>

    init(_ shared: VirtualNode, node: String) async throws {
      fixture = try await EntryFixture("c:ttl=1h,window=1m,jitter=0", node: shared, hearer: Hearer(stringLiteral: node))
      { $0.nodeName = node }
      running = Task { [sidecar = fixture.sidecar] in
        async let serving: Void = sidecar.hub.run()
        await sidecar.run()
        await serving
      }
      hub = fixture.sidecar.hub
      server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: quietLogger)
      try await EventSocket.listen(hub, on: server, path: directory.path + "/events.sock")
    }

    func nc(_ line: String) throws -> TestProcess {
      let nc = try TestProcess.start("nc", ["-U", directory.path + "/events.sock"])
      try nc.type(line + "\n")
      return nc
    }

    func curl(_ arguments: [String]) throws -> TestProcess {
      try TestProcess.start("curl", ["-sN", "--unix-socket", directory.path + "/events.sock"] + arguments)
    }

    func stop() async {
      await server.stop(grace: .milliseconds(10))
      running.cancel()
      await running.value
    }
  }

  private func withSides(_ body: (Side, Side) async throws -> Void) async throws {
    let store = VirtualNode()
    let (one, other) = (try await Side(store, node: "one"), try await Side(store, node: "other"))
    let result: Result<Void, any Error>
    do { result = .success(try await body(one, other)) } catch { result = .failure(error) }
    await one.stop()
    await other.stop()
    try result.get()
  }

  @Test("A sidecar that stops does not blame the store for a subscription that comes too late")
  func stopping() async throws {
    try await withSides { one, _ in
      one.running.cancel()
      await one.running.value
      let late = try one.curl(["http://s/v1/events?name=late"])
      #expect(try await late.rest().contains("the sidecar is stopping; try again"))
    }
  }

  @Test("A newer connection to another sidecar fences the older one")
  func fencing() async throws {
    try await withSides { one, other in
      let older = try one.nc("sub me")
      _ = try await older.line()
      for key in ["a", "b", "c"] as [Bytes] {
        _ = await one.fixture.register(key)
        _ = await one.fixture.evict(key)
      }
      _ = try await older.lines(3)
      try older.type("ack 2\n")
      #expect(try await older.line().contains(#""t":"ok""#))
      let newer = try other.nc("sub me")
      #expect(try await newer.line().contains(#""node":"other""#))
      #expect(try await older.line().contains(#""code":"fenced""#))
      let told = try await newer.lines(2)
      #expect(told[0].contains(#""seq":1,"#) && told[1].contains(#""seq":3,"#), "2 is acknowledged: \(told)")
      try newer.type("ack to 3\n")
      #expect(try await newer.line().contains(#""t":"ok""#))
      #expect(try await one.fixture.record("a") == nil)
      // The subscriber connects to the first sidecar again.
      let again = try one.nc("sub me")
      #expect(try await again.line().contains(#""acked":3"#))
      #expect(try await newer.line().contains(#""code":"fenced""#))
    }
  }

  @Test("An eviction waits for a subscriber that has just joined at another sidecar")
  func newSubscriber() async throws {
    try await withSides { one, other in
      let here = try one.nc("sub here")
      _ = try await here.line()
      _ = await one.fixture.register("k")
      _ = await one.fixture.evict("k")
      _ = try await here.line()
      let there = try other.nc("sub there")
      _ = try await there.lines(2)
      try here.type("ack 1\n")
      _ = try await here.line()
      #expect(try await one.fixture.record("k") != nil, "the last one has not acknowledged it")
      try there.type("ack 1\n")
      _ = try await there.line()
      try await eventually("the entry is gone") { try await one.fixture.record("k") == nil }
    }
  }

  @Test("Any sidecar accepts the acknowledgement of an event that another has delivered")
  func crossAcknowledgement() async throws {
    try await withSides { one, other in
      let here = try one.nc("sub me")
      _ = try await here.line()
      try await eventually("both know the subscriber") { other.hub.directory.records["me"] != nil }
      _ = await one.fixture.register("k")
      one.fixture.node.holdNews()
      _ = await one.fixture.evict("k")
      #expect(try await here.line().contains(#""seq":1,"#))
      let answer = try other.curl(["--data-binary", "ack 1", "http://x/v1/ack?name=me"])
      #expect(try await answer.rest() == #"{"t":"ok","op":"ack","acked":1}"# + "\n")
      #expect(try await one.fixture.record("k") == nil)
    }
  }

  @Test("A new subscriber can acknowledge at another sidecar at once")
  func freshSubscriber() async throws {
    try await withSides { one, other in
      one.fixture.node.holdNews()
      let here = try one.nc("sub me")
      _ = try await here.line()
      _ = await one.fixture.register("k")
      _ = await one.fixture.evict("k")
      _ = try await here.line()
      let answer = try other.curl(["--data-binary", "ack 1", "http://x/v1/ack?name=me"])
      #expect(try await answer.rest() == #"{"t":"ok","op":"ack","acked":1}"# + "\n")
    }
  }

  @Test("A subscriber that returns is not fenced by late news of its absence")
  func lateNews() async throws {
    try await withSides { one, other in
      _ = try await one.nc("sub me").line()
      try await eventually("both know the subscriber") { other.hub.directory.records["me"] != nil }
      one.fixture.node.holdNews()
      _ = try await other.nc("sub me").line()
      let back = try one.nc("sub me")
      _ = try await back.line()
      one.fixture.node.releaseNews()
      _ = try await other.nc("sub later").line()
      try await eventually("the news has come") { one.hub.directory.records["later"] != nil }
      try back.type("stat\n")
      #expect(try await back.line().contains(#""op":"stat""#))
    }
  }

  /// The sweep takes its acknowledgements for the last ones, because it does not know about a new subscriber yet.
  @Test("Evictions that a sweep could not settle stay in the journal")
  func sweep() async throws {
    try await withSides { one, other in
      let (slow, quick) = (try one.nc("sub slow"), try one.nc("sub quick"))
      _ = try await (slow.line(), quick.line())
      _ = await one.fixture.register("k")
      _ = await one.fixture.evict("k")
      _ = try await (slow.line(), quick.line())
      try quick.type("ack 1\n")
      _ = try await quick.line()
      try await eventually("both know the subscribers and the eviction") {
        other.hub.directory.records.count == 2 && other.fixture.sidecar.journal.head == 1
      }
      one.fixture.node.holdNews()
      _ = try await other.nc("sub later from=now").line()
      try slow.type(#"{"op":"unsub","forget":true}"# + "\n")
      #expect(try await slow.line().contains(#""t":"ok""#))
      one.fixture.node.releaseNews()
      try await eventually("a sweep that knows everybody settles it") { try await one.fixture.record("k") == nil }
    }
  }

  @Test("Two simultaneous last acknowledgements end the eviction")
  func simultaneous() async throws {
    try await withSides { one, other in
      let here = try one.nc("sub here")
      let there = try other.nc("sub there")
      _ = try await (here.line(), there.line())
      let keys = (0..<40).map { Bytes("k\($0)") }
      for key in keys { _ = await one.fixture.register(key) }
      _ = await one.fixture.perform(keys.map { ($0, .evict) })
      _ = try await (here.lines(40), there.lines(40))
      for sequence in 1...40 {
        try here.type("ack \(sequence)\n")
        try there.type("ack \(sequence)\n")
      }
      try await eventually("all are gone") {
        for key in keys where try await one.fixture.record(key) != nil { return false }
        return true
      }
    }
  }

  @Test("A subscriber that was forgotten at another sidecar is disconnected")
  func forgotten() async throws {
    try await withSides { one, other in
      let here = try one.nc("sub me")
      _ = try await here.line()
      let there = try other.nc("sub me")
      _ = try await there.line()
      #expect(try await here.line().contains("fenced"))
      try there.type(#"{"op":"unsub","forget":true}"# + "\n")
      #expect(try await there.line().contains(#""t":"ok""#))
      try await eventually("both know it") { one.hub.directory.records["me"] == nil }
    }
  }
}
