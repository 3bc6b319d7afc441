import CoordinationCore
import Primitives
import TestSupport
import Testing

private func at(_ milliseconds: Int64) -> MonotonicTime { MonotonicTime(nanoseconds: milliseconds * 1_000_000) }
private let three = [
  BalancedMember(id: "a"), BalancedMember(id: "b", weight: 3), BalancedMember(id: "c"),
]

private struct Desk {
  var core: BalancerCore
  var random = SeededGenerator(seed: 1)

  init(_ strategy: BalancingStrategy, _ members: [BalancedMember] = three, ejection: EjectionPolicy = .init()) {
    core = BalancerCore(strategy, ejection: ejection)
    core.update(members)
  }

  mutating func pick(_ key: String? = nil, at now: Int64 = 0, not excluded: String? = nil) -> String? {
    core.pick(key: key.map { HashRing.hash($0) }, at: at(now), using: &random) { $0 != excluded }
  }
  /// Picks an instance for each call and finishes the call at once.
  mutating func serve(_ count: Int, at now: Int64 = 0, key: (Int) -> String? = { _ in nil }) -> [String: Int] {
    var served: [String: Int] = [:]
    for number in 0..<count {
      let id = pick(key(number), at: now)!
      served[id, default: 0] += 1
      core.finish(id, success: true, at: at(now))
    }
    return served
  }
}

@Suite("Coordination: balancing") struct BalancerTests {
  @Test("Round robin chooses instances in turn while others join or leave")
  func roundRobin() {
    var desk = Desk(.roundRobin)
    #expect((0..<4).map { _ in desk.pick()! } == ["a", "b", "c", "a"])
    desk.core.update([BalancedMember(id: "c"), BalancedMember(id: "d")])
    #expect(Set((0..<2).map { _ in desk.pick()! }) == ["c", "d"])
    desk.core.update([])
    #expect(desk.pick() == nil)
  }

  @Test("Weighted random chooses in proportion to the weights")
  func weightedRandom() {
    var desk = Desk(.weightedRandom)
    let served = desk.serve(10_000)
    #expect((5_700...6_300).contains(served["b"]!) && (1_800...2_200).contains(served["a"]!))
  }

  @Test("Least outstanding chooses the idle instance; two choices avoid the busier of two")
  func outstanding() {
    var desk = Desk(.leastOutstanding)
    #expect((0..<5).map { _ in desk.pick()! }.sorted() == ["a", "b", "b", "b", "c"])
    desk.core.finish("c", success: true, at: at(0))
    #expect(desk.pick() == "c")
    var two = Desk(.powerOfTwoChoices, [BalancedMember(id: "a"), BalancedMember(id: "b")])
    #expect(Set((0..<2).map { _ in two.pick()! }) == ["a", "b"])
    var many = Desk(.powerOfTwoChoices, (0..<10).map { BalancedMember(id: "\($0)") })
    for _ in 0..<1_000 { _ = many.pick() }
    let loads = (0..<10).map { many.core.outstanding("\($0)") }
    #expect(loads.max()! - loads.min()! <= 10, "\(loads)")
  }

  @Test("With consistent hashing, only the keys of a lost instance move")
  func consistentHash() {
    let ten = (0..<10).map { BalancedMember(id: "10.0.0.\($0):80") }
    let keys = (0..<2_000).map { "job-\($0)" }
    var desk = Desk(.consistentHash, ten)
    let before = keys.map { desk.pick($0)! }
    let shares = Dictionary(grouping: before) { $0 }.mapValues(\.count)
    #expect(shares.count == 10 && shares.values.allSatisfy { (100...320).contains($0) }, "\(shares)")
    desk.core.update(ten.filter { $0.id != "10.0.0.3:80" })
    let without = keys.map { desk.pick($0)! }
    for (old, new) in zip(before, without) where old != "10.0.0.3:80" { #expect(old == new) }
    desk.core.update(ten.reversed())
    #expect(firstDifference(keys.map { desk.pick($0)! }, before) == nil)
    var weighted = Desk(.consistentHash, [BalancedMember(id: "a"), BalancedMember(id: "b", weight: 3)])
    let served = weighted.serve(2_000) { "k\($0)" }
    #expect((1_200...1_800).contains(served["b"]!), "\(served)")
  }

  @Test(
    "Three failures in a row exclude an instance, each time for twice as long",
    arguments: BalancingStrategy.allCases)
  func ejection(_ strategy: BalancingStrategy) {
    var desk = Desk(
      strategy, [BalancedMember(id: "a"), BalancedMember(id: "b")],
      ejection: .init(failures: 3, duration: .seconds(1), maxDuration: .seconds(3)))
    func fail(_ now: Int64) {
      while desk.pick(at: now, not: "b") != "a" {}
      desk.core.finish("a", success: false, at: at(now))
    }
    fail(0)
    fail(0)
    #expect(!desk.core.isEjected("a", at: at(0)))
    fail(0)
    #expect(desk.core.isEjected("a", at: at(999)) && !desk.core.isEjected("a", at: at(1_000)))
    #expect(desk.serve(50, at: 500) == ["b": 50])
    fail(1_000)
    #expect(desk.core.isEjected("a", at: at(2_999)) && !desk.core.isEjected("a", at: at(3_000)))
    fail(3_000)
    #expect(!desk.core.isEjected("a", at: at(6_000)), "at most three seconds")
    _ = desk.pick(at: 6_000, not: "b")
    desk.core.finish("a", success: true, at: at(6_000))
    fail(6_000)
    #expect(!desk.core.isEjected("a", at: at(6_000)))
  }

  @Test("If all instances have failed, all are tried except excluded ones")
  func nobodyLeft() {
    var desk = Desk(.roundRobin, [BalancedMember(id: "a"), BalancedMember(id: "b")], ejection: .init(failures: 1))
    for _ in 0..<2 { desk.core.finish(desk.pick()!, success: false, at: at(0)) }
    #expect(desk.core.isEjected("a", at: at(1)) && desk.core.isEjected("b", at: at(1)))
    #expect(desk.pick(at: 1, not: "a") == "b")
    desk.core.finish("b", success: nil, at: at(1))
    #expect(desk.core.outstanding("b") == 0)
  }
}
