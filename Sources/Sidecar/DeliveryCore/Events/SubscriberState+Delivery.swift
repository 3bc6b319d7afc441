import Primitives
import SidecarCore

/// Reading the journal, first and repeated deliveries, and parking.
extension SubscriberState {
  /// Requests the next read or delivery if the connection has room. Repeated deliveries come before new events.
  mutating func pump(at now: Int64, into actions: inout [SubscriberAction]) {
    if let moment = readAgainAt, now >= moment { readAgainAt = nil }
    guard let attachment, !attachment.isPaused, !attachment.isCongested, attachment.allowance > 0 else { return }
    guard !isReading, verifying.isEmpty, readAgainAt == nil else { return }
    parkExhausted(at: now)
    retryIfDue(at: now)
    if ready.isEmpty {
      readNew(attachment, into: &actions)
    } else {
      redeliver(attachment, at: now, into: &actions)
    }
  }

  private mutating func readNew(_ attachment: Attachment, into actions: inout [SubscriberAction]) {
    let room = min(attachment.inflight - tracked.count, attachment.allowance)
    guard room > 0, !hasStoppedReading else { return }
    readPosition = cursor.firstMissing(from: readPosition)
    guard readPosition <= bounds.head else { return }
    isReading = true
    readStart = readPosition
    let limit = min(max(room, Self.minItemsPerRead), Self.maxItemsPerRead)
    actions.append(.read(from: readPosition, limit: limit, scope))
  }

  private mutating func redeliver(_ attachment: Attachment, at now: Int64, into actions: inout [SubscriberAction]) {
    let delivered = tracked.count - ready.count
    let room = min(attachment.inflight - delivered, attachment.allowance, Self.maxItemsPerRead)
    guard room > 0 else { return }
    verifying = Array(ready.sequences.prefix(room))
    for sequence in verifying { setPhase(.verifying, of: sequence) }
    let evictions = verifying.compactMap { eviction($0) }
    if evictions.isEmpty {
      deliverVerified(except: [], at: now, into: &actions)
    } else {
      actions.append(.verify(evictions))
    }
  }

  private mutating func parkExhausted(at now: Int64) {
    guard !ready.isEmpty else { return }
    for sequence in Array(ready.sequences) {
      guard let event = tracked[sequence], event.isExhausted else { continue }
      park(sequence)
      planRetry(of: sequence, after: event.response, at: now)
    }
  }

  /// `why` is what the subscriber says; nil after too many tries.
  mutating func park(_ sequence: UInt64, why: String? = nil) {
    if parkings.count < Self.maxParkings {
      parkings[sequence] = Parking(tries: tracked[sequence]?.deliveries ?? 0, why: why)
    }
    untrack(sequence)
    parked.insert(sequence)
    unanswered?.sequences.remove(sequence)
    isParkedUnpersisted = true
  }

  /// The eviction tracked under this number; nil for other events and for untracked numbers.
  func eviction(_ sequence: UInt64) -> CursorAdvance.Eviction? {
    tracked[sequence]?.eviction(sequence)
  }

  /// Takes new items, in order, as long as there is room. The rest is read again later.
  mutating func take(_ readings: [JournalReading], at now: Int64, into actions: inout [SubscriberAction]) {
    isReading = false
    // A kick has moved `readPosition` back during the read, so these items would leave a gap. Reading starts again from
    // there.
    guard readPosition >= readStart else { return }
    guard let first = readings.first, let last = readings.last else {
      // The head had promised more items.
      readAgainAt = now + Self.retryMilliseconds
      return
    }
    // The journal may have grown since `bounds` was updated, and these events may be acknowledged before the next
    // update.
    bounds.head = max(bounds.head, last.sequence)
    if first.sequence > readPosition, cursor.floor + 1 < first.sequence {
      skip(to: first.sequence, at: now, into: &actions)
    }
    let inflight = attachment?.inflight ?? Subscription.inflightRange.lowerBound
    let mostNew = attachment?.allowance ?? inflight
    var fresh: [UInt64] = []
    var skipped = SequenceSet()
    for reading in readings where reading.sequence >= readPosition {
      let isKnown =
        cursor.contains(reading.sequence) || isTracked(reading.sequence) || parked.contains(reading.sequence)
      if !isKnown {
        if isOwed(reading) {
          guard tracked.count < inflight, fresh.count < mostNew else { break }
          var event = Tracked(
            item: reading.item, recordRevision: reading.recordRevision,
            requestedAtMilliseconds: reading.requestedAtMilliseconds, refs: reading.refs)
          if retried.contains(reading.sequence) { event.deliveries = Limits.maxDeliveryTries - 1 }
          tracked.insert(event, at: reading.sequence)
          trackedSequences.insert(reading.sequence)
          ready.insert(reading.sequence)
          fresh.append(reading.sequence)
          noteCancel(reading.item, at: now)
        } else {
          skipped.insert(reading.sequence)
        }
      }
      readPosition = reading.sequence + 1
    }
    for range in skipped.ranges { pass(range, at: now) }
    calledBack.removeAll(through: readPosition - 1)
    guard let attachment, !attachment.isPaused, !attachment.isCongested else { return }
    deliver(fresh, at: now, into: &actions)
  }

