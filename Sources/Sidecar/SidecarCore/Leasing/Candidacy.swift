import Keyspace
import Primitives

/// The election of the evictor. There is one for all caches under a prefix, because they share a journal, which works
/// best with a single writer. Each candidate puts a key under its session's lease, and the oldest key wins.
///
/// Correctness does not depend on there being only one evictor. A sidecar that wrongly believes that it is elected (it
/// was suspended or cut off) only does useless work: every eviction is guarded by the entry's record and marker and by
/// the journal's head, and the store clock by its revision.
package enum Candidacy {
  /// The key of the elected candidate.
  package static func holder(of candidates: [KeyRecord]) -> Bytes? {
    candidates.min { ($0.createRevision, $0.key) < ($1.createRevision, $1.key) }?.key
  }
}

/// Tracks how long a session can continue without an answer from the store.
package struct SessionWatch: Sendable {
  package let ttlMilliseconds: Int64
  private var aliveAt: Int64

  /// Short enough that another sidecar takes over within 10 s of the evictor's death, even if the store loses its
  /// leader at that moment and restarts the lease with its whole time.
  package static let officeTTLMilliseconds: Int64 = 5_000

  /// `now` is a moment before the lease was granted.
  package init(ttlMilliseconds: Int64, grantedAt now: Int64) {
    self.ttlMilliseconds = ttlMilliseconds
    aliveAt = now
  }

  /// `issuedAt` is a moment before the successful renewal was sent.
  package mutating func renewed(issuedAt: Int64) { aliveAt = max(aliveAt, issuedAt) }

  /// Whether the lease may have expired.
  package func isOverdue(at now: Int64) -> Bool { now - aliveAt >= ttlMilliseconds }

  package var intervalMilliseconds: Int64 { ttlMilliseconds / 3 }
}
