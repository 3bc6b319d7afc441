import Primitives

/// A subscriber's request, one per line.
package enum SubscriberOp: Hashable, Sendable {
  case subscribe(Subscription)
  /// `blobIsGone`: the consumer has deleted the blob, even if the entry is live again.
  case acknowledge(AcknowledgedSequences, blobIsGone: Bool)
  /// Refuses the event for now. It is delivered again after `afterMilliseconds` (nil: after a delay that grows with
  /// each delivery).
  case nak(UInt64, afterMilliseconds: Int64?)
  /// The consumer is still working on the event. The time for the acknowledgement starts again, and the answer
  /// says whether the blob is still to be deleted.
  case working(UInt64)
  /// Vetoes the eviction. The entry stays live, with this TTL (nil: its own).
  case keep(UInt64, ttlMilliseconds: Int64?)
  /// Gives up on the event, which is parked until `kick`.
  case terminate(UInt64, why: String)
  case stat
  /// `stat` with a janitor's report on its directory. It may ask for some keys of live entries.
  case report(JanitorReport, wantedKeys: Int)
  /// `stat` with the state of the calls to a server.
  case callback(CallbackReport)
  case pause
  case resume
  case unsubscribe(forget: Bool)
  /// Delivers parked events again.
  case kick

  package var setsTTL: Bool {
    if case .keep(_, ttlMilliseconds: .some) = self { true } else { false }
  }

  /// Whether this op ends the event.
  package func settles(_ sequence: UInt64) -> Bool {
    if case .acknowledge(.only(let sequences), _) = self { return sequences.contains(sequence) }
    if case .acknowledge(.through(let last), _) = self { return sequence <= last }
    return sequence == lastSettled
  }

  /// The last event that this op settles.
  package var lastSettled: UInt64? {
    switch self {
    case .acknowledge(.through(let last), _), .keep(let last, _): last
    case .acknowledge(.only(let sequences), _): sequences.max()
    case .subscribe, .nak, .working, .terminate, .stat, .report, .callback, .pause, .resume, .unsubscribe, .kick: nil
    }
  }
}

package enum AcknowledgedSequences: Hashable, Sendable {
  /// Everything up to and including this number, except parked events.
  case through(UInt64)
  case only([UInt64])
}

/// The arguments of `sub`.
package struct Subscription: Hashable, Sendable {
  package enum Start: Hashable, Sendable {
    /// All evictions that are still pending.
    case oldest
    /// Only events from now on.
    case now
  }

  package static let inflightRange = 1...65_536
  package static let batchRange = 1...1_000
  package static let ackWaitMillisecondsRange: ClosedRange<Int64> = 100...604_800_000
  package static let expireMillisecondsRange: ClosedRange<Int64> = 1_000...31_536_000_000

  package var name: String
  package var cache: String?
  /// Maximum number of events delivered and not acknowledged.
  package var inflight = 256
  /// Maximum number of events per line; 1: the plain form without `items`.
  package var batch = 1
  package var ackWaitMilliseconds: Int64 = 60_000
  /// Used only when the name subscribes for the first time.
  package var start = Start.oldest
  /// Also report when instances of services come and go.
  package var wantsServices = false
  /// Nil: the usual kinds.
  package var chosenKinds: Set<EventKind>?
  /// The name ends when it has been away for this long.
  package var expireMilliseconds: Int64?
  /// What seems to be mistyped. `hello` has these sentences.
  package var warnings: [String] = []
  /// The attached sidecar at which the subscriber is connected; nil if it is connected to this process.
  package var attachedSidecar: String?
  /// The role of the subscriber's certificate; nil if it has none.
  package var role: String?

  package init(name: String) { self.name = name }

  package var kinds: Set<EventKind> {
    let usual = cache == nil ? EventKind.usual : [.evict]
    return (chosenKinds ?? usual).union(wantsServices ? [.service] : [])
  }

  package var scope: SubscriberScope {
    guard kinds.contains(.evict) else { return .noCache }
    return cache.map(SubscriberScope.cache) ?? .allCaches
  }

  /// Whether a name that is stored with this scope gets the subscription's scope instead. That needs `kinds`, so that a
  /// janitor cannot take the other caches from a subscriber whose name it has been given by mistake.
  package func narrows(_ stored: SubscriberScope) -> Bool {
    guard case .cache = scope else { return false }
    return stored == .allCaches && chosenKinds != nil
  }

  /// Letters, digits and `. _ - : @`, at most `Limits.maxSubscriberNameBytes`. The name becomes part of a store key and
  /// a metric label.
  package static func isValidName(_ name: String) -> Bool {
    !name.isEmpty && name.utf8.count <= Limits.maxSubscriberNameBytes
      && name.utf8.allSatisfy { byte in
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
          UInt8(ascii: "0")...UInt8(ascii: "9"):
          true
        default: ".-_:@".utf8.contains(byte)
        }
      }
  }
}

/// Why a line could not be parsed; sent as the `err` answer.
package struct OpFailure: Error, Hashable, Sendable {
  package var code: EventErrorCode
  package var message: String

  package init(_ code: EventErrorCode, _ message: String) {
    self.code = code
    self.message = message
  }
}

/// The codes of `err`.
package enum EventErrorCode: String, Hashable, Sendable, CaseIterable {
  /// The subscriber can no longer answer this event: the entry is live again, or the event was never delivered.
  case stale
  /// The connection has not subscribed, or its subscription is not permitted.
  case nosub
  /// A newer connection has subscribed under this name.
  case fenced
  /// The line is too long; the connection is closed.
  case toolong
  /// The line is not a valid JSON object, or one of its fields is wrong.
  case badjson
  /// There is no op with this name, or its arguments in the short form are wrong.
  case unknownOp = "unknown-op"
  /// The store did not accept the change. Nothing has been acknowledged; try again.
  case unavailable
  /// The role of the caller's certificate does not allow the request.
  case forbidden
}
