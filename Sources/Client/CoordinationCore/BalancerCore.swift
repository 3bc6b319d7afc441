import Primitives

/// Chooses among instances, counts the requests in progress, and ejects instances that fail. The caller supplies the
/// random numbers.
package struct BalancerCore: Sendable {
  private struct Standing {
    var outstanding = 0
    /// Consecutive failures since the last success.
    var failures = 0
    var ejections = 0
    var ejectedUntil: MonotonicTime?
  }

  package let strategy: BalancingStrategy
  private let ejection: EjectionPolicy
  package private(set) var members: [BalancedMember] = []
  private var standings: [String: Standing] = [:]
  private var ring: HashRing?
  /// The index at which the next round begins.
  private var cursor = 0

  package init(_ strategy: BalancingStrategy, ejection: EjectionPolicy) {
    self.strategy = strategy
    self.ejection = ejection
  }

  /// Replaces the list of instances. Instances that remain keep their state. For instances that are removed, requests
  /// in progress are still counted, in case the instances return.
  package mutating func update(_ list: [BalancedMember]) {
    let sorted = list.sorted { $0.id < $1.id }
    guard sorted != members else { return }
    members = sorted
    let present = Set(sorted.map(\.id))
    standings = standings.filter { present.contains($0.key) || $0.value.outstanding > 0 }
    ring = strategy == .consistentHash ? HashRing(sorted) : nil
    cursor = sorted.isEmpty ? 0 : cursor % sorted.count
  }

  /// Chooses an instance and counts a request to it as in progress. Nil if none is eligible.
  ///
  /// Ejected instances are skipped, unless all eligible instances are ejected. Then any of them may be chosen.
  /// - Parameter key: a hash, for `consistentHash`. Without one, a random key is used.
  package mutating func pick(
    key: UInt64?, at now: MonotonicTime, using random: inout some RandomNumberGenerator,
    where isEligible: (String) -> Bool = { _ in true }
  ) -> String? {
    let eligible = members.map { isEligible($0.id) }
    let healthy = members.indices.map { eligible[$0] && !isEjected(members[$0].id, at: now) }
    guard let index = choose(healthy, key, &random) ?? choose(eligible, key, &random) else { return nil }
    let id = members[index].id
    standings[id, default: Standing()].outstanding += 1
    return id
  }

  /// Records the end of a request.
  /// - Parameter success: nil if the result says nothing about the instance, because the caller gave up.
  package mutating func finish(_ id: String, success: Bool?, at now: MonotonicTime) {
    guard var standing = standings[id] else { return }
    standing.outstanding -= 1
    switch success {
    case true?:
      standing.failures = 0
      standing.ejections = 0
      standing.ejectedUntil = nil
    case false?:
      standing.failures += 1
      // After an ejection, a single failure is enough for the next one.
      if ejection.failures > 0, standing.ejections > 0 || standing.failures >= ejection.failures,
        !isEjected(id, at: now)
      {
        standing.ejectedUntil = now.advanced(byMilliseconds: ejectionMilliseconds(standing.ejections))
        standing.ejections += 1
      }
    case nil: break
    }
    let isThere = members.contains { $0.id == id }
    standings[id] = isThere || standing.outstanding > 0 ? standing : nil
  }

  package func isEjected(_ id: String, at now: MonotonicTime) -> Bool {
    standings[id]?.ejectedUntil.map { now < $0 } ?? false
  }

  package func outstanding(_ id: String) -> Int { standings[id]?.outstanding ?? 0 }

  private func ejectionMilliseconds(_ before: Int) -> Int64 {
    Backoff.doubled(ejection.duration.wholeMilliseconds, times: before, upTo: ejection.maxDuration.wholeMilliseconds)
  }

  // MARK: Strategies

  private mutating func choose(
    _ eligible: [Bool], _ key: UInt64?, _ random: inout some RandomNumberGenerator
  ) -> Int? {
    switch strategy {
    case .roundRobin: return nextInTurn(eligible)
    case .weightedRandom: return weighted(eligible, &random)
    case .leastOutstanding: return least(eligible)
    case .powerOfTwoChoices:
      let indices = eligible.indices.filter { eligible[$0] }
      guard indices.count > 1 else { return indices.first }
      let first = Int.random(in: indices.indices, using: &random)
      let other = (first + Int.random(in: 1..<indices.count, using: &random)) % indices.count
      return isLighter(indices[other], than: indices[first]) ? indices[other] : indices[first]
    case .consistentHash:
      return ring?.member(for: key ?? UInt64.random(in: 0...UInt64.max, using: &random)) { eligible[$0] }
    }
  }

  private mutating func nextInTurn(_ eligible: [Bool]) -> Int? {
    for step in eligible.indices {
      let index = (cursor + step) % eligible.count
      if eligible[index] {
        cursor = (index + 1) % eligible.count
        return index
      }
    }
    return nil
  }

  private func weighted(_ eligible: [Bool], _ random: inout some RandomNumberGenerator) -> Int? {
    let total = eligible.indices.reduce(0) { $0 + (eligible[$1] ? members[$1].weight : 0) }
    guard total > 0 else { return nil }
    var drawn = Int.random(in: 0..<total, using: &random)
    for index in eligible.indices where eligible[index] {
      if drawn < members[index].weight { return index }
      drawn -= members[index].weight
    }
    return nil
  }

  /// Equally loaded instances take turns.
  private mutating func least(_ eligible: [Bool]) -> Int? {
    var best: Int?
    for step in eligible.indices {
      let index = (cursor + step) % eligible.count
      guard eligible[index] else { continue }
      if let known = best, !isLighter(index, than: known) { continue }
      best = index
    }
    if let best { cursor = (best + 1) % eligible.count }
    return best
  }

  private func isLighter(_ left: Int, than right: Int) -> Bool {
    let (a, b) = (members[left], members[right])
    return (outstanding(a.id) + 1) * b.weight < (outstanding(b.id) + 1) * a.weight
  }
}

extension Duration {
  /// Rounded down; at least 0.
  package var wholeMilliseconds: Int64 {
    let (seconds, attoseconds) = components
    let (product, overflow) = seconds.multipliedReportingOverflow(by: 1_000)
    return overflow ? .max : max(0, product + attoseconds / 1_000_000_000_000_000)
  }
}
