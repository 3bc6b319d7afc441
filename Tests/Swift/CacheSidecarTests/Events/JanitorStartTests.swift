import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import Testing

@Suite("Janitors that start together", .timeLimit(.minutes(10))) struct JanitorStartTests {
  @Test("A scan forgets no entry of a janitor that its sidecar has not heard of yet", arguments: [0, 1])
  func firstScans(scanner: Int) async throws {
    let node = VirtualNode()
    var machines: [EntryFixture] = []
    for name in ["a", "b"] {
      let machine = try await EntryFixture("c:ttl=1h,subscribers=janitor-c", node: node)
      let names = JanitorNames(machine.sidecar, JanitorNaming(machine: name), logger: quietLogger)
      try await names.take(for: ["c"], among: ["c"])
      machines.append(machine)
    }
    node.holdNews()
    let hubs = machines.map { machine in Task { await machine.sidecar.hub.run() } }
    defer { for hub in hubs { hub.cancel() } }
    let other = machines[1 - scanner]
    try await JanitorNames.subscribe(for: ["c"], in: machines[scanner].sidecar)
    try await JanitorNames.subscribe(for: ["c"], in: other.sidecar)
    #expect(await other.register("elsewhere") == .registered)

    let own = machines[scanner]
    _ = await own.sidecar.perform([("elsewhere", .evict)], in: own.cache, hook: .comparison)
    #expect(try await own.record("elsewhere")?.state == .live)
  }
}
