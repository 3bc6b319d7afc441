import Primitives
import SidecarCore

/// A moment on both clocks of the sidecar, in milliseconds. Deadlines are on the monotonic one.
package struct Moment: Hashable, Sendable {
  package var steady: Int64
  /// Since 1970.
  package var wall: Int64

  package init(steady: Int64, wall: Int64) {
    self.steady = steady
    self.wall = wall
  }

  var wallSeconds: UInt32 { UInt32(clamping: wall / 1_000) }
}

/// A committed use of an entry.
package struct EntryUse: Sendable {
  package enum Kind: Hashable, Sendable {
    case hit
    /// An entry that refers to this one was hit.
    case touch
    /// Not a use: an import has told the size of a known entry.
    case sizing
    /// The entry is new. An adopted one has an earlier use.
    case registration(refs: [Bytes], isAdopted: Bool)
  }

  package var key: Bytes
  package var kind: Kind
  package var reporter: Reporter
  package var hasOwnTTL: Bool
  /// Nil if the entry was not live, or not counted.
  package var before: EntryFootprint?
  /// Nil if the change of the deadline is reported elsewhere.
  package var after: EntryFootprint?
  /// The time since the last use; nil if it is not known.
  package var idleMilliseconds: Int64?
  /// How long before its report the hit was.
  package var latenessMilliseconds: Int64 = 0
  /// The revision of the change; nil for a mere renewal.
  package var revision: Int64?
  /// The last use was reported in another way, or is not known.
  package var isNews: Bool

  package init(
    key: Bytes, kind: Kind, reporter: Reporter, hasOwnTTL: Bool = false, before: EntryFootprint?,
    after: EntryFootprint?,
    idleMilliseconds: Int64?, revision: Int64? = nil, isNews: Bool = true
  ) {
    self.key = key
    self.kind = kind
    self.reporter = reporter
    self.hasOwnTTL = hasOwnTTL
    self.before = before
    self.after = after
    self.idleMilliseconds = idleMilliseconds
    self.revision = revision
    self.isNews = isNews
  }
}

/// An eviction that was decided, by this sidecar or by another one.
package struct EntryEnd: Sendable {
  package var eviction: RecentEvictions.Item
  package var hasOwnTTL: Bool
  /// Milliseconds since 1970.
  package var registeredAt: Int64
  /// Nil if it has passed.
  package var deadline: Int64?
  package var order: DeadlineChange.Order
  package var cause: EvictionCause?

  package init(
    eviction: RecentEvictions.Item, hasOwnTTL: Bool, registeredAt: Int64 = 0, deadline: Int64?,
    order: DeadlineChange.Order, cause: EvictionCause? = nil
  ) {
    self.cause = cause
    self.eviction = eviction
    self.registeredAt = registeredAt
    self.hasOwnTTL = hasOwnTTL
    self.deadline = deadline
    self.order = order
  }
}

/// An evicted entry that is live again.
package struct EntryRevival: Sendable {
  package var key: Bytes
  /// The number of the cancelled eviction.
  package var sequence: UInt64
  package var generation: UInt64
  package var after: EntryFootprint
  package var order: DeadlineChange.Order
  /// Not 0 if the entry lives again without a use.
  package var idleMilliseconds: Int64 = 0

  package init(key: Bytes, sequence: UInt64, generation: UInt64, after: EntryFootprint, order: DeadlineChange.Order) {
    self.key = key
    self.sequence = sequence
    self.generation = generation
    self.after = after
    self.order = order
  }
}
