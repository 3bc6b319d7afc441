import CacheSidecar
import Keyspace
import NodeCore
import Primitives
import ShortForm
import SidecarCore
import StateMachine
import Testing

@Suite("Simulator: a member that is alone", .serialized, .long)
struct LoneMemberTests {
  private static let hour: Int64 = 3_600_000

  @Test(
    "It keeps every guarantee through crashes, pauses and a slow disk",
    arguments: 1...ShortForm.choose(2, otherwise: 24) as ClosedRange<UInt64>)
  func faults(seed: UInt64) throws {
    let world = World(seed: seed, memberCount: 1, hasSidecars: seed % 2 == 0)
    defer { world.end() }
    try world.run(faultMilliseconds: 20_000, quietMilliseconds: 12_000)
    #expect(world.oracle.violations == [])
  }

  private func idleWorld() throws -> World {
    let world = World(seed: 3, memberCount: 1, hasSidecars: false)
    try world.start(1, genesis: world.genesis)
    try world.run(forMilliseconds: 1_000)
    return world
  }

  private func machine(_ world: World) -> StateMachine { world.members[1]!.life!.machine }

  @Test("It sleeps until a deadline, and a crash adds at most a 32nd of the time", arguments: [false, true])
  func deadline(crashes: Bool) throws {
    let world = try idleWorld()
    try world.handle(world.clients.ask(.leaseGrant(id: 7, ttlMilliseconds: Self.hour), at: 1, now: world.now), at: 1)
    try world.run(forMilliseconds: Self.hour / 2)
    #expect(machine(world).appliedIndex < 40)
    if crashes {
      world.crash(1, losingPower: true)
      try world.start(1, genesis: nil)
    }
    try world.run(forMilliseconds: Self.hour / 2 - 10)
    #expect(machine(world).leases.contains(7))
    try world.run(forMilliseconds: 200 + (crashes ? Self.hour / 32 : 0))
    #expect(!machine(world).leases.contains(7))
    #expect(world.oracle.violations == [])
  }

  @Test("A sleeping sidecar evicts on time, and counts a suspend if it is told to", arguments: [0, 4] as [Int64])
  func eviction(suspendedHours: Int64) throws {
    let world = try idleWorld()
    defer { world.end() }
    (world.policies, world.countsDowntime) = (
      [try CachePolicy(flag: "c:ttl=6h,window=1s,jitter=0,subscribers=janitor")], true
    )
    let sidecar = SimulatedSidecar(in: world.members[1]!, of: world)
    world.sidecars[1] = sidecar
    try world.run(forMilliseconds: 10_000)
    let product = try #require(sidecar.product)
    sidecar.start { _ = await product.perform([("k", .hit)], in: product.caches["c"]!, hook: .http) }
    try world.run(forMilliseconds: Self.hour)
    sidecar.suspendedMilliseconds = suspendedHours * Self.hour
    let index = machine(world).appliedIndex
    try world.run(forMilliseconds: (5 - suspendedHours) * Self.hour)
    #expect(product.journal.head == 0)
    #expect(machine(world).appliedIndex - index < 80)
    try world.run(forMilliseconds: 1_500)
    #expect(product.journal.head == 1)
    #expect(world.oracle.violations == [])
  }
}
