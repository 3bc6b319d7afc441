import Primitives
import SidecarCore

/// Handles a subscriber's ops and answers them.
extension SubscriberState {
  static let minBackOffMilliseconds: Int64 = 1_000
  static let maxBackOffMilliseconds: Int64 = 300_000
  /// The longest delay that a nak may request.
  static let maxAskedWaitMilliseconds: Int64 = 86_400_000

  mutating func perform(_ op: SubscriberOp, request: UInt64, at now: Int64, into actions: inout [SubscriberAction]) {
    noteRecovery(by: op, at: now)
    switch op {
    case .subscribe:
      actions.append(.answer(request: request, .refused(.nosub, "this connection is subscribed already")))
    case .acknowledge(let sequences, let isGone):
      acknowledge(sequences, blobIsGone: isGone, request: request, into: &actions)
    case .nak(let sequence, let after):
      actions.append(.answer(request: request, nak(sequence, after: after, at: now)))
    case .working(let sequence):
      actions.append(.answer(request: request, extendWait(of: sequence, at: now)))
    case .keep(let sequence, let ttl): keep(sequence, ttl, request: request, into: &actions)
    case .terminate(let sequence, let why): terminate(sequence, why, request: request, into: &actions)
    case .stat, .report, .callback:
      if case .callback = op { isCallback = true }
      actions.append(.answer(request: request, .ok(.statistics(statistics))))
    case .pause:
      attachment?.isPaused = true
      actions.append(.answer(request: request, .ok(.plain(op: "pause"))))
    case .resume:
      attachment?.isPaused = false
      actions.append(.answer(request: request, .ok(.plain(op: "resume"))))
    case .unsubscribe(let forget): unsubscribe(forget: forget, request: request, into: &actions)
    case .kick: kick(request: request, into: &actions)
    }
  }

  // MARK: ack

  private mutating func acknowledge(
    _ acknowledged: AcknowledgedSequences, blobIsGone: Bool, request: UInt64, into actions: inout [SubscriberAction]
  ) {
    var settlement = CursorAdvance()
    settlement.request = request
    settlement.blobIsGone = blobIsGone
    let sequences: [UInt64]
    switch acknowledged {
    case .through(let last):
      guard last <= bounds.head else { return refuseBeyondHead(last, request, into: &actions) }
      sequences = trackedSequences.sequences.prefix { $0 <= last }
      settlement.unread = untouched(through: last)
    case .only(let list):
      if let beyond = list.first(where: { $0 > bounds.head }) {
        return refuseBeyondHead(beyond, request, into: &actions)
      }
      sequences = list.filter { isTracked($0) }
      // A deleted blob matters even if its event was settled long ago.
      for sequence in list where !isTracked(sequence) && (blobIsGone || !cursor.contains(sequence)) {
        settlement.unread.insert(sequence)
      }
    }
    settlement.evictions.reserveCapacity(sequences.count)
    for sequence in sequences {
      // An earlier acknowledgement of this event is still being committed and already changes the entry. If that fails,
      // the sweep repeats it.
      if phase(of: sequence) == .settling, !blobIsGone {
        settlement.passed.insert(sequence)
      } else {
        add(sequence, to: &settlement)
      }
    }
    pendingAnswers[request] = .acknowledged
    actions.append(.settle(takeUnpersisted(into: settlement)))
  }

  private func refuseBeyondHead(_ sequence: UInt64, _ request: UInt64, into actions: inout [SubscriberAction]) {
    actions.append(
      .answer(
        request: request,
        .refused(.stale, "\(sequence) is beyond the last sequence number of the journal, \(bounds.head)")))
  }

  /// The untracked numbers that a cumulative acknowledgement covers: events delivered before a restart. Parked events
  /// are excluded, and so are formerly parked ones that have not been delivered again.
  private func untouched(through last: UInt64) -> SequenceSet {
    guard last > cursor.floor else { return SequenceSet() }
    var result = SequenceSet([(cursor.floor + 1)...last])
    for range in cursor.above.ranges { result.remove(range) }
    for range in parked.ranges + calledBack.ranges { result.remove(range) }
    return result.subtracting(trackedSequences)
  }

