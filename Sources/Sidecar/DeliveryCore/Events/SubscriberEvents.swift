import Primitives
import SidecarCore

/// Input of `SubscriberState.step`.
package enum SubscriberEvent: Sendable {
  /// A connection has subscribed under this name, and the subscriber's record is committed.
  case attached(connection: UInt64, Subscription, AttachmentKind, node: String, JournalBounds)
  case detached(connection: UInt64)
  /// The client of this poll had closed its connection before the answer was written.
  case abandoned(connection: UInt64)
  /// The subscriber has connected to another sidecar.
  case fenced
  /// Its record has been changed through another sidecar.
  case learned(SubscriberRecord)
  /// See `SubscriberState.lacksUnanswered`.
  case recalled(UnansweredEvents)
  /// The journal has grown or was trimmed.
  case advanced(JournalBounds)
  /// The connection has too many unsent bytes.
  case congested(connection: UInt64)
  case writable(connection: UInt64)
  /// Answers `.read`.
  case read([JournalReading])
  /// Answers `.verify` with the events whose eviction was cancelled.
  case verified(notDue: Set<UInt64>)
  /// A `.read` or `.verify` has failed. It is repeated after a delay.
  case readFailed
  /// `request` identifies the answer.
  case op(SubscriberOp, request: UInt64)
  /// The settlement is committed. `stale` lists entries that are live again.
  case settled(CursorAdvance, stale: [EventMessage.StaleEvent])
  /// The settlement failed, or its result is unknown.
  case unsettled(CursorAdvance)
  case kept(request: UInt64, sequence: UInt64, KeepOutcome)
  /// Time has passed. Sent several times a second.
  case clock
}

package enum AttachmentKind: Hashable, Sendable {
  /// A lasting connection. Events that were delivered before and not acknowledged are delivered again at once.
  case stream
  /// A single answer with at most `limit` events. Events of earlier polls are delivered again when their
  /// acknowledgement time has run out, or if they may not have arrived (`PollAnswer`).
  case poll(limit: Int)
}

package struct JournalBounds: Hashable, Sendable {
  package var epoch: UInt32
  package var first: UInt64
  package var head: UInt64

  package init(epoch: UInt32, first: UInt64, head: UInt64) {
    self.epoch = epoch
    self.first = first
    self.head = head
  }
}

/// A journal item as read for a subscriber. `isDue` is false for an eviction whose record is not EVICTING under this
/// sequence number.
package struct JournalReading: Hashable, Sendable {
  package var sequence: UInt64
  package var item: JournalItem
  package var isDue: Bool
  /// See `CursorAdvance.Eviction`.
  package var recordRevision: Int64
  /// See `EventMessage.cancel`.
  package var requestedAtMilliseconds: Int64?
  /// See `EvictEvent.refs`.
  package var refs: [Bytes]?

  package init(sequence: UInt64, item: JournalItem, isDue: Bool, recordRevision: Int64 = 0) {
    self.sequence = sequence
    self.item = item
    self.isDue = isDue
    self.recordRevision = recordRevision
  }
}

/// Acknowledgements of one subscriber to commit, together with its cursor.
package struct CursorAdvance: Hashable, Sendable {
  package struct Eviction: Hashable, Sendable {
    package var sequence: UInt64
    package var entry: EntryName
    package var generation: UInt64
    package var sizeBytes: Int64
    /// The revision at which the entry's record was last seen EVICTING under this number, without references to clear.
    /// While the record is still at this revision, it can be deleted without being read again. 0: it has to be read.
    package var recordRevision: Int64
    /// Tells the evicted upload from a newer one.
    package var registeredAtMilliseconds: Int64?
    /// Whether a caller has asked for this deletion.
    package var isRequested: Bool = false

    package init(
      sequence: UInt64, entry: EntryName, generation: UInt64, sizeBytes: Int64 = 0, recordRevision: Int64 = 0
    ) {
      self.sequence = sequence
      self.entry = entry
      self.generation = generation
      self.sizeBytes = sizeBytes
      self.recordRevision = recordRevision
    }
  }

  /// The request to answer once this is committed.
  package var request: UInt64?
  package var evictions: [Eviction] = []
  package var blobIsGone = false
  /// Acknowledged sequence numbers that this process has not delivered. Their items are looked up in the journal and
  /// settled, too.
  package var unread = SequenceSet()
  /// Acknowledged cancels and notices, and items that are not delivered to this subscriber. They only advance the
  /// cursor.
  package var passed = SequenceSet()
  /// All parked events, if they have changed.
  package var parked: SequenceSet?
  /// Comes with `parked`, if it is known.
  package var unanswered: UnansweredEvents?

  package init() {}

  /// Everything that the cursor gains.
  package var sequences: SequenceSet {
    var result = passed
    for range in unread.ranges { result.insert(range) }
    for eviction in evictions { result.insert(eviction.sequence) }
    return result
  }
}

/// Output of `SubscriberState.step`: what the shell has to do, in order.
package enum SubscriberAction: Hashable, Sendable {
  case send(connection: UInt64, EventMessage)
  /// First or repeated deliveries, in order.
  case deliver(connection: UInt64, [EvictEvent], batch: Int)
  case answer(request: UInt64, EventMessage)
  /// Read at most `limit` items from `from` on, determine which are due, and answer with `.read`.
  case read(from: UInt64, limit: Int, SubscriberScope)
  /// Determine which of these are still due before they are delivered again, and answer with `.verified`.
  case verify([CursorAdvance.Eviction])
  /// Commit, and answer with `.settled` or `.unsettled`.
  case settle(CursorAdvance)
  /// Keep the entry, and answer with `.kept`. `entry` is nil if it has to be looked up in the journal.
  case keep(request: UInt64, sequence: UInt64, entry: EntryName?, ttlMilliseconds: Int64?)
  /// Remove the subscriber's record, then answer.
  case forget(request: UInt64)
  /// Send this message, if any, then close the connection.
  case close(connection: UInt64, EventMessage?)
}
