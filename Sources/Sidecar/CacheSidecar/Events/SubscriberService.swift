import DeliveryCore
import HostSupport
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Serves one named subscriber: passes events to `SubscriberState` in order, and carries out its actions.
package actor SubscriberService {
  package typealias Answer = @Sendable (EventMessage) -> Void

  struct Presence {
    /// It has no connection, and has not called for a while. A callback is away with its server.
    let isAway: Bool
    let hasReportedDisk: Bool
    /// False for a callback whose server does not answer `GET /blobs`.
    let listsBlobs: Bool
  }

  /// The next look at the clock: soon after an event, and otherwise at the next deadline. Thousands of listeners may be
  /// waiting for an answer. The longest pause bounds the life of a timer that an earlier one has replaced.
  private static let tickMilliseconds: ClosedRange<Int64> = 100...2_000
  /// A server that runs polls again, or reports its disk, within this time.
  private static let absenceMilliseconds: Int64 = 5_000

  package nonisolated let name: String
  private let role: SubscriberRole
  private let journal: JournalWriter
  private let janitors: JanitorReports
  private let committer: AcknowledgementCommitter
  private let logger: Logger
  private let failures: FailureLog
  private var state: SubscriberState
  /// The journal's head when this service began. Later evictions wait for the subscriber.
  private let headAtStart: UInt64
  private var sinks: [UInt64: any EventSink] = [:]
  private var answers: [UInt64: Answer] = [:]
  private var confirmations = PendingConfirmations()
  private var nextRequest: UInt64 = 1
  /// Events that an action has caused. They are processed before any others.
  private var pending: [SubscriberEvent] = []
  private var isProcessing = false
  /// The pause of the running timer.
  private var timerMilliseconds: Int64?
  private var timerCount = 0
  private let onForget: @Sendable (String) -> Void
  /// Another service has taken over, so this one serves no connections any more.
  private var isRetired = false
  private var isBeingForgotten = false
  /// The last live entry that was reported to a janitor when it asked for some.
  private var sampledThrough = Bytes()
  private var callback: CallbackReport?
  private var callbackAtMilliseconds: Int64?
  private var hasReportedDisk = false
  private var heardAtMilliseconds: Int64?
  private let following = Mutex<Task<Void, Never>?>(nil)

  init(
    name: String, record: SubscriberRecord, committer: AcknowledgementCommitter, janitors: JanitorReports,
    logger: Logger, onForget: @escaping @Sendable (String) -> Void
  ) {
    self.name = name
    self.committer = committer
    self.janitors = janitors
    self.logger = logger
    self.onForget = onForget
    role = SubscriberRole(name)
    journal = committer.journal
    failures = FailureLog(logger)
    let bounds = journal.bounds
    headAtStart = bounds.head
    state = SubscriberState(name: name, record: record, bounds: bounds, seed: committer.context.clock.random())
    // Evictions give way to callers, who wait for an answer.
    let task = Task(priority: .utility) { [weak self, journal] in
      for await _ in journal.advances() { await self?.advanced() }
    }
    following.withLock { $0 = task }
  }

  deinit { following.withLock { $0?.cancel() } }

  package var statistics: SubscriberStatistics {
    var statistics = state.statistics
    let now = committer.context.clock.monotonicMilliseconds()
    statistics.isConnected = !isRetired && state.isThere(at: now)
    statistics.callback = callback
    statistics.callbackAgeMilliseconds = callbackAtMilliseconds.map { now - $0 }
    return statistics
  }

  var presence: Presence {
    let now = committer.context.clock.monotonicMilliseconds()
    let hasCalled = heardAtMilliseconds.map { now - $0 < Self.absenceMilliseconds } ?? false
    let lacksServer = callback?.calls?.isAbsence == true
    return Presence(
      isAway: lacksServer || !(isAttached || hasCalled), hasReportedDisk: hasReportedDisk,
      listsBlobs: callback?.listing == nil)
  }

  /// Whether it has a connection at this very moment.
  package var isAttached: Bool { state.connection != nil }
  /// Unlike an open stream, an open poll may be one that its client has given up behind a proxy.
  var hasStream: Bool { state.hasStream }
  var chosenKinds: Set<EventKind>? { state.chosenKinds }
  var parkings: [UInt64: SubscriberState.Parking] { state.parkings }

  /// Call it before `attach`.
  func recallUnanswered() async throws(SidecarStoreError) {
    guard state.lacksUnanswered else { return }
    let context = committer.context
    var events = UnansweredEvents()
    if let stored = try await context.store.get([context.layout.unansweredEvents(name)])[0] {
      do { events = try UnansweredEvents(decoding: stored.value) } catch {
        logger.warning("the key \(stored.key) cannot be read (\(error)), so all parked events wait for `kick`")
      }
    }
    process(.recalled(events))
  }

  package func attach(_ connection: UInt64, _ subscription: Subscription, _ kind: AttachmentKind, _ sink: any EventSink)
  {
    guard !isRetired else { return sink.close(with: .refused(.fenced, "a newer connection has subscribed as \(name)")) }
    sinks[connection] = sink
    if callback != nil { callbackAtMilliseconds = committer.context.clock.monotonicMilliseconds() }
    let node = subscription.attachedSidecar ?? committer.roster.node
    process(.attached(connection: connection, subscription, kind, node: node, journal.bounds))
  }

  /// Answers with live entries. Each call continues after the last entry of the previous one, through the whole cache.
  private func sample(_ cache: String, _ count: Int, _ answer: Answer) async {
    do throws(SidecarStoreError) {
      var place = sampledThrough
      let live = try await janitors.livingKeys(of: cache, after: &place, count)
      sampledThrough = place
      answer(.ok(.sampled(state.statistics, live: live)))
    } catch {
      failures.note("entries cannot be read for a janitor", metadata: ["subscriber": "\(name)", "error": "\(error)"])
      answer(.refused(.unavailable, "the store does not answer; try again"))
    }
  }

  package func detach(_ connection: UInt64) {
    // A report outlasts a poll.
    if state.connection == connection, state.hasStream { janitors.forgetReport(from: name) }
    if state.connection == connection, !state.hasStream {
      heardAtMilliseconds = committer.context.clock.monotonicMilliseconds()
    }
    sinks[connection] = nil
    process(.detached(connection: connection))
  }

  /// Takes back the events of a poll whose client had gone before they were written.
  package func abandon(_ connection: UInt64) { process(.abandoned(connection: connection)) }

  /// `connection` is the one that sent the request, and must still be the subscriber's. It is nil for requests over
  /// HTTP.
  package func perform(_ op: SubscriberOp, connection: UInt64?, answer: @escaping Answer) {
    if let connection, state.connection != connection {
      return answer(.refused(.fenced, "a newer connection has subscribed as \(name)"))
    }
    heardAtMilliseconds = committer.context.clock.monotonicMilliseconds()
    if case .terminate(let sequence, let why) = op {
      logger.warning(
        "a subscriber has given up on an event; send `kick` to deliver the event again",
        metadata: ["subscriber": "\(name)", "sequence": "\(sequence)", "why": "\(why.prefix(200))"])
    }
    if case .callback(let report) = op { take(report) }
    if case .report(let report, _) = op, let warning = janitors.warning(about: report, in: state.scope) {
      failures.note("a server's disk report is ignored", metadata: ["subscriber": "\(name)", "why": "\(warning)"])
      var statistics = state.statistics
      statistics.warnings = [warning]
      return answer(.ok(.statistics(statistics)))
    }
    if case .report(let report, let wantedKeys) = op, state.scope.includes(report.cache) {
      if report.isOfServer, !exchange(&hasReportedDisk, with: true) { committer.context.limitsAreDue.ring() }
      let floor = janitors.take(
        report, from: name, workedThrough: state.workedThrough, postponed: state.postponed(in: report.cache),
        callback: callback)
      if wantedKeys > 0 {
        Task { await sample(report.cache, wantedKeys, answer) }
        return
      }
      if let floor {
        var statistics = state.statistics
        statistics.floorBytes = floor
        return answer(.ok(.statistics(statistics)))
      }
    }
    // The notification that the journal has grown may still be on its way.
    if let last = op.lastSettled, last > state.statistics.head { advanced() }
    let request = nextRequest
    nextRequest += 1
    answers[request] = answer
    if case .working(let sequence) = op, !state.isSettled(sequence) {
      if confirmations.add(request, for: sequence) { Task { await confirm() } }
    }
    for (request, message) in confirmations.take(overtakenBy: op) { answers.removeValue(forKey: request)?(message) }
    process(.op(op, request: request))
  }

  /// Returns the answer to each request.
  package func perform(_ ops: [SubscriberOp]) async -> [EventMessage] {
    await withCheckedContinuation { continuation in
      let sheet: AnswerSheet = AnswerSheet(count: ops.count) { continuation.resume(returning: $0) }
      for (index, op) in ops.enumerated() { perform(op, connection: nil) { sheet.fill(index, $0) } }
    }
  }

  private func take(_ report: CallbackReport) {
    if (report.listing == nil) != (callback?.listing == nil) { committer.context.limitsAreDue.ring() }
    callback = report
    callbackAtMilliseconds = committer.context.clock.monotonicMilliseconds()
    // As at the end of a stream.
    if report.calls?.isAbsence == true { janitors.forgetReport(from: name) }
  }

  /// Whether each of these deletions is still due, as `wip` would say.
  package func areDue(_ sequences: [UInt64]) async throws(SidecarStoreError) -> [Bool] {
    let verdicts: [UInt64: EventMessage] = try await verdicts(on: sequences)
    return sequences.map { sequence in
      guard case .ok? = verdicts[sequence] else { return false }
      return !state.isSettled(sequence)
    }
  }

  /// The store is read after the call has begun, so the result includes each hit and each pin that has been answered before.
  private func verdicts(on sequences: [UInt64]) async throws(SidecarStoreError) -> [UInt64: EventMessage] {
    var orders: [NumberedOrder] = []
    var others: [UInt64] = []
    for sequence in sequences {
      if let order = state.order(of: sequence) { orders.append((sequence, order)) } else { others.append(sequence) }
    }
    if !others.isEmpty {
      // Another sidecar may just have delivered the event.
      if others.max() ?? 0 > journal.head { try await journal.catchUp() }
      orders += try await journal.deletionOrders(among: others, in: state.scope)
    }
    let verdicts = zip(orders, try await journal.entries(of: orders)).map { numbered, stored in
      (numbered.sequence, numbered.order.confirmation(of: numbered.sequence, for: stored))
    }
    return Dictionary(verdicts) { first, _ in first }
  }

  /// Answers each `wip` from the store. Those that come during one read share the next.
  private func confirm() async {
    while let questions = confirmations.nextRound() {
      var verdicts: [UInt64: EventMessage] = [:]
      let sequences = questions.map(\.sequence)
      do throws(SidecarStoreError) {
        verdicts = try await self.verdicts(on: sequences)
      } catch {
        failures.note("evictions cannot be confirmed", metadata: ["subscriber": "\(name)", "error": "\(error)"])
        for sequence in sequences {
          verdicts[sequence] = .refused(.unavailable, "the store does not answer; try again")
        }
      }
      for (request, sequence) in questions {
        guard let provisional = confirmations.take(request) else { continue }
        answers.removeValue(forKey: request)?(verdicts[sequence] ?? provisional)
      }
    }
  }

  /// Called when the subscriber has connected to another sidecar, or has been forgotten there.
  package func fence() {
    isRetired = true
    janitors.forgetReport(from: name)
    process(.fenced)
  }

  /// Called when the subscriber's record is gone. Returns false if this service is removing it: that request has its
  /// own answer.
  package func forgotten() -> Bool {
    if isBeingForgotten { return false }
    fence()
    return true
  }

  package func learn(_ record: SubscriberRecord) { process(.learned(record)) }

  package func writable(_ connection: UInt64) { process(.writable(connection: connection)) }

  private func advanced() { process(.advanced(journal.bounds)) }

  /// An idle subscriber has no timer.
  private func startTimerIfNeeded(isCalm: Bool) {
    guard state.needsClock, !isRetired else { return }
    let milliseconds = isCalm ? calmMilliseconds : Self.tickMilliseconds.lowerBound
    guard milliseconds < timerMilliseconds ?? .max else { return }
    timerMilliseconds = milliseconds
    timerCount += 1
    Task { [weak self, timerCount, pause = committer.context.clock.pause] in
      try await pause(milliseconds)
      await self?.tick(timerCount)
    }
  }

  private var calmMilliseconds: Int64 {
    let range = Self.tickMilliseconds
    guard let next = state.nextClockTime else { return range.upperBound }
    return min(max(next - committer.context.clock.monotonicMilliseconds(), range.lowerBound), range.upperBound)
  }

  private func tick(_ timer: Int) {
    guard timer == timerCount else { return }
    timerMilliseconds = nil
    if !isRetired, committer.isRunning { process(.clock) }
  }

  package func heartbeat(_ connection: UInt64) {
    guard state.connection == connection, let sink = sinks[connection] else { return }
    sink.send(.heartbeat(head: journal.head, acknowledged: state.cursor.floor))
    if sink.flush() { process(.detached(connection: connection)) }
  }

  private func process(_ event: SubscriberEvent) {
    pending.append(event)
    guard !isProcessing else { return }
    isProcessing = true
    var touched: Set<UInt64> = []
    var isCalm = if case .clock = event { true } else { false }
    var index = 0
    while index < pending.count {
      let event = pending[index]
      index += 1
      var actions: [SubscriberAction] = []
      state.step(event, at: committer.context.clock.monotonicMilliseconds(), into: &actions)
      if !actions.isEmpty { isCalm = false }
      for action in actions { carryOut(action, touched: &touched) }
      if index == pending.count { flush(&touched) }
    }
    pending.removeAll(keepingCapacity: true)
    isProcessing = false
    startTimerIfNeeded(isCalm: isCalm)
  }

  private func flush(_ touched: inout Set<UInt64>) {
    for connection in touched {
      guard let sink = sinks[connection] else { continue }
      if sink.flush() {
        sinks[connection] = nil
        pending.append(.detached(connection: connection))
      } else if sink.isCongested {
        pending.append(.congested(connection: connection))
      }
    }
    touched = []
  }

  private func carryOut(_ action: SubscriberAction, touched: inout Set<UInt64>) {
    switch action {
    case .send(let connection, let message):
      guard let sink = sinks[connection] else { return }
      sink.send(message)
      touched.insert(connection)
    case .deliver(let connection, let events, let batch):
      guard let sink = sinks[connection] else { return }
      deliver(events, batch: batch, to: sink)
      touched.insert(connection)
    case .answer(let request, let message):
      if !confirmations.holdBack(message, to: request) { answers.removeValue(forKey: request)?(message) }
    case .read(let from, let limit, let scope): Task { await read(from: from, limit: limit, scope) }
    case .verify(let evictions): Task { await verify(evictions) }
    case .settle(let settlement): settle(settlement)
    case .keep(let request, let sequence, let entry, let ttl):
      Task { await keep(request: request, sequence, entry, ttl) }
    case .forget(let request): forget(request)
    case .close(let connection, let message): sinks.removeValue(forKey: connection)?.close(with: message)
    }
  }

  private func deliver(_ events: [EvictEvent], batch: Int, to sink: any EventSink) {
    if batch > 1 {
      for part in events.parts(of: batch) { sink.send(.evictBatch(Array(part))) }
    } else {
      for event in events { sink.send(.evict(event)) }
    }
    journal.delivered(events.lazy.filter { $0.attempt == 1 }.map(\.sequence))
  }

  private func read(from: UInt64, limit: Int, _ scope: SubscriberScope) async {
    do throws(SidecarStoreError) {
      var readings = try await journal.items(from: from, limit: limit).map {
        JournalReading(sequence: $0.sequence, item: $0.item, isDue: false)
      }
      try await journal.markDeletingCancels(in: &readings, scope, needsRefs: role.callback != nil)
      // The check must be the last read of the store, because it cannot see a hit that comes after it.
      try await check(&readings, scope)
      // A callback confirms each deletion later, so it may have one more read.
      if role.callback != nil { try await journal.addRefs(to: &readings) }
      process(.read(readings))
    } catch {
      failures.note("the journal cannot be read", metadata: ["subscriber": "\(name)", "error": "\(error)"])
      process(.readFailed)
    }
  }

  /// Marks the evictions in the scope that are due.
  private func check(
    _ readings: inout [JournalReading], _ scope: SubscriberScope
  ) async throws(SidecarStoreError) {
    var asked: [(sequence: UInt64, entry: EntryName)] = []
    var places: [Int] = []
    for (place, reading) in readings.enumerated() {
      guard case .evict(let entry, _, _, _, _, _, _) = reading.item, scope.includes(entry.cache) else { continue }
      asked.append((reading.sequence, entry))
      places.append(place)
    }
    guard let first = asked.first else { return }
    let revisions = try await journal.revisionsOfDue(asked, areNew: first.sequence > headAtStart)
    for (place, revision) in zip(places, revisions) {
      guard let revision else { continue }
      readings[place].isDue = true
      readings[place].recordRevision = revision
    }
  }

  private func verify(_ evictions: [CursorAdvance.Eviction]) async {
    do throws(SidecarStoreError) {
      let due = try await journal.areDue(evictions.map { ($0.sequence, $0.entry) })
      process(.verified(notDue: Set(zip(evictions, due).lazy.filter { !$1 }.map(\.0.sequence))))
    } catch {
      failures.note("evictions cannot be checked", metadata: ["subscriber": "\(name)", "error": "\(error)"])
      process(.readFailed)
    }
  }

  private func settle(_ settlement: CursorAdvance) {
    committer.enqueue(.settle(name: name, settlement) { await self.finish(settlement, $0) })
  }

  private func finish(
    _ settlement: CursorAdvance, _ result: Result<[EventMessage.StaleEvent], SidecarStoreError>
  ) {
    switch result {
    case .success(let stale): process(.settled(settlement, stale: stale))
    case .failure(let error):
      failures.note("acknowledgements could not be stored", metadata: ["subscriber": "\(name)", "error": "\(error)"])
      process(.unsettled(settlement))
    }
  }

  private func keep(request: UInt64, _ sequence: UInt64, _ known: EntryName?, _ ttl: Int64?) async {
    do throws(SidecarStoreError) {
      var entry = known
      if entry == nil, let found = try await journal.items(from: sequence, limit: 1).first, found.sequence == sequence {
        entry = found.item.eviction(sequence: sequence)?.entry
      }
      guard let entry, state.scope.includes(entry.cache) else {
        process(.kept(request: request, sequence: sequence, .unknown))
        return
      }
      let outcome = try await committer.keep(entry, sequence: sequence, ttlMilliseconds: ttl)
      // A janitor keeps a file for many reasons, and its vetoes must not hide that the reports are missing.
      if outcome == .kept, !role.isJanitor, !janitors.isJanitor(name, of: entry.cache) {
        committer.context.metrics.countVeto(in: entry.cache)
      }
      process(.kept(request: request, sequence: sequence, outcome))
    } catch {
      failures.note(
        "a subscriber's request to keep an entry could not be stored",
        metadata: ["subscriber": "\(name)", "error": "\(error)"])
      process(.kept(request: request, sequence: sequence, .failed))
    }
  }

  private func forget(_ request: UInt64) {
    let answer = answers.removeValue(forKey: request)
    isBeingForgotten = true
    committer.enqueue(.forget(name: name) { await self.finishForget(answer, $0) })
  }

  private func finishForget(_ answer: Answer?, _ result: Result<Void, SidecarStoreError>) {
    switch result {
    case .success:
      janitors.forgetReport(from: name)
      onForget(name)
      answer?(.ok(.plain(op: "unsub")))
      guard let connection = state.connection, let sink = sinks.removeValue(forKey: connection) else { return }
      sink.close(with: nil)
      process(.detached(connection: connection))
    case .failure(let error):
      isBeingForgotten = false
      failures.note("a subscriber could not be removed", metadata: ["subscriber": "\(name)", "error": "\(error)"])
      answer?(.refused(.unavailable, "the store did not accept the change; try again"))
    }
  }
}
