import HostSupport
import Primitives

/// What a `SpaceKeeper` needs of the sidecar in the same process. No call may wait.
package protocol SpaceHost {
  var link: JanitorLink { get }
  var localDisks: LocalDisks { get }
  /// Whether other machines may have blobs of the cache.
  var mayHaveOtherRoots: Bool { get }
  /// Whether the sidecar has given up on the cluster for now.
  var isCutOff: Bool { get }
  /// Announces the next question, so that the store can read while the janitor deletes.
  func prepareStandings(of keys: [Bytes])
}

/// The times that the loop for space goes by, in milliseconds.
package struct SpaceClock: Sendable {
  package static let system = SpaceClock(monotonic: { monotonicMilliseconds() }, wall: { wallMilliseconds() })

  let monotonic: @Sendable () -> Int64
  let wall: @Sendable () -> Int64

  package init(monotonic: @escaping @Sendable () -> Int64, wall: @escaping @Sendable () -> Int64) {
    self.monotonic = monotonic
    self.wall = wall
  }
}
