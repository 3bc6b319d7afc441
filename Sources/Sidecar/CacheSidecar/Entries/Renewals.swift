import Keyspace
import Primitives
import SidecarCore

/// A committed revival.
package struct Revival: Sendable {
  var revision: Int64
  /// The place of the entry's marker, if entries share leases.
  var placement: MarkerPlacement?
}

extension RenewedLease {
  /// The lease granted by a change with these `terms`. `placement` is set if the store has put the marker under another
  /// lease.
  init(
    _ terms: EntryLease, generation: UInt64, placement: MarkerPlacement?, revision: Int64 = 0,
    issuedAtMilliseconds: Int64
  ) {
    // A shared lease ends on a grid, so the marker has got only a part of its window.
    let window = placement?.freshMilliseconds ?? terms.windowMilliseconds
    self.init(
      lease: placement?.lease ?? terms.id, generation: generation, markerRevision: placement?.revision ?? revision,
      issuedAtMilliseconds: issuedAtMilliseconds, windowMilliseconds: window,
      grantedMilliseconds: terms.ttlMilliseconds - terms.windowMilliseconds + window)
  }

  init(_ candidate: RevivalCandidate, _ revival: Revival, issuedAtMilliseconds: Int64) {
    self.init(
      EntryLease(id: candidate.lease, terms: candidate.terms), generation: candidate.after.generation,
      placement: revival.placement, revision: revival.revision, issuedAtMilliseconds: issuedAtMilliseconds)
    hasRefs = !candidate.after.refs.isEmpty
    lacksSize = candidate.after.sizeBytes == 0
  }
}
