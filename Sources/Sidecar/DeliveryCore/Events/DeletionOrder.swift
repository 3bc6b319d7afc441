import Primitives
import SidecarCore

/// An event that tells a subscriber to delete a blob. The entry's present record says whether that still holds.
///
/// Each eviction is such an event. So is the cancel of an eviction on request: somebody has evicted a bad blob, and the
/// hit that has cancelled the eviction does not make the blob any better. An upload, `keep` or a later pin ends the order.
package struct DeletionOrder: Hashable, Sendable {
  private enum Kind: Hashable, Sendable {
    case eviction(sequence: UInt64)
    case cancelledRequest(registeredAtMilliseconds: Int64, requestedAtMilliseconds: Int64)
  }

  package let entry: EntryName
  private let generation: UInt64
  private let kind: Kind

  package init(evicting entry: EntryName, generation: UInt64, as sequence: UInt64) {
    self.entry = entry
    self.generation = generation
    kind = .eviction(sequence: sequence)
  }

  /// The order in the cancel of this eviction; nil if the cancel rescues the blob.
  package init?(cancelOf eviction: JournalItem) {
    guard case .evict(let entry, let generation, .deleted, _, _, let registered, let requested) = eviction else {
      return nil
    }
    let isDeletedByCache = requested < 0
    if isDeletedByCache { return nil }
    self.entry = entry
    self.generation = generation
    kind = .cancelledRequest(registeredAtMilliseconds: registered, requestedAtMilliseconds: requested)
  }

  /// For a cancel: the wall time of the request to evict.
  package var requestedAtMilliseconds: Int64? {
    if case .cancelledRequest(_, let requested) = kind { requested } else { nil }
  }

  package func holds(for stored: StoredEntry) -> Bool {
    switch kind {
    case .eviction(let sequence): stored.isEvicting(as: sequence)
    // Without a record, another subscriber has deleted its copy of the blob.
    case .cancelledRequest(let registered, _): stored.record.map { $0.registeredAtMilliseconds == registered } ?? true
    }
  }

  /// The answer to `wip` for the event `sequence`.
  package func confirmation(of sequence: UInt64, for stored: StoredEntry) -> EventMessage {
    if holds(for: stored) { return .ok(.one(op: "wip", sequence: sequence)) }
    let present = stored.record?.generation ?? 0
    return .stale(sequence, livingGeneration: present > generation ? present : nil)
  }
}
