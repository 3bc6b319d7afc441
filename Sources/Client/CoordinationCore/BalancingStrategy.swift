/// The method of choosing the next of several instances.
public enum BalancingStrategy: String, Hashable, Sendable, CaseIterable {
  /// Each instance in turn.
  case roundRobin
  /// At random, in proportion to the weights.
  case weightedRandom
  /// The instance with the fewest requests in progress relative to its weight. Suited to requests of very different
  /// length.
  case leastOutstanding
  /// The less loaded (see `leastOutstanding`) of two instances drawn at random. This is nearly as even, and prevents
  /// many independent clients from all choosing the same instance.
  case powerOfTwoChoices
  /// The same key goes to the same instance as long as that exists. When an instance is added or removed, only its
  /// share of the keys moves. Shares are proportional to the weights.
  case consistentHash
}

/// When a failing instance is ejected, and for how long.
public struct EjectionPolicy: Hashable, Sendable {
  /// Consecutive failures after which an instance is ejected; 0: never.
  public var failures: Int
  /// Duration of the first ejection. Each further one without a success in between takes twice as long.
  public var duration: Duration
  public var maxDuration: Duration

  public init(failures: Int = 3, duration: Duration = .seconds(5), maxDuration: Duration = .seconds(60)) {
    self.failures = failures
    self.duration = duration
    self.maxDuration = maxDuration
  }
}

/// An instance as seen by the balancer.
package struct BalancedMember: Hashable, Sendable {
  package var id: String
  /// At least 1.
  package var weight: Int

  package init(id: String, weight: Int = 1) {
    self.id = id
    self.weight = max(1, weight)
  }
}
