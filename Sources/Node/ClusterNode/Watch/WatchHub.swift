import Keyspace
import NIOCore
import Primitives

/// The watches of one event loop: matches applied events against them and sends them.
///
/// A watch is either *up to date* (in `current`) and receives batches from the inbox, or *behind* (in `behind`) and
/// reads history page by page, in rounds that all of these watches share (see `WatchCatchUp`). It falls behind when its
/// client has no room for an event, and is up to date again when history contains nothing more for it. Both changes
/// happen on the event loop between two batches. The inbox starts to listen before a round copies the keyspace, so no
/// event is missed or sent twice.
///
/// Everything but `inbox` and `wake` is bound to the event loop.
final class WatchHub: @unchecked Sendable {
  /// Events to process before other tasks get a turn on the event loop.
  private static let turnEvents = 1_000
  private static let turnBytes = 1 << 20
  /// Interval for checking clients without room, in case no session reports that it has drained.
  private static let pollInterval = TimeAmount.milliseconds(100)

  private static let crowd = 16
  private static let gatherTime = TimeAmount.milliseconds(2)

  let eventLoop: any EventLoop
  let inbox: WatchInbox
  let counters: WatchCounters
  private(set) weak var applied: AppliedState?

  let current = WatchRoster(readsHistory: false)
  let behind = WatchRoster(readsHistory: true)
  private var sessions: [ObjectIdentifier: NodeWatchSession] = [:]
  /// Number of sessions that share the budget for unread bytes.
  private var budgetSessions = 0
  /// Unread bytes that each of these sessions may have.
  private(set) var sharedBacklogBytes = Limits.maxWatchStreamBacklogBytes

  /// Events from the inbox. Those before `queueStart` have been matched.
  private var queue: [KeyspaceEvent] = []
  private var queueStart = 0
  private var queueRevision: Int64 = 0
  private var announcedCompaction: Int64?
  private var isDrainScheduled = false
  var isCatchUpScheduled = false
  private var isPollScheduled = false
  private var isGathering = false
  /// Position at which the next round through watches of single keys starts.
  var catchUpTurn = 0
  /// Number of the last page of history.
  var pageNumber = 0

  /// Watches that are up to date have received all events up to this revision.
  private(set) var position: Int64 = 0
  private var progressWaiters: [NodeWatchSession] = []

  init(eventLoop: any EventLoop, applied: AppliedState, counters: WatchCounters) {
    self.eventLoop = eventLoop
    self.applied = applied
    self.counters = counters
    inbox = WatchInbox(counters: counters)
  }

  /// Callable from any thread.
  func wake() { eventLoop.execute { self.drain() } }

  // MARK: Sessions and their watches

  func open(_ session: NodeWatchSession) {
    sessions[ObjectIdentifier(session)] = session
    if session.sharesBudget { changeBudgetSessions(by: 1) }
  }

  func close(_ session: NodeWatchSession) {
    guard sessions.removeValue(forKey: ObjectIdentifier(session)) != nil else { return }
    if session.sharesBudget { changeBudgetSessions(by: -1) }
    progressWaiters.removeAll { $0 === session }
    restIfIdle()
  }

  private func changeBudgetSessions(by change: Int) {
    budgetSessions += change
    let share = Limits.maxWatchBacklogBytesPerLoop / max(budgetSessions, 1)
    sharedBacklogBytes = min(max(share, Limits.minWatchStreamBacklogBytes), Limits.maxWatchStreamBacklogBytes)
  }

  /// Starts a watch and returns the keyspace's revision at that moment.
  func add(_ request: WatchRequest, of session: NodeWatchSession) -> (watch: HubWatch, revision: Int64)? {
    guard let applied else { return nil }
    let revision = applied.withLock { contents in
      inbox.listen()
      contents.watches.count(request, by: 1)
      return contents.machine.keyspace.revision
    }
    let isBehind = request.startRevision != 0 && request.startRevision <= revision
    let next = isBehind ? request.startRevision : max(request.startRevision, revision + 1)
    let watch = HubWatch(request, session: session, next: next, isBehind: isBehind)
    if isBehind {
      enterBehind(watch)
      scheduleCatchUp()
    } else {
      current.add(watch)
    }
    return (watch, revision)
  }

  func remove(_ watch: HubWatch) {
    if watch.request.wantsPrevious { applied?.withLock { $0.watches.count(watch.request, by: -1) } }
    if watch.isBehind { leaveBehind(watch) } else { current.remove(watch) }
  }

  func restIfIdle() {
    if current.isEmpty, behind.isEmpty { inbox.stopListening() }
  }

  private func enterBehind(_ watch: HubWatch) {
    watch.isBehind = true
    behind.add(watch)
    watch.session.behindCount += 1
    counters.slow(1)
  }

  private func leaveBehind(_ watch: HubWatch) {
    behind.remove(watch)
    watch.session.behindCount -= 1
    counters.slow(-1)
  }

  /// Moves a watch to `current`, because history up to `revision` contains nothing more for it.
  func catchesUp(_ watch: HubWatch, at revision: Int64) {
    leaveBehind(watch)
    watch.isBehind = false
    // The watch may start in the future.
    watch.next = max(watch.next, revision + 1)
    watch.session.progressTarget = max(watch.session.progressTarget, revision)
    current.add(watch)
  }