  private func isOwed(_ reading: JournalReading) -> Bool {
    switch reading.item {
    case .evict(let entry, _, _, _, _, _, _): reading.isDue && scope.includes(entry.cache)
    case .cancel(let entry, _, _): scope.includes(entry.cache)
    case .notice(let notice, _): kinds.contains(EventKind(notice))
    }
  }

  /// A delivered eviction that was cancelled is not delivered again, and does not stay parked.
  private mutating func noteCancel(_ item: JournalItem, at now: Int64) {
    guard case .cancel(_, let of, let generation) = item else { return }
    if parked.contains(of) {
      parked.remove(of)
      parkings[of] = nil
      unanswered?.sequences.remove(of)
      isParkedUnpersisted = true
      pass(of...of, at: now)
    }
    switch phase(of: of) {
    case .delivered, .backingOff: setPhase(.cancelled(generation: generation), of: of)
    // Its check before the next delivery would come too late if it has used up its tries.
    case .ready where tracked[of]?.isExhausted == true: setPhase(.cancelled(generation: generation), of: of)
    case nil, .ready, .verifying, .cancelled, .settling: break
    }
  }

  mutating func deliverVerified(
    except notDue: Set<UInt64>, at now: Int64, into actions: inout [SubscriberAction]
  ) {
    let sequences = verifying.filter { phase(of: $0) == .verifying }
    verifying = []
    for sequence in sequences {
      if notDue.contains(sequence) {
        pass(sequence...sequence, at: now)
      } else {
        makeReady(sequence)
      }
    }
    guard let attachment, !attachment.isPaused, !attachment.isCongested else { return }
    deliver(sequences.filter { isTracked($0) }, at: now, into: &actions)
  }

  /// Consecutive evictions form one action. Cancels and notices are sent between them, in order.
  private mutating func deliver(_ sequences: [UInt64], at now: Int64, into actions: inout [SubscriberAction]) {
    guard let attachment else { return }
    var events: [EvictEvent] = []
    events.reserveCapacity(sequences.count)
    let deadline = now + attachment.ackWaitMilliseconds
    nextDeadline = min(nextDeadline, deadline)
    func flush() {
      guard !events.isEmpty else { return }
      actions.append(.deliver(connection: attachment.connection, events, batch: attachment.batch))
      events = []
    }
    for sequence in sequences.prefix(attachment.allowance) {
      guard let place = tracked.place(of: sequence) else { continue }
      tracked[place].deliveries += 1
      tracked[place].phase = .delivered(deadline: deadline)
      ready.remove(sequence)
      noteDelivery(of: sequence, to: attachment)
      let event = tracked[place]
      if event.deliveries > 1 { redelivered += 1 }
      if self.attachment?.allowance != .max { self.attachment?.allowance -= 1 }
      switch event.item {
      case .evict(let entry, let generation, let reason, let size, let idle, let registered, let lastUse):
        let isReported = reason == .deleted && lastUse < 0
        events.append(
          EvictEvent(
            sequence: sequence, entry: entry, generation: generation, reason: reason, sizeBytes: size,
            idleMilliseconds: idle, registeredAtMilliseconds: registered,
            lastUseMilliseconds: isReported ? 0 &- lastUse : lastUse,
            attempt: event.deliveries))
        events[events.count - 1].isDeletedByCache = isReported
        events[events.count - 1].refs = event.refs
      case .cancel(let entry, let of, let generation):
        flush()
        actions.append(
          .send(
            connection: attachment.connection,
            .cancel(
              sequence: sequence, of: of, entry, generation: generation,
              requestedAtMilliseconds: event.requestedAtMilliseconds, refs: event.refs)))
      case .notice(let notice, let stamp):
        flush()
        actions.append(.send(connection: attachment.connection, .notice(sequence: sequence, notice, stamp)))
      }
    }
    flush()
  }

  mutating func passTime(at now: Int64, into actions: inout [SubscriberAction]) {
    if nextDeadline <= now {
      nextDeadline = .max
      for (sequence, event) in tracked {
        guard let deadline = event.phase.deadline else { continue }
        guard deadline <= now else {
          nextDeadline = min(nextDeadline, deadline)
          continue
        }
        if event.response == .awaited { note(.overdue, to: sequence) }
        makeReady(sequence)
      }
    }
    let isOld = unpersistedSince.map { now - $0 >= Self.persistDelayMilliseconds } ?? false
    if isOld || isParkedUnpersisted {
      actions.append(.settle(takeUnpersisted(into: CursorAdvance())))
    }
  }

  mutating func note(_ response: Response, to sequence: UInt64) {
    if let place = tracked.place(of: sequence) { tracked[place].response = response }
  }

  /// Adds all progress that waits to be committed.
  mutating func takeUnpersisted(into settlement: CursorAdvance) -> CursorAdvance {
    var result = settlement
    for range in unpersisted.ranges { result.passed.insert(range) }
    unpersisted = SequenceSet()
    unpersistedSince = nil
    if isParkedUnpersisted {
      result.parked = parked
      result.unanswered = unanswered
      isParkedUnpersisted = false
      parkedUnderWay += 1
    }
    return result
  }
}
