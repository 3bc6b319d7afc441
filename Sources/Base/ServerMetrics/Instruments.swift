import Synchronization

// Instruments that the code updates: counting is one relaxed atomic operation, observing takes a short lock. They are
// usable from any thread.

/// A value that only rises.
package final class MetricCounter: Sendable {
  @usableFromInline let count = Atomic<Int>(0)

  package init() {}

  @inlinable
  package func add(_ amount: Int = 1) { count.wrappingAdd(amount, ordering: .relaxed) }

  package var value: Int { count.load(ordering: .relaxed) }
}

/// A value that rises and falls.
package final class MetricGauge: Sendable {
  private let bits = Atomic<UInt64>(0)

  init() {}

  package func set(_ value: Double) { bits.store(value.bitPattern, ordering: .relaxed) }

  package func add(_ amount: Double) {
    var old = bits.load(ordering: .relaxed)
    while true {
      let new = (Double(bitPattern: old) + amount).bitPattern
      let (exchanged, current) = bits.weakCompareExchange(expected: old, desired: new, ordering: .relaxed)
      if exchanged { return }
      old = current
    }
  }

  package var value: Double { Double(bitPattern: bits.load(ordering: .relaxed)) }
}

/// A histogram that threads share.
package final class MetricHistogram: Sendable {
  private let bounds: [Double]
  private let contents: Mutex<Histogram>

  package init(upperBounds: [Double]) {
    bounds = upperBounds
    contents = Mutex(Histogram(bounds: upperBounds))
  }

  package func observe(_ value: Double) {
    let bucket = Histogram.bucket(of: value, among: bounds)
    contents.withLock { $0.add(value, to: bucket) }
  }

  package func observe(nanoseconds: Int64) { observe(Double(nanoseconds) / 1e9) }

  /// Replaces the contents by counts made elsewhere with the same bounds: one per bound, not cumulative, and one for
  /// larger values.
  package func replace(counts: [Int], sum: Double) {
    let new = Histogram(bounds: bounds, counts: counts, sum: sum)
    contents.withLock { $0 = new }
  }

  package func copy(_ other: MetricHistogram) {
    let now = other.snapshot
    replace(counts: now.counts, sum: now.sum)
  }

  package var snapshot: Histogram { contents.withLock { $0 } }

  /// `count` bounds that begin with `start`; each is `factor` times the one before.
  package static func exponentialBounds(from start: Double, factor: Double, count: Int) -> [Double] {
    var bounds = [start]
    while bounds.count < count { bounds.append(bounds[bounds.count - 1] * factor) }
    return bounds
  }

  /// The default buckets of Prometheus clients, for latencies in seconds.
  package static let customaryBounds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
}
