import CacheSidecar
import DeliveryCore
import Foundation
import Primitives
import SidecarCore
import Testing

@Suite struct EventHubTests {
  @Test("An unreadable record stops the start, and the error names it")
  func unreadableRecord() async throws {
    let backend = try await EventTestBackend()
    backend.node.put(StoreLayout().subscriber("me"), Bytes([9, 9, 9]))
    do {
      _ = try await EventTestServer.start(backend)
      Issue.record("it has started")
    } catch let error as SidecarStoreError {
      guard case .refused(let why) = error else { throw error }
      #expect(why == "the record of subscriber me cannot be read: \(DecodingFailure.unknownVersion(9))")
    }
  }

  @Test("A cursor of another journal starts at the beginning")
  func otherJournal() async throws {
    let backend = try await EventTestBackend()
    try await backend.evict(["a"])
    let record = SubscriberRecord(epoch: 1, scope: .allCaches, cursor: SubscriberCursor(floor: 500))
    backend.node.put(StoreLayout().subscriber("me"), record.encoded())
    let test = try await EventTestServer.start(backend)
    #expect(test.hub.directory.records["me"]?.cursor.floor == 0)
    await test.stop()
  }

  @Test("Evictions wait for subscribers that the policy names, even before they connect")
  func policyNames() async throws {
    let test = try await EventTestServer.start(policy: "c:ttl=1h,subscribers=mirror")
    try await test.evict(["a"])
    let one = try test.nc()
    try one.type("sub one\nack to 1\n")
    _ = try await one.lines(2)
    try await eventually("one has acknowledged") { try await test.backend.record(of: "one")?.cursor.floor == 1 }
    #expect(try await test.backend.due() == [1])
    let mirror = try test.nc()
    try mirror.type("sub mirror\n")
    _ = try await mirror.lines(2)
    try mirror.type("ack 1\n")
    _ = try await mirror.line()
    #expect(try await test.backend.due().isEmpty)
    await test.stop()
  }

  @Test("Acknowledged items stay in the journal for a subscriber that starts from the oldest")
  func oldestItems() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b"])
    let late = try test.nc()
    try late.type("sub late from=now\n")
    #expect(try await late.line().contains(#""acked":2"#))
    try await test.evict(["c"])
    _ = try await late.line()
    try late.type("ack 3\n")
    _ = try await late.line()
    try await eventually("c is settled") { try await test.backend.due() == [1, 2] }
    let audit = try test.nc()
    try audit.type("sub audit\n")
    #expect(try await audit.lines(3).dropFirst().allSatisfy { $0.contains("evict") }, "a and b are still told")
    try audit.type("ack to 2\n")
    _ = try await audit.line()
    #expect(try await test.backend.due().isEmpty, "and wait for nobody else")
    await test.stop()
  }

  @Test("The journal is trimmed without looking for records that were removed here")
  func removedRecords() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b", "c"])
    let nc = try test.nc()
    try nc.type("sub me\n")
    _ = try await nc.lines(4)
    try nc.type("ack to 3\n")
    _ = try await nc.line()
    func reads() -> Int { test.backend.node.state.withLock { $0.readCount } }
    let before = reads()
    test.sidecar.roster.changes.ring()  // This starts a sweep.
    try await eventually("the journal is trimmed") { test.sidecar.journal.first == 4 }
    #expect(reads() == before)
    await test.stop()
  }

  @Test("The metrics show every subscriber")
  func metrics() async throws {
    let test = try await EventTestServer.start()
    try await test.evict(["a", "b"])
    let nc = try test.nc()
    try nc.type("sub me inflight=1\n")
    _ = try await nc.lines(2)
    let text = await test.hub.metricsText()
    #expect(text.contains("leasehold_subscriber_lag{subscriber=\"me\"} 2\n"))
    #expect(text.contains("leasehold_subscriber_unacked{subscriber=\"me\"} 1\n"))
    #expect(text.contains("leasehold_subscriber_connected{subscriber=\"me\"} 1\n"))
    await test.stop()
  }
}
