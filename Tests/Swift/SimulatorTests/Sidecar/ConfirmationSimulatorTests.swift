import Foundation
import ShortForm
import Testing

/// Confirmations through all faults of the simulator. `SIMULATOR_SEEDS` and `SIMULATOR_SEED` work as in `SimulatorTests`.
@Suite("Simulator: confirmations", .serialized, .long)
struct ConfirmationSimulatorTests {
  private static let defaultSeeds: UInt64 = ShortForm.choose(2, otherwise: 12)
  private static let mostSeedsForAMistake: UInt64 = 40

  /// Half of the worlds have wrong clocks, and a third has only one member.
  private static func run(_ seed: UInt64, mistake: SidecarMistake? = nil) throws -> World {
    let world = World(seed: seed, memberCount: seed.isMultiple(of: 3) ? 1 : 3, mistake: mistake)
    defer { world.end() }
    world.engine = EngineUsers(hasWrongClocks: !seed.isMultiple(of: 2))
    try world.run(faultMilliseconds: 20_000, quietMilliseconds: 12_000)
    return world
  }

  @Test("Each confirmation has one outcome, and none is approved after its deadline or its pipeline's cancel")
  func confirmations() throws {
    let environment = ProcessInfo.processInfo.environment
    let only = environment["SIMULATOR_SEED"].flatMap(UInt64.init)
    let count = environment["SIMULATOR_SEEDS"].flatMap(UInt64.init) ?? Self.defaultSeeds
    var counts: [String: Int] = [:]
    for seed in only.map({ $0...$0 }) ?? 1...count {
      let world = try Self.run(seed)
      #expect(world.oracle.violations == [], "seed \(seed)")
      counts.merge(world.engine?.oracle.counts ?? [:], uniquingKeysWith: +)
    }
    print("simulator: confirmations \(counts.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" })")
    #expect(!counts.isEmpty)
    // A few seeds cannot cover every outcome.
    guard only == nil, !ShortForm.isOn else { return }
    #expect(Set(counts.keys) == ["approved", "rejected", "rejected by a cancel", "timed out", "refused for a clock"])
  }

  @Test("The oracle detects a sidecar whose deadlines pause with the cluster")
  func pausingClock() throws {
    for seed in 1...Self.mostSeedsForAMistake {
      guard let violation = try Self.run(seed, mistake: .pausesWallClock).oracle.violations.first else { continue }
      if violation.contains("after its deadline") { return }
    }
    Issue.record("no late approval is found in \(Self.mostSeedsForAMistake) seeds")
  }
}
