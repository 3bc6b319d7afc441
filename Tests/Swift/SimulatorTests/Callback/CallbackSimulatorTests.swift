import Foundation
import ShortForm
import Testing

/// A callback through all faults of the simulator, with a server that is slow, fails, refuses, hangs and restarts.
/// `SIMULATOR_SEEDS` and `SIMULATOR_SEED` work as in `SimulatorTests`.
@Suite("Simulator: callbacks", .serialized, .long)
struct CallbackSimulatorTests {
  private static let defaultSeeds: UInt64 = ShortForm.choose(4, otherwise: 16)
  private static let mostSeedsForAMistake: UInt64 = 100

  /// A quarter of the worlds has a CI engine instead of caches, and a fifth has only one member.
  private static func run(_ seed: UInt64, mistake: SidecarMistake? = nil, tracing: Bool = false) throws -> World {
    let world = World(seed: seed, memberCount: seed.isMultiple(of: 5) ? 1 : 3, mistake: mistake)
    defer { world.end() }
    world.trace.isOn = tracing
    if seed.isMultiple(of: 4) { world.engine = EngineUsers(hasWrongClocks: false) }
    let callback = try SimulatedCallback(in: world)
    world.callback = callback
    try world.run(faultMilliseconds: 20_000, quietMilliseconds: 12_000)
    if world.engine != nil, world.oracle.violations.isEmpty {
      callback.oracle.checkEvents(through: world.anySidecar()?.product?.journal.head ?? 0)
    }
    if tracing, !world.oracle.violations.isEmpty { print(world.trace.text) }
    return world
  }

  @Test("Each event gets its call, each deletion is confirmed just before it, and referrers go first")
  func callbacks() throws {
    let environment = ProcessInfo.processInfo.environment
    let only = environment["SIMULATOR_SEED"].flatMap(UInt64.init)
    let count = environment["SIMULATOR_SEEDS"].flatMap(UInt64.init) ?? Self.defaultSeeds
    let first = environment["SIMULATOR_FIRST"].flatMap(UInt64.init) ?? 1
    var outcomes: [String: Int] = [:]
    for seed in only.map({ $0..<$0 + 1 }) ?? first..<first + count {
      let world = try Self.run(seed, tracing: only != nil)
      #expect(world.oracle.violations == [], "seed \(seed)")
      outcomes.merge(world.callback?.server.outcomes ?? [:], uniquingKeysWith: +)
    }
    print("simulator: calls \(outcomes.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" })")
    #expect(outcomes["the status 204", default: 0] > 0)
    // A few seeds cannot cover every outcome.
    guard only == nil, !ShortForm.isOn else { return }
    #expect(outcomes.count == 6)
  }

  @Test("The oracle detects a callback without the check before a call")
  func withoutCheck() throws {
    for seed in 1...Self.mostSeedsForAMistake where !seed.isMultiple(of: 4) {
      guard let violation = try Self.run(seed, mistake: .callsUnchecked).oracle.violations.first else { continue }
      print("callsUnchecked: seed \(seed): \(violation)")
      #expect(violation.contains("rescued before its confirmation"))
      return
    }
    Issue.record("no rescued blob is deleted in \(Self.mostSeedsForAMistake) seeds")
  }
}
