import ShortForm
import Testing

/// In seeded simulations (`ElectionModel`) there are never two leaders, and always one again.
@Suite("Coordination: elections under faults") struct ElectionModelTests {
  @Test("Under message loss, pauses and skewed clocks there is one leader at a time, and tokens grow", .long)
  func neverTwo() {
    let seedCount: UInt64 = ShortForm.choose(4, otherwise: 40)
    var tenures = 0
    for seed in 1...seedCount {
      var model = ElectionModel(.init(), seed: seed)
      model.run()
      #expect(model.violations == [], "seed \(seed)")
      #expect(model.longestGap == 0, "seed \(seed): without faults somebody leads all the time")
      tenures += model.tokens.count
    }
    #expect(tenures > 10 * Int(seedCount), "leaders do change: \(tenures) times")
  }

  @Test("The model detects two leaders when the safety margin is missing")
  func marginMatters() {
    var plan = ElectionModel.Plan()
    plan.margin = 0
    plan.clockSkew = 0.1
    let found = (UInt64(1)...40).contains { seed in
      var model = ElectionModel(plan, seed: seed)
      model.run()
      return model.violations.contains { if case .twoLeaders = $0 { true } else { false } }
    }
    #expect(found)
  }

  @Test("Equal seeds give equal simulations")
  func repeatable() {
    var (first, second) = (ElectionModel(.init(), seed: 7), ElectionModel(.init(), seed: 7))
    first.run()
    second.run()
    #expect(first.tokens == second.tokens && !first.tokens.isEmpty)
  }
}