  /// - Parameter next: the first revision that could not be sent to the watch.
  private func fallsBehind(_ watch: HubWatch, next: Int64) {
    current.remove(watch)
    watch.next = max(watch.next, next)
    enterBehind(watch)
  }

  // MARK: Batches

  func drain() {
    isDrainScheduled = false
    let takesMail = queue.isEmpty
    if takesMail { takeMail() }
    tellCurrent(nextChunk())
    if !queue.isEmpty || (!takesMail && inbox.hasMail) {
      scheduleDrain()
    } else if let compactRevision = announcedCompaction {
      announcedCompaction = nil
      for session in sessions.values { session.announceCompaction(at: compactRevision) }
    }
    answerProgress()
    // While every watch reads history, batches are useless. A round listens again before it copies the keyspace.
    if current.isEmpty, queue.isEmpty { inbox.stopListening() }
  }

  private func scheduleDrain() {
    guard !isDrainScheduled else { return }
    isDrainScheduled = true
    eventLoop.execute { self.drain() }
  }

  private func takeMail() {
    let mail = inbox.take()
    if let start = mail.gapStart {
      for group in Array(current.allGroups) {
        for watch in group.members { fallsBehind(watch, next: start) }
      }
      scheduleCatchUp()
    }
    if let compactRevision = mail.compactRevision { announcedCompaction = compactRevision }
    guard let last = mail.batches.last else { return }
    queue = mail.batches.count == 1 ? last.events : mail.batches.flatMap(\.events)
    queue = queue.withPreviousOfEarlierRevisions()
    queueStart = 0
    queueRevision = last.revision
  }

  /// Returns complete revisions from the queue, about as many events as one turn should handle.
  private func nextChunk() -> ArraySlice<KeyspaceEvent> {
    var end = queueStart
    var bytes = 0
    while end < queue.count {
      let begins = end == queueStart || queue[end].record.modRevision != queue[end - 1].record.modRevision
      if begins, end - queueStart >= Self.turnEvents || bytes >= Self.turnBytes { break }
      bytes += queue[end].approximateBytes
      end += 1
    }
    return queue[queueStart..<end]
  }

  private func tellCurrent(_ chunk: ArraySlice<KeyspaceEvent>) {
    guard let last = chunk.last else { return }
    let isLast = chunk.endIndex == queue.count
    let revision = isLast ? queueRevision : last.record.modRevision
    var withoutRoom: [(watch: HubWatch, next: Int64)] = []
    var told = 0
    current.match(chunk, revision: revision) { group, events in
      for watch in group.members {
        guard !watch.isOver, let own = events.from(watch.next) else { continue }
        if watch.session.hasRoom {
          watch.session.tell(watch, own)
          told += own.events.count
        } else {
          withoutRoom.append((watch, own.firstRevision))
        }
      }
    }
    counters.told(told)
    counters.pending(-chunk.count)
    position = revision
    queueStart = chunk.endIndex
    if isLast {
      queue = []
      queueStart = 0
    }
    for (watch, next) in withoutRoom where !watch.isOver {
      fallsBehind(watch, next: next)
      watch.session.awaitRoom()
    }
    if !withoutRoom.isEmpty { pollForRoom() }
  }

  // MARK: Clients without room

  /// Call it when a session's client has taken the data that was sent.
  ///
  /// If many watches lag, the round waits a little until other clients have room as well, because they share it.
  func hasDrained(_ session: NodeWatchSession) {
    guard session.behindCount > 0 else { return }
    if behind.count < Self.crowd {
      scheduleCatchUp()
    } else if !isCatchUpScheduled, !isGathering {
      isGathering = true
      eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: Self.gatherTime) {
        self.isGathering = false
        self.scheduleCatchUp()
      }
    }
  }

  func pollForRoom() {
    guard !isPollScheduled else { return }
    isPollScheduled = true
    eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: Self.pollInterval) {
      self.isPollScheduled = false
      guard self.applied != nil else { return }
      let waiting = self.sessions.values.filter { $0.behindCount > 0 }
      if waiting.contains(where: \.hasRoom) { self.scheduleCatchUp() }
      if waiting.contains(where: { !$0.hasRoom }) { self.pollForRoom() }
    }
  }

  func scheduleCatchUp() {
    guard !isCatchUpScheduled else { return }
    isCatchUpScheduled = true
    eventLoop.execute { self.catchUp() }
  }

  // MARK: Progress

  /// Reports progress to the session when all its watches have received everything that is applied now.
  func requestProgress(_ session: NodeWatchSession) {
    progressWaiters.append(session)
    session.progressTarget = max(session.progressTarget, synchronize())
    answerProgress()
  }

  /// Returns the current revision. If no events are on their way, watches that are up to date have reached it too.
  func synchronize() -> Int64 {
    guard let applied else { return position }
    let (revision, isIdle) = applied.withLock { ($0.machine.keyspace.revision, inbox.isEmpty) }
    if isIdle, queue.isEmpty { position = max(position, revision) }
    return revision
  }

  func answerProgress() {
    guard !progressWaiters.isEmpty else { return }
    // The sink may request progress again, or close a session, during the call.
    let waiting = progressWaiters
    progressWaiters = []
    for session in waiting where sessions[ObjectIdentifier(session)] != nil {
      if session.behindCount == 0, position < session.progressTarget { _ = synchronize() }
      if session.behindCount == 0, position >= session.progressTarget {
        session.sink.progress(revision: position)
      } else {
        progressWaiters.append(session)
      }
    }
  }
}