  private mutating func add(_ sequence: UInt64, to settlement: inout CursorAdvance) {
    guard let event = tracked[sequence] else { return }
    setPhase(.settling, of: sequence)
    switch event.item {
    case .evict:
      if let eviction = event.eviction(sequence) { settlement.evictions.append(eviction) }
    case .notice: settlement.passed.insert(sequence)
    case .cancel(_, let of, _):
      settlement.passed.insert(sequence)
      // Acknowledging a cancel also settles the eviction that it cancels.
      if case .cancelled? = phase(of: of) {
        setPhase(.settling, of: of)
        settlement.passed.insert(of)
      }
    }
  }

  mutating func finish(
    _ settlement: CursorAdvance, stale: [EventMessage.StaleEvent], at now: Int64,
    into actions: inout [SubscriberAction]
  ) {
    for range in settlement.sequences.ranges {
      cursor.insert(range)
      untrackAll(in: range)
    }
    for range in settlement.unread.ranges { parked.remove(range) }
    if settlement.parked != nil { parkedUnderWay -= 1 }
    guard let request = settlement.request, let pending = pendingAnswers.removeValue(forKey: request) else { return }
    switch pending {
    case .acknowledged:
      actions.append(.answer(request: request, answer(stale: stale)))
    case .one(let op, let sequence): actions.append(.answer(request: request, .ok(.one(op: op, sequence: sequence))))
    case .kicked(let count): actions.append(.answer(request: request, .ok(.kicked(count: count))))
    case .unsubscribed(let connection):
      actions.append(.answer(request: request, .ok(.plain(op: "unsub"))))
      actions.append(.close(connection: connection, nil))
    }
  }

  private func answer(stale: [EventMessage.StaleEvent]) -> EventMessage {
    guard let first = stale.first else { return .ok(.acknowledged(floor: cursor.floor)) }
    let message =
      stale.count == 1
      ? first.livingGeneration.map { "the entry lives again as generation \($0)" } ?? "the entry lives again"
      : "\(stale.count) entries live again; the rest is acknowledged"
    return .failure(EventMessage.Refused(.stale, message, stale: stale))
  }

  /// The settlement was not committed, so its events wait for an acknowledgement again.
  mutating func giveBack(_ settlement: CursorAdvance, at now: Int64, into actions: inout [SubscriberAction]) {
    let sequences = settlement.sequences
    for (sequence, event) in tracked where event.phase == .settling && sequences.contains(sequence) {
      setPhase(.delivered(deadline: now + acknowledgeWaitMilliseconds), of: sequence)
    }
    // Skipped items are in the cursor already and only have to be committed again.
    for range in settlement.passed.ranges.flatMap({ cursor.intersection($0).ranges }) {
      unpersisted.insert(range)
      unpersistedSince = now
    }
    if settlement.parked != nil {
      parkedUnderWay -= 1
      isParkedUnpersisted = true
    }
    guard let request = settlement.request, pendingAnswers.removeValue(forKey: request) != nil else { return }
    actions.append(.answer(request: request, .refused(.unavailable, "the store did not accept the change; try again")))
  }

  // MARK: nak, wip, keep, term, kick, unsub

  private func notWaiting(_ sequence: UInt64) -> EventMessage {
    if case .cancelled(let generation)? = phase(of: sequence) { return .stale(sequence, livingGeneration: generation) }
    return .stale(sequence, livingGeneration: nil)
  }

  /// Whether the subscriber has acknowledged or vetoed this event, or need not answer it.
  package func isSettled(_ sequence: UInt64) -> Bool { cursor.contains(sequence) || phase(of: sequence) == .settling }

  private func isWaiting(_ sequence: UInt64) -> Bool {
    switch phase(of: sequence) {
    case .ready, .delivered, .backingOff, .verifying: true
    case nil, .cancelled, .settling: false
    }
  }

  private mutating func nak(_ sequence: UInt64, after: Int64?, at now: Int64) -> EventMessage {
    guard isWaiting(sequence), let event = tracked[sequence] else { return notWaiting(sequence) }
    let wait = after.map { min($0, Self.maxAskedWaitMilliseconds) } ?? backOff(deliveries: event.deliveries)
    setPhase(.backingOff(until: now + wait), of: sequence)
    note(.refused, to: sequence)
    // It is parked again at once, so that it does not take the room of another event.
    if retried.contains(sequence) { makeReady(sequence) }
    if isCallback { parkIfTooManyFail(sequence, at: now) }
    return .ok(.one(op: "nak", sequence: sequence, afterMilliseconds: wait))
  }

