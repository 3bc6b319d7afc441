import CacheSidecar
import Foundation
import Primitives
import TestSupport
import Testing

/// Tests the event socket with real processes: `nc -U` and `curl --unix-socket`.
@Suite struct EventSocketTests {
  private func hello(acked: Int, head: Int, first: Int = 1) -> String {
    #"{"t":"hello","v":1,"node":"n1","epoch":"7f3a","first":\#(first),"head":\#(head),"acked":\#(acked),"caps":["batch","nak","keep","cancel"]}"#
  }

  private func evict(_ sequence: Int, _ key: String, try attempt: Int = 1) -> String {
    #"{"t":"evict","seq":\#(sequence),"cache":"c","key":"\#(key)","gen":1,"why":"expired","size":5,"idle":9,"registered":"1970-01-01T00:00:00Z","used":"1970-01-01T00:00:00Z","try":\#(attempt)}"#
  }

  @Test("A session can be typed by hand")
  func typedSession() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b", "c"])
    let nc = try test.nc()
    try nc.type("ack 1\nsub me\n")
    #expect(try await nc.line() == #"{"t":"err","code":"nosub","msg":"subscribe first: sub NAME"}"#)
    #expect(try await nc.lines(4) == [hello(acked: 0, head: 3), evict(1, "a"), evict(2, "b"), evict(3, "c")])
    try nc.type("\r\nack to 2\r\n")
    #expect(try await nc.line() == #"{"t":"ok","op":"ack","acked":2}"#)
    #expect(try await test.backend.due() == [3], "the records are gone before the answer")
    #expect(try await test.backend.record(of: "me")?.cursor.floor == 2, "and so is the cursor written")
    #expect(
      try await test.sidecar.perform([("c", .hit)], in: #require(test.sidecar.caches["c"]), hook: .http)[0].get()
        == .revived)
    #expect(try await nc.line() == #"{"t":"cancel","seq":4,"of":3,"cache":"c","key":"c","gen":2}"#)
    try nc.type("ack 3\nstat\nunsub\n")
    #expect(
      try await nc.line()
        == #"{"t":"err","code":"stale","msg":"the entry lives again as generation 2","seq":3,"gen":2}"#)
    #expect(try await nc.line().hasPrefix(#"{"t":"ok","op":"stat","name":"me","head":4,"acked":"#))
    #expect(try await nc.rest() == "{\"t\":\"ok\",\"op\":\"unsub\"}\n")
    await test.stop()
  }

  @Test("The stream continues after the client has closed its input")
  func closedInput() async throws {
    let test = try await EventTestServer.start()
    let nc = try TestProcess.start("sh", ["-c", "printf 'sub me\\n' | nc -N -U \(test.socket)"])
    #expect(try await nc.line() == hello(acked: 0, head: 0))
    try await test.evict(["later"])
    #expect(try await nc.line() == evict(1, "later"))
    nc.terminate()
    await test.stop()
  }

  @Test("Bad lines are answered, and lines that are too long end the connection")
  func badLines() async throws {
    let test = try await EventTestServer.start()
    let nc = try test.nc()
    try nc.type("{\"op\":\nfly\nsub me\n")
    #expect(try await nc.line().hasPrefix(#"{"t":"err","code":"badjson","msg":""#))
    #expect(try await nc.line().hasPrefix(#"{"t":"err","code":"unknown-op","msg":""#))
    #expect(try await nc.line() == hello(acked: 0, head: 0), "the connection has stayed")
    try nc.type(String(repeating: "x", count: Limits.maxEventLineBytes + 1))
    #expect(
      try await nc.rest() == "{\"t\":\"err\",\"code\":\"toolong\",\"msg\":\"a line is longer than 65536 bytes\"}\n")
    await test.stop()
  }

  @Test("A subscription waits for the store")
  func waitingStore() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a"])
    // More failures than a single request has retries.
    test.backend.node.state.withLock { $0.failures = 8 }
    let nc = try test.nc()
    try nc.type("sub me\n")
    #expect(try await nc.lines(2) == [hello(acked: 0, head: 1), evict(1, "a")])
    #expect(test.backend.node.state.withLock { $0.failures } == 0)
    await test.stop()
  }

  @Test("A newer connection replaces the older one of the same name")
  func newerConnection() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a"])
    let older = try test.nc()
    try older.type("sub me\n")
    #expect(try await older.lines(2).last == evict(1, "a"))
    let newer = try test.nc()
    try newer.type(#"{"op":"sub","name":"me","batch":10}"# + "\n")
    #expect(try await older.rest().hasPrefix(#"{"t":"err","code":"fenced","msg":""#))
    #expect(try await newer.line() == hello(acked: 0, head: 1))
    #expect(
      try await newer.line()
        == #"{"t":"evict","items":[{"seq":1,"cache":"c","key":"a","gen":1,"why":"expired","size":5,"idle":9,"registered":"1970-01-01T00:00:00Z","used":"1970-01-01T00:00:00Z","try":2}]}"#
    )
    await test.stop()
  }

  @Test("Events can be streamed and acknowledged over HTTP")
  func curl() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b"])
    let stream = try test.curl(["http://x/v1/events?name=me&inflight=2"])
    #expect(try await stream.lines(3) == [hello(acked: 0, head: 2), evict(1, "a"), evict(2, "b")])
    try await test.evict(["c"])
    let body = "ack 1\n{\"op\":\"nak\",\"seq\":2,\"after\":\"1h\"}\n\npause\n{\nack 9\n"
    let answers = try test.curl(["--data-binary", body, "http://x/v1/ack?name=me"])
    #expect(try await answers.line() == #"{"t":"ok","op":"ack","acked":1}"#)
    #expect(try await answers.line() == #"{"t":"ok","op":"nak","seq":2,"after":"1h"}"#)
    #expect(try await answers.line().contains("unknown-op"))
    #expect(try await answers.line().contains("badjson"))
    #expect(try await answers.line().contains("stale"))
    #expect(try await answers.rest() == "", "one line each")
    #expect(try await stream.line() == evict(3, "c"), "1 has made room")
    await test.stop()
  }

  @Test("A long poll ends with events or with 204")
  func longPoll() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b", "c"])
    let code = ["-w", "%{http_code}\n"]
    let first = try test.curl(code + ["http://x/v1/events?name=me&limit=2&wait=5m"])
    #expect(try await first.rest() == evict(1, "a") + "\n" + evict(2, "b") + "\n200\n")
    let second = try test.curl(code + ["http://x/v1/events?name=me&limit=2&wait=5m"])
    #expect(try await second.rest() == evict(3, "c") + "\n200\n", "what the first has taken is out")
    let third = try test.curl(code + ["http://x/v1/events?name=me&limit=2&wait=300ms"])
    #expect(try await third.rest() == "204\n")
    let wrong = try test.curl(code + ["http://x/v1/events?name=me&limit=none"])
    #expect(try await wrong.rest().hasSuffix("400\n"))
    let unknown = try test.curl(code + ["--data-binary", "ack 1", "http://x/v1/ack?name=nobody"])
    #expect(try await unknown.rest().hasSuffix("404\n"))
    await test.stop()
  }

  @Test("A consumer that reads nothing is disconnected")
  func slowConsumer() async throws {
    let backend = try await EventTestBackend()
    let directory = TemporaryDirectory()
    let test = try await EventTestServer.start(backend, in: directory) { $0.stallMilliseconds = 1_000 }
    let count = 40_000
    let padding = String(repeating: "k", count: 200)
    try await test.evict((1...count).map { "\(padding)\($0)" })
    let slow = try test.nc(reads: false)
    try slow.type("sub me inflight=65536\n")
    try await eventually("it is closed") {
      guard let standing = await test.hub.statistics().first else { return false }
      return !standing.isConnected && standing.unacknowledged > 0
    }
    #expect(await test.hub.statistics()[0].unacknowledged < 10_000, "a few buffers full, not the journal")
    await test.stop()
    // A machine may stand still for longer than the limit above, and with it a consumer that reads.
    let patient = try await EventTestServer.start(backend, in: directory) { $0.stallMilliseconds = 300_000 }
    let quick = try patient.nc()
    try quick.type("sub me inflight=65536\n")
    _ = try await quick.line()
    var seen: Set<String> = []
    while seen.count < count {
      let line = try await quick.line()
      if line.contains("evict") { seen.insert(String(line.split(separator: ",")[1])) }
    }
    await patient.stop()
  }

  @Test("An eviction waits for every subscriber except forgotten ones")
  func forgottenNames() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b"])
    let one = try test.nc()
    let two = try test.nc()
    try one.type("sub one\n")
    try two.type("sub two\n")
    _ = try await one.lines(3)
    _ = try await two.lines(3)
    try one.type("ack to 2\n")
    _ = try await one.line()
    #expect(try await test.backend.due() == [1, 2])
    try two.type("ack 1\n")
    _ = try await two.line()
    #expect(try await test.backend.due() == [2], "the last acknowledgement removes the record")
    try two.type("unsub forget\n")
    #expect(try await two.rest().contains(#""op":"unsub""#))
    try await eventually("the forgotten name holds nothing up, and the journal is trimmed") {
      try await test.backend.due().isEmpty && test.sidecar.journal.first == 3
    }
    #expect(try await test.backend.record(of: "two") == nil)
    await test.stop()
  }

  @Test("Delivery continues at the cursor after a restart, and a failed commit is repeated")
  func restart() async throws {
    let backend = try await EventTestBackend()
    let directory = TemporaryDirectory()
    let test = try await EventTestServer.start(backend, in: directory)
    try await test.evict(["a", "b", "c"])
    let nc = try test.nc()
    try nc.type("sub me\n")
    _ = try await nc.lines(4)
    backend.node.state.withLock { $0.failures = 2 }
    try nc.type("ack 1 3\n")
    #expect(try await nc.line() == #"{"t":"ok","op":"ack","acked":1}"#)
    await test.stop()
    let again = try await EventTestServer.start(backend, in: directory)
    let curl = try again.curl(["--data-binary", "ack to 1", "http://x/v1/ack?name=me"])
    #expect(try await curl.line() == #"{"t":"ok","op":"ack","acked":1}"#)
    try await eventually("the journal is trimmed at the start") { again.sidecar.journal.first == 2 }
    let second = try again.nc()
    try second.type("sub me\n")
    let two = try await second.lines(2)
    #expect(two == [hello(acked: 1, head: 3, first: 2), evict(2, "b")])
    try second.type("sub you from=now\n")
    #expect(try await second.line().contains("nosub"))
    await again.stop()
  }

  @Test("A subscription to one cache receives only that cache's events")
  func oneCache() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["x"], cache: "other")
    try await test.evict(["a"])
    let nc = try test.nc()
    try nc.type("sub me cache=c\n")
    #expect(try await nc.lines(2).last == evict(2, "a"))
    let other = try test.nc()
    try other.type("sub me cache=other\n")
    #expect(try await other.line().hasPrefix(#"{"t":"err","code":"nosub","msg":"me is subscribed to the cache c"#))
    await test.stop()
  }

  @Test("An acknowledgement does not affect entries of other caches")
  func otherCaches() async throws {
    let backend = try await EventTestBackend()
    let directory = TemporaryDirectory()
    let test = try await EventTestServer.start(backend, in: directory)
    try await test.evict(["x"], cache: "other")
    try await test.evict(["a"])
    let nc = try test.nc()
    try nc.type("sub me cache=c\n")
    _ = try await nc.lines(2)
    await test.stop()
    let again = try await EventTestServer.start(backend, in: directory)
    let curl = try again.curl(["--data-binary", "ack to 2\nack 1 gone\nkeep 1", "http://x/v1/ack?name=me"])
    #expect(try await curl.line() == #"{"t":"ok","op":"ack","acked":2}"#)
    #expect(try await curl.line() == #"{"t":"ok","op":"ack","acked":2}"#)
    #expect(try await curl.line().contains("stale"))
    #expect(try await backend.records().mapValues(\.acknowledged) == [1: false])
    await again.stop()
  }

  @Test("Heartbeats contain the head and the floor")
  func heartbeats() async throws {
    let test = try await EventTestServer.start { $0.heartbeatMilliseconds = 300 }
    let nc = try test.nc()
    try nc.type("sub me\n")
    #expect(try await nc.lines(2).last == #"{"t":"hb","head":0,"acked":0}"#)
    await test.stop()
  }

  @Test("Acknowledgements that come during a commit share the next one")
  func sharedCommits() async throws {
    let test = try await EventTestServer.start()
    try await test.evict((1...1_000).map { "\($0)" })
    let nc = try test.nc()
    try nc.type("sub me inflight=1000\n")
    _ = try await nc.lines(1_001)
    func commits() -> Int { test.backend.node.state.withLock { $0.proposalCount } }
    let before = commits()
    test.backend.node.holdProposals()
    try nc.type("ack 1\n")
    try await eventually("the first commit") { commits() == before + 1 }
    // When the pause takes effect, all commands before it have been read.
    try nc.type((2...1_000).map { "ack \($0)\n" }.joined() + "pause\n")
    try await eventually("the pause") { await test.hub.statistics().first?.isPaused == true }
    test.backend.node.releaseHeld()
    #expect(try await nc.lines(1_000).last == #"{"t":"ok","op":"ack","acked":1000}"#)
    #expect(commits() - before < 10)
    await test.stop()
  }
}
