import Foundation
import Keyspace
import NodeCore
import ShortForm
import StateMachine
import Testing

/// Whole clusters with all faults at once. `SIMULATOR_SEEDS=10000` runs that many seeds; `SIMULATOR_SEED=…` repeats
/// one, with the trace of its last events. With `SWIFT_DETERMINISTIC_HASHING=1` a seed gives the same run each time;
/// without it the order of a dictionary's keys may differ.
@Suite("Simulator", .serialized, .long)
struct SimulatorTests {
  private static let defaultSeeds = ShortForm.choose(3, otherwise: 60)
  private static let firstSeed: UInt64 = 1

  @Test("Nothing acknowledged is lost, nothing happens twice, no lease expires early, and the cluster recovers")
  func wholeClusters() throws {
    let environment = ProcessInfo.processInfo.environment
    if let text = environment["SIMULATOR_SEED"], let seed = UInt64(text) {
      try Self.run(seed, tracing: true)
      return
    }
    let count = environment["SIMULATOR_SEEDS"].flatMap(UInt64.init) ?? UInt64(Self.defaultSeeds)
    let first = environment["SIMULATOR_FIRST"].flatMap(UInt64.init) ?? Self.firstSeed
    var totals = Totals()
    for seed in first..<first + count {
      totals.add(try Self.run(seed, tracing: false))
      // Show the progress of a long run; flush, because the output may be a file.
      if (seed - first + 1).isMultiple(of: 1_000) {
        print("simulator: seeds \(first) to \(seed) are done")
        fflush(nil)
      }
    }
    print(totals.text)
  }

  @Test(
    "Only a member with corrupt state reports it", arguments: [true, false])
  func damage(ofLeader: Bool) throws {
    let world = World(seed: 7, memberCount: 3, hasSidecars: false)
    world.faults.isOver = true
    try world.begin()
    try world.run(forMilliseconds: 5_000)
    let leader = try #require(world.members.values.first { $0.life?.core.isLeader == true }?.id)
    let victim = try #require(world.members.keys.first { ($0 == leader) == ofLeader })
    world.oracle.damaged = [victim]
    world.members[victim]!.life!.machine.applyMembership([1])
    try world.run(forMilliseconds: 10_000)
    #expect(world.oracle.violations == [])
    #expect(world.oracle.found == [victim])
    if ofLeader { #expect(world.members[victim]!.life!.core.isLeader == false) }
  }

  @Test(
    "A member with a lost disk elects no member that lacks a write, and the oracle sees it if it does",
    arguments: [(true, true), (false, true), (false, false)])
  func lostDisk(isWiped: Bool, isChecked: Bool) throws {
    let world = World(seed: 7, memberCount: 3, hasSidecars: false)
    world.faults.isOver = true
    try world.begin()
    try world.run(forMilliseconds: 5_000)
    let leader = try #require(world.members.values.first { $0.life?.core.isLeader == true }?.id)
    let followers = world.members.keys.sorted().filter { $0 != leader }
    let (lagging, victim) = (followers[0], followers[1])
    try world.backUp(victim)
    try world.run(forMilliseconds: 1_000)
    world.crash(lagging, losingPower: false)
    try world.run(forMilliseconds: 3_000)
    world.crash(leader, losingPower: false)
    try world.loseDisk(of: victim, restoring: isWiped ? nil : world.faults.disks.backups[victim])
    if !isChecked {
      world.crash(victim, losingPower: false)
      world.members[victim]!.origin = .own
    }
    for id in followers { try world.start(id, genesis: nil) }
    try world.run(forMilliseconds: 10_000)
    try world.start(leader, genesis: nil)
    let before = world.oracle.appliedIndex
    try world.run(forMilliseconds: 15_000)
    #expect(world.oracle.violations.isEmpty == isChecked, "\(world.oracle.violations)")
    #expect(world.faults.disks.ended == (isWiped ? [victim] : []))
    if isChecked { #expect(world.oracle.appliedIndex > before) }
  }

  @Test("Auto compaction works under any leader")
  func autoCompaction() throws {
    let world = World(seed: 8, memberCount: 3)
    world.faults.isOver = true
    try world.begin()
    try world.run(forMilliseconds: 8_000)
    let first = world.members.values.map { $0.life!.machine.keyspace.compactRevision }
    #expect(first.allSatisfy { $0 > 1 })
    let leader = try #require(world.members.values.first { $0.life?.core.isLeader == true }?.id)
    world.crash(leader, losingPower: false)
    try world.run(forMilliseconds: 10_000)
    let alive = world.members.values.compactMap { $0.life?.machine.keyspace }
    let highest = first.max() ?? 0
    #expect(alive.count == 2)
    #expect(alive.allSatisfy { $0.compactRevision > highest && $0.compactRevision < $0.revision })
    #expect(world.oracle.violations == [])
  }

  @Test("Auto compaction works with authentication")
  func autoCompactionWhileUsersCount() throws {
    let world = World(seed: 8, memberCount: 3, hasSidecars: false)
    world.faults.isOver = true
    world.clients.isStopped = true
    try world.begin()
    try world.run(forMilliseconds: 3_000)
    let leader = try #require(world.members.values.first { $0.life?.core.isLeader == true }?.id)
    func commit(_ command: Command) throws {
      try world.handle(world.clients.ask(command, at: leader, now: world.now), at: leader)
      try world.run(forMilliseconds: 500)
    }
    let root = AuthUser(name: "root", password: StoredPassword())
    for command in [AuthCommand.addUser(root), .grantRole(user: "root", role: "root"), .enable] {
      try commit(.auth(command))
    }
    #expect(world.members[leader]!.life!.machine.auth.isEnabled)
    for _ in 0..<20 { try commit(.authored(.member, .put(PutRequest("k", "")))) }
    #expect(world.members.values.allSatisfy { $0.life!.machine.keyspace.compactRevision > 2 })
    #expect(world.oracle.violations == [])
  }

  @discardableResult
  private static func run(_ seed: UInt64, tracing: Bool) throws -> World {
    let world = World(seed: seed, memberCount: seed % 3 == 0 ? 5 : 3, hasSidecars: seed % 2 == 0)
    defer { world.end() }
    world.trace.isOn = tracing
    try world.run(faultMilliseconds: 20_000, quietMilliseconds: 12_000)
    if !world.oracle.violations.isEmpty {
      Issue.record("seed \(seed): \(world.oracle.violations.prefix(5).joined(separator: "; "))")
      if tracing { print(world.trace.text) }
    }
    return world
  }

  struct Totals {
    var steps = 0
    var succeeded = 0
    var unknown = 0
    var refused = 0
    var expiries = 0
    var hits = 0
    var evictions = 0
    var revivals = 0
    var faults: [String: Int] = [:]

    mutating func add(_ world: World) {
      steps += world.steps
      succeeded += world.clients.succeeded
      unknown += world.clients.unknown
      refused += world.clients.failed
      expiries += world.oracle.expiryCount
      hits += world.cacheUsers.accepted
      evictions += world.cacheOracle.evictions.count
      revivals += world.cacheOracle.cancelledCount
      faults.merge(world.faults.counts) { $0 + $1 }
    }

    var text: String {
      let names = faults.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }.joined(separator: ", ")
      return "simulator: \(steps) steps, \(succeeded) requests answered, \(refused) refused, \(unknown) unknown, "
        + "\(expiries) leases expired, \(hits) hits accepted, \(evictions) evictions of which \(revivals) were called off; "
        + names
    }
  }
}