  /// The delay doubles with each delivery, from 1 s to 5 min. Up to a quarter is added at random, so that events
  /// refused together do not all return together.
  mutating func backOff(deliveries: Int) -> Int64 {
    let base = Backoff.doubled(
      Self.minBackOffMilliseconds, times: max(deliveries - 1, 0), upTo: Self.maxBackOffMilliseconds)
    return min(base + Int64.random(in: 0...base / 4, using: &generator), Self.maxBackOffMilliseconds)
  }

  private mutating func extendWait(of sequence: UInt64, at now: Int64) -> EventMessage {
    guard isWaiting(sequence), tracked[sequence]?.deliveries ?? 0 > 0 else { return notWaiting(sequence) }
    setPhase(.delivered(deadline: now + acknowledgeWaitMilliseconds), of: sequence)
    if pollAnswer?.sequences.contains(sequence) == true { pollAnswer = nil }
    return .ok(.one(op: "wip", sequence: sequence))
  }

  private mutating func keep(
    _ sequence: UInt64, _ ttl: Int64?, request: UInt64, into actions: inout [SubscriberAction]
  ) {
    if let eviction = eviction(sequence), isWaiting(sequence) {
      setPhase(.settling, of: sequence)
      actions.append(.keep(request: request, sequence: sequence, entry: eviction.entry, ttlMilliseconds: ttl))
    } else if !isTracked(sequence), !cursor.contains(sequence), sequence <= bounds.head {
      actions.append(.keep(request: request, sequence: sequence, entry: nil, ttlMilliseconds: ttl))
    } else {
      actions.append(.answer(request: request, notWaiting(sequence)))
    }
  }

  mutating func finishKeep(
    request: UInt64, sequence: UInt64, _ outcome: KeepOutcome, at now: Int64, into actions: inout [SubscriberAction]
  ) {
    let answer: EventMessage
    switch outcome {
    case .kept:
      pass(sequence...sequence, at: now)
      answer = .ok(.one(op: "keep", sequence: sequence))
    case .stale(let generation):
      pass(sequence...sequence, at: now)
      let event = EventMessage.StaleEvent(sequence: sequence, livingGeneration: generation)
      let message = generation.map { "the entry lives again as generation \($0)" } ?? "the entry is gone already"
      answer = .failure(EventMessage.Refused(.stale, message, stale: [event]))
    case .tooLate:
      if isTracked(sequence) { setPhase(.delivered(deadline: now + acknowledgeWaitMilliseconds), of: sequence) }
      answer = .failure(
        EventMessage.Refused(
          .stale, "\(sequence) can no longer be kept: its blob, or a blob that it refers to, has been deleted",
          stale: [EventMessage.StaleEvent(sequence: sequence, livingGeneration: nil)]))
    case .unknown: answer = notWaiting(sequence)
    case .failed:
      if isTracked(sequence) { setPhase(.delivered(deadline: now + acknowledgeWaitMilliseconds), of: sequence) }
      answer = .refused(.unavailable, "the store did not accept the change; try again")
    }
    if case .kept = outcome, parked.contains(sequence) {
      parked.remove(sequence)
      isParkedUnpersisted = true
    }
    actions.append(.answer(request: request, answer))
  }

  private mutating func terminate(
    _ sequence: UInt64, _ why: String, request: UInt64, into actions: inout [SubscriberAction]
  ) {
    guard isWaiting(sequence) else {
      actions.append(.answer(request: request, notWaiting(sequence)))
      return
    }
    park(sequence, why: why)
    settle(request, .one(op: "term", sequence), into: &actions)
  }

  /// Delivers parked events again, with their delivery count reset.
  private mutating func kick(request: UInt64, into actions: inout [SubscriberAction]) {
    let count = parkedCount
    unparkAll()
    settle(request, .kicked(count), into: &actions)
  }

  private mutating func settle(_ request: UInt64, _ answer: PendingAnswer, into actions: inout [SubscriberAction]) {
    pendingAnswers[request] = answer
    var settlement = CursorAdvance()
    settlement.request = request
    actions.append(.settle(takeUnpersisted(into: settlement)))
  }

  private mutating func unsubscribe(forget: Bool, request: UInt64, into actions: inout [SubscriberAction]) {
    if forget {
      actions.append(.forget(request: request))
    } else if let connection = attachment?.connection {
      attachment = nil
      // Committed after the acknowledgements that this connection still waits for.
      settle(request, .unsubscribed(connection: connection), into: &actions)
    } else {
      actions.append(.answer(request: request, .ok(.plain(op: "unsub"))))
    }
  }
}
