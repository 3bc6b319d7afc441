import Keyspace
import Logging
import NIOCore
import Primitives
import SidecarCore
import Synchronization

/// Removes items from the journal that no subscriber needs.
package protocol JournalTrimming: Sendable {
  /// Removes items below `sequence`, which are not read again. Only whole chunks are removed, so some items may stay.
  func trim(below sequence: UInt64) async throws(SidecarStoreError)
}

/// Manages the subscribers of this sidecar. It follows the directory of all subscribers, serves those that connect
/// here, wakes them when the journal grows, runs their timers, and trims the journal.
///
/// A subscriber is served by the sidecar to which it connected last. That sidecar writes itself into the subscriber's
/// record, and the previous one sees this and closes its connection.
package final class EventHub: Sendable {
  package struct Options: Sendable {
    /// The name of this node in `hello`.
    package var node = "sidecar"
    package var stallMilliseconds = Limits.stalledSubscriberMilliseconds
    package var heartbeatMilliseconds = Limits.eventHeartbeatMilliseconds
    /// Subscribers that evictions of a cache wait for, even if they have not subscribed yet.
    package var policyNames: [String: Set<String>] = [:]
    /// Whether this sidecar trims the journal. One of several sidecars is enough.
    package var isSweeper: @Sendable () -> Bool = { true }

    package init() {}
  }

  /// The maximum number of subscribers. Each has a record and a state in memory.
  package static let maxSubscribers = 1_000
  private static let clockInterval = Duration.milliseconds(100)
  private static let sweepInterval = Duration.seconds(5)
  private static let rereadDelay = Duration.milliseconds(500)

  package let options: Options
  let logger: Logger
  private let failures: FailureLog
  let store: any SidecarStore
  let layout: StoreLayout
  let journal: any EvictionJournal
  private let outcomes: any EvictionOutcomes
  private let trimming: (any JournalTrimming)?
  private let settlements: AcknowledgementQueue
  private let services = Mutex<[String: SubscriberService]>([:])
  private let connections = Mutex<UInt64>(0)
  /// Caches for which the consumer on each node has its own cursor.
  private let cachesByNode = Mutex<Set<String>>([])
  private let tasks = Mutex<[Task<Void, Never>]>([])
  private let loadedRevision = Mutex<Int64>(0)
  private let wakes: AsyncStream<Void>
  private let wake: AsyncStream<Void>.Continuation
  private let sweeps: AsyncStream<Void>
  private let requestSweep: AsyncStream<Void>.Continuation

  /// Loads every subscriber's record. Throws when the store cannot be read or a record cannot be understood.
  package static func load(
    store: any SidecarStore, layout: StoreLayout, journal: any EvictionJournal, outcomes: any EvictionOutcomes,
    trimming: (any JournalTrimming)?, options: Options, logger: Logger
  ) async throws(SidecarStoreError) -> EventHub {
    let hub = EventHub(
      store: store, layout: layout, journal: journal, outcomes: outcomes, trimming: trimming, options: options,
      logger: logger)
    let revision = try await hub.readDirectory()
    hub.loadedRevision.withLock { $0 = revision }
    return hub
  }

  private init(
    store: any SidecarStore, layout: StoreLayout, journal: any EvictionJournal, outcomes: any EvictionOutcomes,
    trimming: (any JournalTrimming)?, options: Options, logger: Logger
  ) {
    self.options = options
    self.logger = logger
    failures = FailureLog(logger)
    self.store = store
    self.layout = layout
    self.journal = journal
    self.outcomes = outcomes
    self.trimming = trimming
    settlements = AcknowledgementQueue(
      store: store, layout: layout, journal: journal, outcomes: outcomes,
      directory: SubscriberDirectory(policyNames: options.policyNames))
    (wakes, wake) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    (sweeps, requestSweep) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
  }

  package func start() {
    let wake = wake
    journal.onAdvance { wake.yield() }
    let settlements = settlements
    // Evictions give way to callers, who wait for an answer.
    let started = [
      Task(priority: .utility) { await settlements.run() },
      Task(priority: .utility) { await self.followJournal() },
      Task(priority: .utility) { await self.followDirectory() },
      Task(priority: .utility) { await self.keepTime() },
      Task(priority: .utility) { await self.sweep() },
    ]
    tasks.withLock { $0 += started }
    requestSweep.yield()
  }

  package func stop() {
    let running = tasks.withLock { tasks in
      defer { tasks = [] }
      return tasks
    }
    for task in running { task.cancel() }
  }

  /// Sets the subscribers that evictions wait for, after a change of policy.
  package func setPolicyNames(_ names: [String: Set<String>]) {
    settlements.setPolicyNames(names)
    requestSweep.yield()
  }

  /// Sets the caches whose consumers have their cursors under `NAME@NODE`.
  package func setCachesByNode(_ caches: Set<String>) { cachesByNode.withLock { $0 = caches } }

  /// The name under which the consumer's cursor is kept.
  private func cursorName(of subscription: Subscription) -> String {
    let name = subscription.name
    guard let cache = subscription.cache, cachesByNode.withLock({ $0.contains(cache) }) else { return name }
    return Self.cursorName(name, on: options.node)
  }

  package static func cursorName(_ name: String, on node: String) -> String { "\(name)@\(node)" }

  /// Returns the subscriber that belongs to a consumer of this name on this node. If it is not known, the directory is
  /// read again, because the consumer may just have subscribed at another sidecar.
  func serviceOfConsumer(_ name: String) async throws(OpFailure) -> SubscriberService {
    if let service = knownServiceOfConsumer(name) { return service }
    _ = try await asking { () async throws(SidecarStoreError) in try await self.readDirectory() }
    if let service = knownServiceOfConsumer(name) { return service }
    throw OpFailure(.nosub, "there is no subscriber \(name)")
  }

  private func knownServiceOfConsumer(_ name: String) -> SubscriberService? {
    serviceIfKnown(name) ?? serviceIfKnown(Self.cursorName(name, on: options.node))
  }

  /// Reads the journal's head if an acknowledged event is newer: another sidecar may just have delivered it.
  func catchUp(through sequence: UInt64?) async throws(OpFailure) {
    guard let sequence, sequence > journal.head else { return }
    try await asking { () async throws(SidecarStoreError) in try await self.journal.catchUp() }
  }

  private func asking<Value>(_ body: () async throws(SidecarStoreError) -> Value) async throws(OpFailure) -> Value {
    do { return try await body() } catch {
      failures.note("the store cannot be asked for subscribers", metadata: ["error": "\(error)"])
      throw OpFailure(.unavailable, "the store does not answer; ask again")
    }
  }

  package var directory: SubscriberDirectory { settlements.directory }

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
  func isServedElsewhere(_ record: SubscriberRecord) -> Bool { record.owner != 0 && record.owner != settlements.owner }

  func newConnection() -> UInt64 {
    connections.withLock { last in
      last += 1
      return last
    }
  }

  var timing: StreamOutlet.Timing {
    StreamOutlet.Timing(
      stallMilliseconds: options.stallMilliseconds, heartbeatMilliseconds: options.heartbeatMilliseconds)
  }

  // MARK: subscribers by name

  private var allServices: [SubscriberService] { services.withLock { Array($0.values) } }

  func serviceIfKnown(_ name: String) -> SubscriberService? {
    services.withLock { services in
      if let service = services[name] { return service }
      guard let record = settlements.directory.records[name] else { return nil }
      let service = makeService(name, record)
      services[name] = service
      return service
    }
  }

  private func makeService(_ name: String, _ record: SubscriberRecord) -> SubscriberService {
    SubscriberService(
      name: name, record: record, node: options.node, journal: journal, outcomes: outcomes, settlements: settlements,
      logger: logger
    ) { [weak self] name in
      guard let self else { return }
      self.services.withLock { $0[name] = nil }
      self.requestSweep.yield()
    }
  }

  /// Returns the subscriber that this subscription names. A new name gets a record, which is committed before this
  /// returns. From then on evictions wait for it.
  func service(for subscription: Subscription) async throws(OpFailure) -> SubscriberService {
    let name = cursorName(of: subscription)
    guard Subscription.isValidName(name) else {
      throw OpFailure(
        .nosub, "\(name) is not a valid name for a cursor: a node's name has only letters, digits and . _ - : @")
    }
    if let record = directory.records[name] {
      // A cursor counts the events outside its scope as passed, so another scope would never receive them.
      guard record.scope == subscription.scope else {
        throw OpFailure(
          .nosub, "\(name) is subscribed to \(record.scope.text): forget it first (unsub forget), or take another name")
      }
    } else {
      guard directory.records.count < Self.maxSubscribers else {
        throw OpFailure(.nosub, "there are \(Self.maxSubscribers) subscribers already")
      }
      let floor = subscription.start == .now ? journal.head : journal.first - 1
      let record = SubscriberRecord(
        epoch: journal.epoch, scope: subscription.scope, start: floor + 1, cursor: SubscriberCursor(floor: floor),
        owner: settlements.owner)
      try await commit { .create(name: name, record, $0) }
    }
    return try await claim(name)
  }

  /// Makes this sidecar serve the name. The previous connection ends, here or at another sidecar.
  private func claim(_ name: String) async throws(OpFailure) -> SubscriberService {
    // Read the record first. A late report that another sidecar has owned it would otherwise end the new connection.
    try await asking { () async throws(SidecarStoreError) in try await self.settlements.reload([name]) }
    let result = await withCheckedContinuation { continuation in
      settlements.enqueue(.claim(name: name) { continuation.resume(returning: $0) })
    }
    switch result {
    case .failure(let error):
      failures.note("a subscriber is not taken over", metadata: ["subscriber": "\(name)", "error": "\(error)"])
      throw OpFailure(.unavailable, "the store did not take the subscription; ask again")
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
    _ request: (@escaping AcknowledgementQueue.Completion<Void>) -> AcknowledgementQueue.Request
  ) async throws(OpFailure) {
    let result = await withCheckedContinuation { continuation in
      settlements.enqueue(request { continuation.resume(returning: $0) })
    }
    if case .failure(let error) = result {
      failures.note("a subscription is not recorded", metadata: ["error": "\(error)"])
      throw OpFailure(.unavailable, "the store did not take the subscription; ask again")
    }
  }

  // MARK: the directory of all sidecars

  /// Returns the revision at which the directory was read.
  private func readDirectory() async throws(SidecarStoreError) -> Int64 {
    try await settlements.readAll { name, record in await self.tell(name, record) }
  }

  private func learn(_ stored: KeyRecord) async throws(SidecarStoreError) {
    if stored.key == layout.roster { return settlements.learnRoster(revision: stored.modRevision) }
    let name = try settlements.name(of: stored.key)
    await learn(try settlements.record(stored), of: name, revision: stored.modRevision)
  }

  private func learn(_ record: SubscriberRecord?, of name: String, revision: Int64) async {
    if settlements.learn(record, of: name, revision: revision) { await tell(name, record) }
  }

  /// Passes the record to the subscriber's service on this sidecar, or ends the service if another sidecar has taken
  /// over.
  private func tell(_ name: String, _ record: SubscriberRecord?) async {
    guard let service = services.withLock({ $0[name] }) else { return }
    guard let record else {
      if await service.forgotten() { services.withLock { $0[name] = nil } }
      return
    }
    if record.owner == settlements.owner || record.owner == 0 {
      await service.learn(record)
    } else {
      await dropService(name)
    }
  }

  private func followDirectory() async {
    var revision = loadedRevision.withLock { $0 }
    while !Task.isCancelled {
      do {
        for try await batch in store.watch(
          prefix: layout.allSubscribers, from: revision + 1, deletesOnly: false)
        {
          for event in batch.events {
            switch event.kind {
            case .put: try await learn(event.record)
            case .delete:
              await learn(nil, of: try settlements.name(of: event.record.key), revision: event.record.modRevision)
            }
          }
        }
      } catch {
        if Task.isCancelled { return }
        failures.note("the subscribers are read again", metadata: ["error": "\(error)"])
      }
      // A cancelled wait ends the loop.
      try? await Task.sleep(for: Self.rereadDelay)
      do { revision = try await readDirectory() } catch {
        failures.note("the subscribers cannot be read", metadata: ["error": "\(error)"])
      }
    }
  }

  // MARK: background tasks

  private func followJournal() async {
    for await _ in wakes {
      for service in allServices { await service.advanced() }
    }
  }

  private func keepTime() async {
    while !Task.isCancelled {
      for service in allServices { await service.tick() }
      // A cancelled wait ends the loop.
      try? await Task.sleep(for: Self.clockInterval)
    }
  }

  private func sweep() async {
    let requestSweep = requestSweep
    let timer = Task {
      while !Task.isCancelled {
        try? await Task.sleep(for: Self.sweepInterval)
        requestSweep.yield()
      }
    }
    defer { timer.cancel() }
    var sweeper = JournalSweeper(
      journal: journal, outcomes: outcomes, trimming: trimming, settlements: settlements)
    for await _ in sweeps where options.isSweeper() {
      do {
        try await sweeper.sweep()
      } catch {
        failures.note("the journal is not trimmed", metadata: ["error": "\(error)"])
      }
    }
  }
}

extension SubscriberScope {
  fileprivate var text: String {
    switch self {
    case .allCaches: "all caches"
    case .cache(let name): "the cache \(name)"
    }
  }
}
