import Primitives

/// Why an entry was evicted: `why` on the event stream.
package enum EvictionReason: UInt8, Hashable, Sendable, CaseIterable {
  case expired = 0
  case deleted = 1
  case size = 2
  case cascade = 3
}

/// An entry's data, kept from its registration until every subscriber has acknowledged its eviction. It is the
/// versioned binary value of the key `StoreLayout.record`.
package struct EntryRecord: Hashable, Sendable {
  package enum State: Hashable, Sendable {
    case live
    /// The eviction is decided and is delivered under this sequence number of the journal.
    case evicting(sequence: UInt64, reason: EvictionReason)
  }

  package var state: State
  /// Counts the lives of this key from 1.
  package var generation: UInt64
  package var sizeBytes: Int64
  package var refs: [Bytes]
  package var labels: [String: String]
  /// Wall time at which this generation was registered, in milliseconds since 1970. Used for display and to tell
  /// a newer upload from an evicted one, never for deadlines.
  package var registeredAtMilliseconds: Int64
  /// The TTL for which the entry's lease was granted, without window and jitter.
  package var ttlMilliseconds: Int64
  /// Whether the TTL was given with the registration. Otherwise the policy's TTL applies: see `Aging`.
  package var hasOwnTTL: Bool
  /// Nil in records of format version 2. In a record on a lease, a renewal may have been later: `Aging.date` gives the
  /// true one.
  package var lastUse: LastUse?
  /// Wall time at which the eviction was decided, in milliseconds since 1970; 0 while LIVE.
  package var evictedAtMilliseconds: Int64 = 0
  /// Whether any subscriber has acknowledged this eviction, or that of an entry that this one refers to. From then on a
  /// hit cannot stop it (410). For a live entry, see `isMissing`.
  package var acknowledged = false

  /// The first list after a restore has lacked the blob. The entry counts towards no limit, and frees nothing.
  package var isMissing: Bool { state == .live && acknowledged && sizeBytes == 0 }

  package init(
    state: State = .live, generation: UInt64 = 1, sizeBytes: Int64 = 0, refs: [Bytes] = [],
    labels: [String: String] = [:], registeredAtMilliseconds: Int64, ttlMilliseconds: Int64,
    hasOwnTTL: Bool = true
  ) {
    self.state = state
    self.generation = generation
    self.sizeBytes = sizeBytes
    self.refs = refs
    self.labels = labels
    self.registeredAtMilliseconds = registeredAtMilliseconds
    self.ttlMilliseconds = ttlMilliseconds
    self.hasOwnTTL = hasOwnTTL
  }
}
