import Primitives
import SidecarCore

/// The latest blobs of one cache that janitors have deleted for space by themselves, for `why`.
package struct RecentDeletions: Sendable {
  package struct Deletion: Hashable, Sendable {
    /// See `JanitorCensus.place`.
    package let place: String
    package let cause: EvictionCause?
    package let wallMilliseconds: Int64
  }

  /// Between this many and twice as many are remembered.
  private static let generationCount = 25_000

  /// By the hash of the key.
  private var current: [Int: Deletion] = [:]
  private var previous: [Int: Deletion] = [:]

  package init() {}

  package mutating func note(_ keys: [Bytes], in place: String, for cause: EvictionCause?, at wallMilliseconds: Int64) {
    if current.count >= Self.generationCount { previous = exchange(&current, with: [:]) }
    for key in keys {
      current[key.hashValue] = Deletion(place: place, cause: cause, wallMilliseconds: wallMilliseconds)
    }
  }

  package func last(of key: Bytes) -> Deletion? { current[key.hashValue] ?? previous[key.hashValue] }
}
