/// The pauses between attempts that keep failing. Each is twice as long as the one before, up to a limit.
package struct Backoff: Hashable, Sendable {
  package let firstMilliseconds: Int64
  package let longestMilliseconds: Int64
  /// The number of pauses since the last `reset`.
  package private(set) var count = 0

  package init(firstMilliseconds: Int64, longestMilliseconds: Int64) {
    self.firstMilliseconds = firstMilliseconds
    self.longestMilliseconds = longestMilliseconds
  }

  /// The pause that follows this many others.
  package func milliseconds(after pauses: Int) -> Int64 {
    Self.doubled(firstMilliseconds, times: pauses, upTo: longestMilliseconds)
  }

  /// The same rule in any unit of time.
  package static func doubled(_ first: Int64, times: Int, upTo longest: Int64) -> Int64 {
    first > longest >> times ? longest : first << times
  }

  package mutating func nextMilliseconds() -> Int64 {
    defer { count += 1 }
    return milliseconds(after: count)
  }

  package mutating func reset() { count = 0 }
}
