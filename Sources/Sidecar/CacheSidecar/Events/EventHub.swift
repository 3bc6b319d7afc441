import DeliveryCore
import HostSupport
import Keyspace
import Logging
import Primitives
import Synchronization

/// Manages the subscribers of this sidecar. It follows the directory of all subscribers, serves those that connect
/// here, and trims the journal.
///
/// A subscriber is served by the sidecar to which it connected last. That sidecar writes itself into the subscriber's
/// record, and the previous one sees this and closes its connection.
package final class EventHub: Sendable {
  /// The maximum number of subscribers. Each has a record and a state in memory.
  package static let maxSubscribers = 4_000
  private static let sweepMilliseconds: Int64 = 5_000
  /// Lets an attached sidecar move to another member.
  private static let returnMilliseconds: Int64 = 3_000

  let context: SidecarContext
  let journal: JournalWriter
  let roster: SubscriberRoster
  package let timing: StreamOutlet.Timing
  package let leaderWatch: LeaderWatch
  let holders: NameHolders
  let pins: PinCheck
  let waitingCallbacks = Mutex(WaitingCallbacks())
  let expiringNames: ExpiringNames
  private let committer: AcknowledgementCommitter
  private let janitors: JanitorReports
  private let logger: Logger
  private let failures: FailureLog
  private let services = Mutex<[String: SubscriberService]>([:])
  private let turns = Mutex(NameTurns())
  private let connections = Atomic<UInt64>(0)

  init(committer: AcknowledgementCommitter, janitors: JanitorReports, timing: StreamOutlet.Timing, logger: Logger) {
    (context, journal, roster) = (committer.context, committer.journal, committer.roster)
    self.committer = committer
    self.janitors = janitors
    self.timing = timing
    self.logger = logger
    failures = FailureLog(logger)
    leaderWatch = LeaderWatch(context: context)
    holders = NameHolders(context: context)
    pins = PinCheck(context: context, rules: committer.decider.rules)
    expiringNames = ExpiringNames(context: context)
  }

  /// Serves subscribers until cancelled.
  package func run() async {
    await withDiscardingTaskGroup { group in
      group.addTask { await self.committer.run() }
      group.addTask { await self.followDirectory() }
      group.addTask { await self.sweep() }
      group.addTask { await self.leaderWatch.run() }
      group.addTask { await self.endAbsentNames() }
    }
    services.withLock { $0 = [:] }
  }

  /// Returns the subscriber that belongs to a consumer of this name on this node. If it is not known, the directory is
  /// read again, because the consumer may just have subscribed at another sidecar.
  package func serviceOfConsumer(_ name: String, at sidecar: String? = nil) async throws(OpFailure) -> SubscriberService
  {
    if let service = knownServiceOfConsumer(name, at: sidecar) { return service }
    _ = try await asking { () async throws(SidecarStoreError) in try await self.readDirectory() }
    if let service = knownServiceOfConsumer(name, at: sidecar) { return service }
    throw OpFailure(.nosub, "there is no subscriber \(name)")
  }

  private func knownServiceOfConsumer(_ name: String, at sidecar: String?) -> SubscriberService? {
    serviceIfKnown(name) ?? serviceIfKnown(roster.localName(name, at: sidecar))
  }

  /// Reads the journal's head if an acknowledged event is newer: another sidecar may just have delivered it.
  package func catchUp(through sequence: UInt64?) async throws(OpFailure) {
    guard let sequence, sequence > journal.head else { return }
    try await asking { () async throws(SidecarStoreError) in try await self.journal.catchUp() }
  }

  func asking<Value>(_ body: () async throws(SidecarStoreError) -> Value) async throws(OpFailure) -> Value {
    do { return try await body() } catch {
      failures.note("the store cannot be asked for subscribers", metadata: ["error": "\(error)"])
      throw OpFailure(.unavailable, "the store does not answer; try again")
    }
  }

  package var directory: SubscriberDirectory { roster.directory }

  /// Returns the statistics of every subscriber, sorted by name, for `/metrics` and `/v1/status`. If another sidecar
  /// serves a subscriber, only its record is known.
  package func statistics() async -> [SubscriberStatistics] {
    var result: [SubscriberStatistics] = []
    for (name, record) in directory.records.sorted(by: { $0.key < $1.key }) {
      if let service = services.withLock({ $0[name] }) {
        result.append(await service.statistics)
      } else {
        result.append(
          SubscriberStatistics(
            name: name, isConnected: false, isPaused: false, head: journal.head, acknowledged: record.cursor.floor,
            unacknowledged: 0, parked: record.parked.count, redelivered: 0))
      }
    }
    return result
  }

  /// Whether the subscriber last connected to another sidecar, or to this one in an earlier run.
  package func isServedElsewhere(_ record: SubscriberRecord) -> Bool {
    record.owner != 0 && record.owner != committer.owner
  }

  /// The subscribers with `expire=`. It takes a few seconds until those of other sidecars are known.
  package var expiringSubscribers: Set<String> { expiringNames.names.filter { !$0.hasPrefix(CallbackMark.prefix) } }

  /// Another connection has taken this name from a program that was waiting for events.
  package func noteDisplaced(_ name: String) {
    turns.withLock { $0.noteDisplaced(name, at: context.clock.monotonicMilliseconds()) }
  }

  /// See `Checkup.sharedNames`.
  package var sharedNames: [String: String] {
    turns.withLock { $0.shared(at: context.clock.monotonicMilliseconds()) }.mapValues { $0.joined(separator: ", ") }
  }

  /// See `Checkup.Cache.hasTemporaryRoots`.
  package func hasTemporaryRoots(_ cache: String) -> Bool {
    expiringNames.names.contains { SubscriberRole($0).machine(withRootOf: cache) != nil }
  }

  /// The number by which the records of subscribers name this process.
  package var owner: UInt64 { committer.owner }

  package func newConnection() -> UInt64 { connections.add(1, ordering: .relaxed).newValue }

  // MARK: subscribers by name

  func serviceIfKnown(_ name: String) -> SubscriberService? {
    services.withLock { services in
      if let service = services[name] { return service }
      guard let record = roster.directory.records[name] else { return nil }
      let service = makeService(name, record)
      services[name] = service
      return service
    }
  }

  private func makeService(_ name: String, _ record: SubscriberRecord) -> SubscriberService {
    SubscriberService(name: name, record: record, committer: committer, janitors: janitors, logger: logger) {
      [weak self] name in
      self?.services.withLock { $0[name] = nil }
      self?.roster.changes.ring()
    }
  }

  /// Returns the subscriber that this subscription names. A new name gets a record, which is committed before this
  /// returns. From then on evictions wait for it.
  package func service(for subscription: Subscription) async throws(OpFailure) -> SubscriberService {
    let name = cursorName(of: subscription)
    guard Subscription.isValidName(name) else {
      throw OpFailure(
        .nosub, "\(name) is not a valid subscriber name: a node's name has only letters, digits and . _ - : @")
    }
    let known = directory.records[name]
    if let record = known {
      if subscription.narrows(record.scope) { try await narrow(name, for: subscription) }
    } else {
      guard directory.records.count < Self.maxSubscribers else {
        throw OpFailure(.nosub, "there are \(Self.maxSubscribers) subscribers already")
      }
      let floor = subscription.start == .now ? journal.head : journal.first - 1
      // A record without a holder would be free for every role.
      try await hold(name, for: subscription.role)
      let record = SubscriberRecord(
        epoch: journal.epoch, scope: subscription.scope, start: floor + 1, cursor: SubscriberCursor(floor: floor),
        owner: committer.owner)
      try await commit { .create(name: name, record, $0) }
    }
    // Another subscription may have created the name at the same moment. A cursor counts the events outside its scope
    // as passed, so another scope would never receive them.
    if let scope = directory.records[name]?.scope, scope != subscription.scope {
      if let role = subscription.role { try await checkHolder(of: name, against: role) }
      throw OpFailure(
        .nosub,
        "\(name) is subscribed to \(scope.text): forget it first (leasehold forget \(name)), or take another name")
    }
    try await hold(name, for: subscription.role)
    let service = try await claim(name)
    waitingCallbacks.withLock { $0.remove(subscription.name) }
    try await asking { () async throws(SidecarStoreError) in try await service.recallUnanswered() }
    let displaces = await service.hasStream
    let machine = subscription.attachedSidecar ?? roster.node
    turns.withLock { $0.note(name, from: machine, displaces: displaces, at: context.clock.monotonicMilliseconds()) }
    try await asking { () async throws(SidecarStoreError) in
      try await self.expiringNames.note(name, expiresAfter: subscription.expireMilliseconds, isNew: known == nil)
    }
    return service
  }

  /// A name that is narrowed keeps its one cursor, even if the cache has one for each node.
  private func cursorName(of subscription: Subscription) -> String {
    if subscription.chosenKinds != nil, let scope = directory.records[subscription.name]?.scope {
      if scope == subscription.scope || subscription.narrows(scope) { return subscription.name }
    }
    return roster.cursorName(subscription.name, in: subscription.cache, at: subscription.attachedSidecar)
  }

  /// From now on, only the evictions that the subscription asks for wait for this name. It keeps its position.
  private func narrow(_ name: String, for subscription: Subscription) async throws(OpFailure) {
    try await hold(name, for: subscription.role)
    if case .cache(let cache) = subscription.scope, context.caches[cache] == nil {
      throw OpFailure(.nosub, "no cache is called \(cache.prefix(40)), so \(name) stays subscribed to all caches")
    }
    try await commit { .narrow(name: name, subscription.scope, $0) }
    await dropService(name)
    roster.changes.ring()
    logger.info(
      "a subscriber to all caches is now limited to \(subscription.scope.text)", metadata: ["subscriber": "\(name)"])
  }

  /// The same subscription with a warning if this sidecar does not have its cache. Another sidecar may have it.
  package func checked(_ subscription: Subscription) -> Subscription {
    guard let cache = subscription.cache, context.caches[cache] == nil else { return subscription }
    var checked = subscription
    let names = context.caches.keys.sorted().joined(separator: ", ")
    checked.warnings.append("no cache is called \(cache.prefix(40)), so no events may come; configured: \(names)")
    return checked
  }

  /// Nil if the subscriber has not come to this sidecar.
  func presence(of name: String) async -> SubscriberService.Presence? { await services.withLock { $0[name] }?.presence }

  /// Nil if the subscriber has not connected to this sidecar.
  func kinds(of name: String) async -> Set<EventKind>? { await services.withLock { $0[name] }?.chosenKinds }

  func isConnectedHere(_ name: String) async -> Bool {
    await services.withLock { $0[name] }?.isAttached ?? false
  }

  /// Forgets the janitor of a temporary sidecar whose connection has ended, unless it is back at once. It compares its
  /// folder with the entries when it returns, so no eviction has to wait for it.
  package func endTemporaryJanitor(_ name: String, of cache: String) async {
    do {
      try await context.clock.pause(Self.returnMilliseconds)
      guard directory.records[name]?.owner == owner, await !isConnectedHere(name) else { return }
      try await expiringNames.noteTemporaryRoot(of: cache)
      try await remove(name)
    } catch {
      failures.note(
        "a temporary janitor stays until it expires", metadata: ["subscriber": "\(name)", "error": "\(error)"])
    }
  }

  private func remove(_ name: String) async throws(OpFailure) {
    try await commit { .forget(name: name, $0) }
    await dropService(name)
    roster.changes.ring()
  }

  /// Forgets a name that has been away for its `expire`.
  func end(_ name: String) async throws(OpFailure) {
    guard directory.records[name] != nil else { return }
    try await remove(name)
    logger.info(
      "a subscriber was disconnected for longer than its expire= option allows, and has been removed",
      metadata: ["subscriber": "\(name)"])
  }

  /// Makes this sidecar serve the name. The previous connection ends, here or at another sidecar.
  private func claim(_ name: String) async throws(OpFailure) -> SubscriberService {
    // Read the record first. A late report that another sidecar has owned it would otherwise end the new connection.
    try await asking { () async throws(SidecarStoreError) in try await self.roster.reload([name]) }
    let result = await withCheckedContinuation { continuation in
      committer.enqueue(.claim(name: name) { continuation.resume(returning: $0) })
    }
    switch result {
    case .failure(let error):
      throw refusal(
        logging: "the store did not accept a subscriber's new connection",
        metadata: ["subscriber": "\(name)", "error": "\(error)"])
    case .success(nil):
      await dropService(name)
      throw OpFailure(.nosub, "\(name) has been forgotten meanwhile; subscribe again")
    case .success(let claimed?):
      // The state in memory may be older than what the subscriber has done at the other sidecar.
      if claimed.wasElsewhere { await dropService(name) }
      guard let service = serviceIfKnown(name) else {
        throw OpFailure(.nosub, "\(name) has been forgotten meanwhile; subscribe again")
      }
      return service
    }
  }

  private func dropService(_ name: String) async {
    let service = services.withLock { services in
      defer { services[name] = nil }
      return services[name]
    }
    await service?.fence()
  }

  private func commit(
    _ request: (@escaping AcknowledgementCommitter.Completion<Void>) -> AcknowledgementCommitter.Request
  ) async throws(OpFailure) {
    let result = await withCheckedContinuation { continuation in
      committer.enqueue(request { continuation.resume(returning: $0) })
    }
    if case .failure(let error) = result {
      throw refusal(logging: "a subscription could not be stored", metadata: ["error": "\(error)"])
    }
  }

  /// A subscription may still be on its way when the sidecar stops. The store has not failed then, so nothing is logged.
  private func refusal(logging message: Logger.Message, metadata: Logger.Metadata) -> OpFailure {
    guard committer.isRunning else { return OpFailure(.unavailable, "the sidecar is stopping; try again") }
    failures.note(message, metadata: metadata)
    return OpFailure(.unavailable, "the store did not accept the subscription; try again")
  }

  // MARK: the directory of all sidecars

  /// Returns the revision at which the directory was read.
  private func readDirectory() async throws(SidecarStoreError) -> Int64 {
    try await roster.readAll { name, record in await self.tell(name, record) }
  }

  /// Reads the directory if the watch has not yet told of a new subscriber.
  func learnNewSubscribers() async throws(SidecarStoreError) {
    guard !context.clock.isAlone, let stored = try await context.store.get([context.layout.roster])[0] else { return }
    if stored.modRevision > directory.rosterRevision { _ = try await readDirectory() }
  }

  private func learn(_ stored: KeyRecord) async throws(SidecarStoreError) {
    if stored.key == context.layout.roster {
      if stored.modRevision > directory.rosterRevision { try await roster.readCallbackMarks() }
      return roster.learnRoster(revision: stored.modRevision)
    }
    let name = try roster.name(of: stored.key)
    await learn(try roster.record(stored), of: name, revision: stored.modRevision)
  }

  private func learn(_ record: SubscriberRecord?, of name: String, revision: Int64) async {
    if roster.learn(record, of: name, revision: revision) { await tell(name, record) }
  }

  /// Passes the record to the subscriber's service on this sidecar, or ends the service if another sidecar has taken
  /// over.
  private func tell(_ name: String, _ record: SubscriberRecord?) async {
    if record == nil { turns.withLock { $0.forget(name) } }
    guard let service = services.withLock({ $0[name] }) else { return }
    guard let record else {
      if await service.forgotten() { services.withLock { $0[name] = nil } }
      return
    }
    if record.owner == committer.owner || record.owner == 0 {
      await service.learn(record)
    } else {
      if await service.isAttached {
        noteDisplaced(name)
      }
      await dropService(name)
    }
  }

  // MARK: background tasks

  private func followDirectory() async {
    await context.clock.retrying("reading the subscribers from the store failed; trying again", logger) {
      let revision = try await readDirectory()
      for try await batch in context.store.watch(
        prefix: context.layout.allSubscribers, from: revision + 1, telling: .changes)
      {
        for event in batch.events {
          switch event.kind {
          case .put: try await learn(event.record)
          case .delete: await learn(nil, of: try roster.name(of: event.record.key), revision: event.record.modRevision)
          }
        }
      }
      throw SidecarStoreError.unavailable("the watch on subscribers has ended")
    }
  }

  private func endAbsentNames() async {
    await context.clock.retrying("expired subscribers could not be removed", logger) {
      try await expiringNames.run(for: self)
    }
  }

  /// One of several sidecars is enough to trim the journal, so the evictor does it.
  private func sweep() async {
    var sweeper = JournalSweeper(committer)
    await context.clock.retrying("old events could not be removed from the journal", logger) {
      while !Task.isCancelled {
        if context.metrics.snapshot.isEvictor { try await sweeper.sweep() }
        await roster.changes.wait(atMostMilliseconds: Self.sweepMilliseconds, on: context.clock)
      }
    }
  }
}

extension SubscriberScope {
  fileprivate var text: String {
    switch self {
    case .allCaches: "all caches"
    case .noCache: "events without evictions"
    case .cache(let name): "the cache \(name)"
    }
  }
}
