import Primitives
import SidecarCore

/// A message from the server to a subscriber, one per line.
package enum EventMessage: Hashable, Sendable {
  case hello(Hello)
  case evict(EvictEvent)
  /// Sent only to subscribers that asked for batches.
  case evictBatch([EvictEvent])
  /// With `requestedAtMilliseconds`, the blob is to be deleted all the same: see `DeletionOrder`.
  /// For `refs`, see `EvictEvent`.
  case cancel(
    sequence: UInt64, of: UInt64, EntryName, generation: UInt64, requestedAtMilliseconds: Int64? = nil,
    refs: [Bytes]? = nil)
  case notice(sequence: UInt64, EngineNotice, NoticeStamp? = nil)
  case heartbeat(head: UInt64, acknowledged: UInt64)
  /// The cursor was older than the journal, which starts at `first`. List the pending evictions, then continue from
  /// there.
  case gap(first: UInt64)
  case ok(Accepted)
  case failure(Refused)

  /// Refuses an op on an event that no longer waits for an answer.
  static func stale(_ sequence: UInt64, livingGeneration: UInt64?) -> EventMessage {
    let text =
      livingGeneration.map { "the entry lives again as generation \($0)" }
      ?? "\(sequence) is not an event that is waiting for an answer"
    return .failure(Refused(.stale, text, stale: [StaleEvent(sequence: sequence, livingGeneration: livingGeneration)]))
  }

  package struct Hello: Hashable, Sendable {
    package var version = 1
    package var node: String
    package var epoch: UInt32
    package var first: UInt64
    package var head: UInt64
    /// The subscriber's floor.
    package var acknowledged: UInt64
    package var capabilities = ["batch", "nak", "keep", "cancel"]
    package var warnings: [String] = []

    package init(node: String, epoch: UInt32, first: UInt64, head: UInt64, acknowledged: UInt64) {
      self.node = node
      self.epoch = epoch
      self.first = first
      self.head = head
      self.acknowledged = acknowledged
    }
  }

  /// `ok`: the op that succeeded, with the results of its kind.
  package enum Accepted: Hashable, Sendable {
    /// The subscriber's floor after the acknowledgement.
    case acknowledged(floor: UInt64)
    /// nak (with the delay that applies), wip, keep, term.
    case one(op: String, sequence: UInt64, afterMilliseconds: Int64? = nil)
    case plain(op: String)
    case kicked(count: Int)
    case statistics(SubscriberStatistics)
    /// The same for a janitor that asked for keys of live entries.
    case sampled(SubscriberStatistics, live: [Bytes])
  }

  package struct Refused: Hashable, Sendable {
    package var code: EventErrorCode
    package var message: String
    /// The affected sequence numbers, each with the entry's current generation if it is live.
    package var stale: [StaleEvent]

    package init(_ code: EventErrorCode, _ message: String, stale: [StaleEvent] = []) {
      self.code = code
      self.message = message
      self.stale = stale
    }
  }

  package struct StaleEvent: Hashable, Sendable {
    package var sequence: UInt64
    package var livingGeneration: UInt64?

    package init(sequence: UInt64, livingGeneration: UInt64?) {
      self.sequence = sequence
      self.livingGeneration = livingGeneration
    }
  }

  package static func refused(_ code: EventErrorCode, _ message: String) -> EventMessage {
    .failure(Refused(code, message))
  }
}

/// One delivery of one eviction.
package struct EvictEvent: Hashable, Sendable {
  package var sequence: UInt64
  package var entry: EntryName
  package var generation: UInt64
  package var reason: EvictionReason
  package var sizeBytes: Int64
  package var idleMilliseconds: Int64
  package var registeredAtMilliseconds: Int64
  /// See `JournalItem.evict`.
  package var lastUseMilliseconds: Int64
  /// Counts the deliveries of this event to this subscriber from 1.
  package var attempt: Int
  /// The cache's own log has reported that the blob is deleted.
  package var isDeletedByCache = false
  /// The keys that the entry refers to. Only a callback gets them.
  package var refs: [Bytes]?

  package init(
    sequence: UInt64, entry: EntryName, generation: UInt64, reason: EvictionReason, sizeBytes: Int64,
    idleMilliseconds: Int64, registeredAtMilliseconds: Int64, lastUseMilliseconds: Int64, attempt: Int
  ) {
    self.sequence = sequence
    self.entry = entry
    self.generation = generation
    self.reason = reason
    self.sizeBytes = sizeBytes
    self.idleMilliseconds = idleMilliseconds
    self.registeredAtMilliseconds = registeredAtMilliseconds
    self.lastUseMilliseconds = lastUseMilliseconds
    self.attempt = attempt
  }
}

/// A subscriber's state, for `stat` and for metrics.
package struct SubscriberStatistics: Hashable, Sendable {
  package var name: String
  package var isConnected: Bool
  package var isPaused: Bool
  package var head: UInt64
  package var acknowledged: UInt64
  /// Delivered and not acknowledged, or waiting to be delivered again.
  package var unacknowledged: Int
  package var parked: Int
  /// Counted since this process started.
  package var redelivered: UInt64
  /// In the answer to a janitor's report: the bytes that the cache's policy keeps free on its disk.
  package var floorBytes: Int64?
  /// In the answer to a server's report: why it is ignored.
  package var warnings: [String] = []
  /// The last report, if the subscriber calls a server.
  package var callback: CallbackReport?
  /// The time since that report.
  package var callbackAgeMilliseconds: Int64?

  package init(
    name: String, isConnected: Bool, isPaused: Bool, head: UInt64, acknowledged: UInt64, unacknowledged: Int,
    parked: Int, redelivered: UInt64
  ) {
    self.name = name
    self.isConnected = isConnected
    self.isPaused = isPaused
    self.head = head
    self.acknowledged = acknowledged
    self.unacknowledged = unacknowledged
    self.parked = parked
    self.redelivered = redelivered
  }

  /// Sequence numbers between the floor and the head.
  package var lag: UInt64 { head > acknowledged ? head - acknowledged : 0 }
}

extension EvictionReason {
  /// `why` on the event stream.
  package var text: String {
    switch self {
    case .expired: "expired"
    case .deleted: "deleted"
    case .size: "size"
    case .cascade: "cascade"
    }
  }

  package init?(text: String) {
    switch text {
    case "expired": self = .expired
    case "deleted": self = .deleted
    case "size": self = .size
    case "cascade": self = .cascade
    default: return nil
    }
  }
}
