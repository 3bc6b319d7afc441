/// Observations (mostly seconds) counted into buckets.
package struct Histogram: Sendable {
  /// The buckets' upper bounds, ascending.
  package let bounds: [Double]
  /// One count per bound, not cumulative, and one for the values above all bounds.
  package private(set) var counts: [Int]
  package private(set) var sum = 0.0

  package init(bounds: [Double]) {
    self.bounds = bounds
    counts = Array(repeating: 0, count: bounds.count + 1)
  }

  package init(bounds: [Double], counts: [Int], sum: Double) {
    precondition(counts.count == bounds.count + 1, "a histogram of \(bounds.count) bounds got \(counts.count) counts")
    self.bounds = bounds
    self.counts = counts
    self.sum = sum
  }

  package var total: Int { counts.reduce(0, +) }

  package mutating func observe(milliseconds: Int64) {
    let seconds = Double(milliseconds) / 1_000
    add(seconds, to: Self.bucket(of: seconds, among: bounds))
  }

  static func bucket(of value: Double, among bounds: [Double]) -> Int {
    bounds.firstIndex { value <= $0 } ?? bounds.count
  }

  mutating func add(_ value: Double, to bucket: Int) {
    counts[bucket] += 1
    sum += value
  }
}
