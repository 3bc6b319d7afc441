import Foundation
import ShortForm
import SidecarCore
import Testing

/// `SIMULATOR_SEEDS=2000` runs that many seeds, and `SIMULATOR_SEED=…` repeats one.
@Suite(.long) struct DiskSimulatorTests {
  private static let defaultSeeds: UInt64 = 60
  /// In these, the entries of a locked folder must not use up the `emit-rate` while its neighbour could make room.
  private static let seedsWithLockAndRate: [UInt64] = [115, 162]
  /// In this one, the note about one limit ends in the moment in which that about another begins.
  private static let seedWithChangeOfNotes: UInt64 = 1_190
  private static let stepsPerSeed = 400

  @Test(
    "The oracle finds a planted mistake against each promise",
    arguments: ShortForm.choose([.reversesOrder], otherwise: DiskWorld.Mistake.allCases))
  func planted(mistake: DiskWorld.Mistake) throws {
    let promise: DiskOracle.Promise =
      switch mistake {
      case .forgetsTrash: .onlyWhenShort
      case .reversesOrder, .skipsOldestOfLongPlan: .oldestFirst
      case .hidesFaults, .countsNoNewLinks, .obeysLockForEver, .waitsForStore, .overlooksSlowScan: .limitOrFault
      case .takesRecentEntries: .hardMark
      case .countsHalf: .truePreview
      case .forgetsReferrers: .pinsAndReferences
      }
    let isFound = try (1...Self.defaultSeeds).contains { seed in
      let world = try DiskWorld(seed: seed, mistake: mistake)
      guard Self.isLikelyToShow(mistake, in: world) else { return false }
      return (0..<Self.stepsPerSeed).contains { _ in
        world.step()
        return world.oracle.violations.contains { $0.promise == promise }
      }
    }
    #expect(isFound)
  }

  /// The other worlds would only take time.
  private static func isLikelyToShow(_ mistake: DiskWorld.Mistake, in world: DiskWorld) -> Bool {
    let policy = world.janitors[0].rules.policy
    switch mistake {
    case .skipsOldestOfLongPlan: return policy.emitRate != nil
    case .overlooksSlowScan: return world.machines.count > 1 && !world.hasReferences && policy.freeSpace == nil
    default: return true
    }
  }

  @Test("Only a disk that is short loses entries, the oldest first; limits hold or are faults; previews are true")
  func machinesAndDisks() throws {
    let environment = ProcessInfo.processInfo.environment
    let only = environment["SIMULATOR_SEED"].flatMap(UInt64.init)
    let count = environment["SIMULATOR_SEEDS"].flatMap(UInt64.init) ?? ShortForm.choose(2, otherwise: Self.defaultSeeds)
    var all: [DiskOracle.Counts] = []
    let seeds: [UInt64] = Array(1...count) + Self.seedsWithLockAndRate + [Self.seedWithChangeOfNotes]
    for seed in only.map({ [$0] }) ?? seeds {
      let world = try DiskWorld(seed: seed)
      for step in 0..<Self.stepsPerSeed {
        world.step()
        guard let violation = world.oracle.violations.first else { continue }
        Issue.record("seed \(seed), step \(step): \(violation.promise.rawValue): \(violation.text); \(world.summary)")
        break
      }
      all.append(world.oracle.counts)
    }
    // A few seeds cannot cover every kind of event.
    guard only == nil, !ShortForm.isOn else { return }
    for (what, path) in [
      ("deletions", \DiskOracle.Counts.deletions), ("of them while cut off", \.deletionsWhileCutOff),
      ("prunes", \.prunes), ("faults", \.faults), ("previews", \.previews),
      ("deletions of recent entries", \.recentDeletions), ("deletions past a lock", \.deletionsPastLock),
      ("deletions before the first scan", \.deletionsBeforeScan),
    ] {
      let total = all.reduce(0) { $0 + $1[keyPath: path] }
      print("disk simulator: \(total) \(what)")
      #expect(total >= count, "the runs must have \(what)")
    }
  }
}
