/// Round-trip times of pings to one peer, in the buckets of etcd's histogram.
package struct RoundTrips: Hashable, Sendable {
  /// The first bound is 0.1 ms, and each is twice the one before.
  package static let upperBoundsSeconds = (0..<16).map { 0.0001 * Double(1 << $0) }

  /// One count per bound, not cumulative, and one for longer times.
  package private(set) var counts = Array(repeating: 0, count: upperBoundsSeconds.count + 1)
  package private(set) var sumSeconds = 0.0
  /// nil before the first ping.
  package private(set) var lastNanoseconds: UInt64?

  package init() {}

  package mutating func note(nanoseconds: UInt64) {
    let seconds = Double(nanoseconds) / 1e9
    counts[Self.upperBoundsSeconds.firstIndex { seconds <= $0 } ?? Self.upperBoundsSeconds.count] += 1
    sumSeconds += seconds
    lastNanoseconds = nanoseconds
  }
}
