import CacheSidecar
import Primitives
import ShortForm
import SidecarCore
import Testing

@Suite struct TTLChangeTests {
  @Test("A shorter TTL reaches all entries although the store fails on the way", .long, arguments: [12, 14, 17])
  func failingStore(afterSteps steps: Int) async throws {
    let fixture = try await EntryFixture("c:ttl=1h,window=1s,jitter=0")
    _ = await fixture.perform((0..<6_000).map { (Bytes("k\($0)"), .hit) })
    fixture.node.interrupt(afterSteps: steps) { fixture.node.state.withLock { $0.failures = 2 } }
    let effect = try await fixture.sidecar.set(["ttl": "10s"], of: fixture.cache, appliesNow: true)
    #expect(effect?.shortened.entries == 6_000)
    #expect(fixture.node.state.withLock { $0.failures == 0 && $0.interruption == nil }, "the store has failed")
  }
}
