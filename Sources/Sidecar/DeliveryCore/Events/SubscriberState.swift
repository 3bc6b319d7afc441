import Primitives
import SidecarCore

/// One named subscriber: its durable cursor, its delivered events, and the rules for repeated deliveries.
///
/// A value type: `step` takes an event and the time, and appends actions. The shell reads, sends and commits. At most
/// one `.read` or `.verify` is in progress at a time, so that first deliveries keep the journal's order.
///
/// The life of an event here:
///
///     read, due ──▶ ready ──▶ verifying ──▶ delivered ──ack──▶ settling ──▶ (in the cursor)
///                     ▲  ▲                   │     │ └──nak──▶ backing off ─┐
///                     │  └──── ackwait over ─┘     └─cancel read─▶ cancelled│
///                     └─────────────────────────────────────────────────────┘
///
/// After `Limits.maxDeliveryTries` deliveries it is parked instead of delivered again.
package struct SubscriberState: Sendable {
  enum Phase: Hashable, Sendable {
    /// Waits to be delivered when there is room.
    case ready
    /// The store is being asked whether its eviction is still due. It is delivered next.
    case verifying
    case delivered(deadline: Int64)
    /// Refused by the subscriber; `ready` again at `until`.
    case backingOff(until: Int64)
    /// Delivered, but cancelled according to the journal. It is not delivered again, and acknowledging it is stale.
    case cancelled(generation: UInt64)
    /// Acknowledged or vetoed, and being committed.
    case settling

    /// When it becomes `ready` again without further events.
    var deadline: Int64? {
      switch self {
      case .delivered(let deadline), .backingOff(let deadline): deadline
      case .ready, .verifying, .cancelled, .settling: nil
      }
    }
  }

  /// What has become of an event's deliveries so far.
  enum Response: Sendable {
    case awaited
    /// `ackwait` has passed without an answer.
    case overdue
    /// The subscriber has sent a `nak`, whatever came of the other tries.
    case refused
  }

  struct Tracked: Sendable {
    var item: JournalItem
    /// See `CursorAdvance.Eviction`.
    var recordRevision: Int64
    /// See `EventMessage.cancel`.
    var requestedAtMilliseconds: Int64?
    /// See `EvictEvent.refs`.
    var refs: [Bytes]?
    var deliveries = 0
    var phase = Phase.ready
    var response = Response.awaited

    var isExhausted: Bool { deliveries >= Limits.maxDeliveryTries }

    func eviction(_ sequence: UInt64) -> CursorAdvance.Eviction? {
      var eviction = item.eviction(sequence: sequence)
      eviction?.recordRevision = recordRevision
      return eviction
    }
  }

  struct Attachment: Sendable {
    let connection: UInt64
    let kind: AttachmentKind
    let inflight: Int
    let batch: Int
    let ackWaitMilliseconds: Int64
    var isPaused = false
    var isCongested = false
    /// How many more events this connection may receive. Only polls are limited.
    var allowance: Int
    /// There has been a moment with nothing to deliver.
    var hasWaited = false
  }

  /// The answer to send when a settlement is committed.
  enum PendingAnswer: Sendable {
    case acknowledged
    case one(op: String, UInt64)
    case kicked(Int)
    /// The connection is closed afterwards.
    case unsubscribed(connection: UInt64)
  }

  /// Maximum number of items per read, to limit the work and memory of one step. It is the size of a journal chunk,
  /// which is always read as a whole.
  static let maxItemsPerRead = Limits.maxJournalChunkItems
  /// Reading fewer items costs as much as reading this many.
  static let minItemsPerRead = 32
  /// Reading stops at this number of parked events, because each of them leaves a hole in the cursor.
  package static let maxParked = 10_000
  /// The same for a callback, whose parked events count as one where they follow each other.
  static let maxParkedRanges = 50_000
  static let retryMilliseconds: Int64 = 1_000
  /// How long the cursor's progress over skipped items may stay uncommitted.
  static let persistDelayMilliseconds: Int64 = 1_000

  package struct Parking: Hashable, Sendable {
    package var tries: Int
    /// The subscriber's own words; nil after too many tries.
    package var why: String?
  }

  static let maxParkings = 100

  package let name: String
  package let scope: SubscriberScope
  package internal(set) var cursor: SubscriberCursor
  package internal(set) var parked: SequenceSet
  /// Why events were parked, as far as this process has seen it.
  package internal(set) var parkings: [UInt64: Parking] = [:]
  /// Nil until it has been read from the store.
  var unanswered: UnansweredEvents?
  /// The ones among them that have had a `nak`, as far as this process has seen it.
  var refused = SequenceSet()
  /// When they get one more try.
  var retryAt: Int64?
  /// When a callback's parked events have last come again.
  var unparkedAt: Int64?
  /// Events that were called back for one more try.
  var retried = SequenceSet()
  /// The subscriber has sent a `CallbackReport`. Its failing events must leave room for the others, however many they are.
  var isCallback = false
  /// The tracked events of a callback that have had a `nak`.
  var failing: Set<UInt64> = []
  /// The evictions that were parked because too many were failing.
  var overflow = EntryAmount()
  var bounds: JournalBounds
  /// The next sequence number to read.
  var readPosition: UInt64
  var tracked = SequenceTable<Tracked>()
  /// The sequence numbers in `tracked`, in order.
  var trackedSequences = SequenceSet()
  /// The tracked numbers whose phase is `.ready`.
  var ready = SequenceSet()
  var verifying: [UInt64] = []
  /// No phase ends by time before this moment.
  var nextDeadline = Int64.max
  var isReading = false
  /// Start of the current or last read.
  var readStart: UInt64 = 0
  /// No read before this moment, after a failed one.
  var readAgainAt: Int64?
  var attachment: Attachment?
  /// The kind of the last connection.
  var lastKind: AttachmentKind?
  /// When a connection has last ended, or a request has come.
  private var heardAt: Int64?
  var pollAnswer: PollAnswer?
  var pendingAnswers: [UInt64: PendingAnswer] = [:]
  /// Cursor progress that is not part of any settlement yet, and since when.
  var unpersisted = SequenceSet()
  var unpersistedSince: Int64?
  var isParkedUnpersisted = false
  /// Number of uncommitted settlements that change `parked`. Until they finish, the stored record's value is out of
  /// date.
  var parkedUnderWay = 0
  /// No longer parked, but not delivered again yet. Acknowledging everything up to a later number does not include
  /// them.
  var calledBack = SequenceSet()
  var lastAckWaitMilliseconds: Int64 = 60_000
  /// Set by the last connection.
  var kinds: Set<EventKind>
  var redelivered: UInt64 = 0
  var generator: SeededGenerator

  package init(name: String, record: SubscriberRecord, bounds: JournalBounds, seed: UInt64) {
    self.name = name
    self.bounds = bounds
    scope = record.scope
    kinds = if case .cache = record.scope { [.evict] } else { EventKind.usual }
    cursor = record.cursor
    parked = record.parked
    unanswered = record.parked.isEmpty ? UnansweredEvents() : nil
    readPosition = record.cursor.floor + 1
    generator = SeededGenerator(seed: seed)
  }

  var hasStoppedReading: Bool {
    isCallback ? parked.ranges.count >= Self.maxParkedRanges : parked.count >= Self.maxParked
  }
  /// Nil before the first connection.
  package var chosenKinds: Set<EventKind>? { lastKind == nil ? nil : kinds }
  package var connection: UInt64? { attachment?.connection }
  package var hasStream: Bool { attachment != nil && lastKind == .stream }
  package var unacknowledgedCount: Int { tracked.count }
  package var acknowledgeWaitMilliseconds: Int64 { attachment?.ackWaitMilliseconds ?? lastAckWaitMilliseconds }
  /// Whether `.clock` has any effect.
  package var needsClock: Bool {
    let awaitsRetry = retryAt != nil && attachment != nil
    return !tracked.isEmpty || unpersistedSince != nil || isParkedUnpersisted || readAgainAt != nil || awaitsRetry
  }

  /// The earliest time at which `.clock` can have an effect; nil if nothing waits for a time.
  package var nextClockTime: Int64? {
    let deadline = nextDeadline == .max ? nil : nextDeadline
    let persistence = unpersistedSince.map { $0 + Self.persistDelayMilliseconds }
    let retry = attachment == nil ? nil : retryAt
    return [deadline, persistence, readAgainAt, retry].compactMap(\.self).min()
  }

  package var statistics: SubscriberStatistics {
    SubscriberStatistics(
      name: name, isConnected: attachment != nil, isPaused: attachment?.isPaused ?? false, head: bounds.head,
      acknowledged: cursor.floor, unacknowledged: tracked.count, parked: parkedCount, redelivered: redelivered)
  }

  /// Between two polls, a subscriber has no connection, and works on its events. The end of a stream is an absence.
  package func isThere(at now: Int64) -> Bool {
    guard attachment == nil else { return true }
    guard lastKind != .stream, let heardAt else { return false }
    return now - heardAt < lastAckWaitMilliseconds
  }

  /// Every event up to this number has been delivered and answered. Refused events count as answered.
  package var workedThrough: UInt64 {
    let open = trackedSequences.sequences.first { sequence in
      switch phase(of: sequence) {
      case .ready, .verifying, .delivered: true
      case nil, .backingOff, .cancelled, .settling: false
      }
    }
    return min(open ?? .max, readPosition) - 1
  }

  /// `now` is in milliseconds on any monotonic clock.
  package mutating func step(_ event: SubscriberEvent, at now: Int64, into actions: inout [SubscriberAction]) {
    switch event {
    case .attached(let connection, let subscription, let kind, let node, let bounds):
      attach(connection, subscription, kind, node: node, bounds, at: now, into: &actions)
    case .detached(let connection):
      guard attachment?.connection == connection else { break }
      attachment = nil
      heardAt = now
    case .abandoned(let connection):
      if pollAnswer?.connection == connection { takeBackPollAnswer() }
    case .fenced:
      if let attachment {
        actions.append(
          .close(
            connection: attachment.connection,
            .refused(.fenced, "a newer connection to another sidecar has subscribed as \(name)")))
      }
      attachment = nil
    case .learned(let record): learn(record)
    case .recalled(let stored): unanswered = unanswered ?? stored
    case .advanced(let bounds):
      self.bounds.first = max(self.bounds.first, bounds.first)
      self.bounds.head = max(self.bounds.head, bounds.head)
    case .congested(let connection):
      if attachment?.connection == connection { attachment?.isCongested = true }
    case .writable(let connection):
      if attachment?.connection == connection { attachment?.isCongested = false }
    case .read(let readings): take(readings, at: now, into: &actions)
    case .verified(let notDue): deliverVerified(except: notDue, at: now, into: &actions)
    case .readFailed: retryLater(at: now)
    case .op(let op, let request):
      if op.lastSettled != nil { heardAt = now }
      perform(op, request: request, at: now, into: &actions)
    case .settled(let settlement, let stale): finish(settlement, stale: stale, at: now, into: &actions)
    case .unsettled(let settlement): giveBack(settlement, at: now, into: &actions)
    case .kept(let request, let sequence, let outcome):
      finishKeep(request: request, sequence: sequence, outcome, at: now, into: &actions)
    case .clock: passTime(at: now, into: &actions)
    }
    pump(at: now, into: &actions)
    if !isReading, verifying.isEmpty { attachment?.hasWaited = true }
  }

  private mutating func attach(
    _ connection: UInt64, _ subscription: Subscription, _ kind: AttachmentKind, node: String,
    _ bounds: JournalBounds, at now: Int64, into actions: inout [SubscriberAction]
  ) {
    if let older = attachment {
      actions.append(
        .close(connection: older.connection, .refused(.fenced, "a newer connection has subscribed as \(name)")))
    }
    if isReturn(by: kind, at: now) { welcomeBack(by: kind, at: now) }
    var allowance = Int.max
    if case .poll(let limit) = kind {
      allowance = limit
      takeBackBeforePoll()
    } else {
      pollAnswer = nil
    }
    lastKind = kind
    attachment = Attachment(
      connection: connection, kind: kind, inflight: subscription.inflight, batch: subscription.batch,
      ackWaitMilliseconds: subscription.ackWaitMilliseconds, allowance: allowance)
    lastAckWaitMilliseconds = subscription.ackWaitMilliseconds
    kinds = subscription.kinds
    self.bounds = bounds
    guard kind == .stream else { return skipTrimmed(at: now, into: &actions) }
    var hello = EventMessage.Hello(
      node: node, epoch: bounds.epoch, first: bounds.first, head: bounds.head, acknowledged: cursor.floor)
    hello.warnings = subscription.warnings
    actions.append(.send(connection: connection, .hello(hello)))
    skipTrimmed(at: now, into: &actions)
    for (sequence, event) in tracked {
      switch event.phase {
      case .delivered, .backingOff: makeReady(sequence)
      case .cancelled: pass(sequence...sequence, at: now)
      case .ready, .verifying, .settling: break
      }
    }
  }

  /// Events acknowledged elsewhere (through HTTP or another sidecar) are not delivered again.
  private mutating func learn(_ record: SubscriberRecord) {
    var gained = SequenceSet()
    if record.cursor.floor > cursor.floor { gained.insert((cursor.floor + 1)...record.cursor.floor) }
    for range in record.cursor.above.ranges { gained.insert(range) }
    for range in gained.ranges {
      cursor.insert(range)
      for sequence in trackedSequences.intersection(range).sequences where phase(of: sequence) != .settling {
        untrack(sequence)
      }
    }
    guard !isParkedUnpersisted, parkedUnderWay == 0 else { return }
    var kicked = parked.subtracting(record.parked).subtracting(cursor.above)
    kicked.removeAll(through: cursor.floor)
    kicked = kicked.subtracting(trackedSequences)
    parked = record.parked
    callBack(kicked)
  }

  /// Events that are no longer parked are read from the journal again.
  mutating func callBack(_ sequences: SequenceSet) {
    guard let first = sequences.first else { return }
    readPosition = min(readPosition, first)
    for range in sequences.ranges { calledBack.insert(range) }
  }

  /// If the cursor is older than the journal, the subscriber is told to list the pending evictions, and continues at
  /// the journal's start.
  private mutating func skipTrimmed(at now: Int64, into actions: inout [SubscriberAction]) {
    guard cursor.floor + 1 < bounds.first else { return }
    skip(to: bounds.first, at: now, into: &actions)
  }

  mutating func skip(to first: UInt64, at now: Int64, into actions: inout [SubscriberAction]) {
    if let attachment, attachment.kind == .stream {
      actions.append(.send(connection: attachment.connection, .gap(first: first)))
    }
    // Events that are gone from the journal cannot be delivered any more. Those still in memory can.
    let lost = SequenceSet([(cursor.floor + 1)...(first - 1)]).subtracting(trackedSequences)
    for range in lost.ranges {
      pass(range, at: now)
      if !parked.isEmpty {
        parked.remove(range)
        isParkedUnpersisted = true
      }
    }
    readPosition = max(readPosition, first)
  }

  /// The deletion that a tracked eviction orders.
  package func order(of sequence: UInt64) -> DeletionOrder? {
    guard let place = tracked.place(of: sequence) else { return nil }
    guard case .evict(let entry, let generation, _, _, _, _, _) = tracked[place].item else { return nil }
    return DeletionOrder(evicting: entry, generation: generation, as: sequence)
  }

  func isTracked(_ sequence: UInt64) -> Bool { tracked.place(of: sequence) != nil }

  /// The phase, without copying the event.
  func phase(of sequence: UInt64) -> Phase? {
    tracked.place(of: sequence).map { tracked[$0].phase }
  }

  mutating func makeReady(_ sequence: UInt64) {
    if let place = tracked.place(of: sequence) { tracked[place].phase = .ready }
    ready.insert(sequence)
  }

  mutating func setPhase(_ phase: Phase, of sequence: UInt64) {
    if let place = tracked.place(of: sequence) { tracked[place].phase = phase }
    if phase != .ready { ready.remove(sequence) }
    if let deadline = phase.deadline { nextDeadline = min(nextDeadline, deadline) }
  }

  mutating func untrack(_ sequence: UInt64) { untrackAll(in: sequence...sequence) }

  mutating func untrackAll(in range: ClosedRange<UInt64>) {
    if !failing.isEmpty { failing.subtract(trackedSequences.intersection(range).sequences) }
    tracked.remove(range)
    ready.remove(range)
    trackedSequences.remove(range)
  }

  /// Marks a range as acknowledged without an answer from the subscriber. It is committed after a delay.
  mutating func pass(_ range: ClosedRange<UInt64>, at now: Int64) {
    untrackAll(in: range)
    cursor.insert(range)
    unpersisted.insert(range)
    if unpersistedSince == nil { unpersistedSince = now }
  }

  mutating func retryLater(at now: Int64) {
    isReading = false
    readAgainAt = now + Self.retryMilliseconds
    for sequence in verifying where phase(of: sequence) == .verifying { makeReady(sequence) }
    verifying = []
  }
}
