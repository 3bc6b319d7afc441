import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import LeaseholdClientCore
import Logging
import Primitives
import Synchronization

/// Calls one server, for the evictions of a cache or for the events of a CI engine. `CallbackState` decides, and this actor carries
/// out its actions. The result of each action is the next event.
package actor Callback {
  /// A temporary machine that has been away for so long does not return.
  private static let temporaryPatienceMilliseconds: Int64 = 120_000

  package nonisolated let duty: CallbackState.Duty
  private let site: CallbackSite
  private let logger: Logger
  private let failures: FailureLog
  private let onRetirement: @Sendable (String) -> Void
  /// Both are nil for a CI engine.
  private let cache: String?
  private let disk: ServerFolder?

  private var state: CallbackState
  private var server: any CalledServer
  private var watch: Task<Void, Never>?
  /// By the subscriber's name: the loop that keeps it subscribed, and the present subscription.
  private var loops: [String: Task<Void, Never>] = [:]
  private var streams: [String: Task<Void, Never>] = [:]
  private var listing: Task<Void, Never>?
  private var waitingReader: CheckedContinuation<Bool, Never>?
  private var isStopped: Bool = false
  /// The answers that have arrived outside the actor. One task takes all that are there.
  private let arrivals: Mutex<[CallbackEvent]> = Mutex([])

  /// `onRetirement` gets each former name that has no events left.
  package init(
    _ duty: CallbackState.Duty, site: CallbackSite, logger: Logger,
    onRetirement: @escaping @Sendable (String) -> Void = { _ in }
  ) {
    var logger: Logger = logger
    logger[metadataKey: "callback"] = "\(duty.socketPath)"
    if case .evictions(let cache, _, let settings) = duty {
      logger[metadataKey: "cache"] = "\(cache)"
      self.cache = cache
      disk = settings.diskPath.map { ServerFolder(path: $0, cache: cache) }
    } else {
      logger[metadataKey: "subscriber"] = "\(duty.name)"
      cache = nil
      disk = nil
    }
    self.duty = duty
    self.site = site
    self.logger = logger
    self.onRetirement = onRetirement
    failures = FailureLog(logger)
    state = CallbackState(duty)
    server = site.server(duty.socketPath)
  }

  package func start() { watch = spawn { await $0.watchSocket() } }

  /// Gives the calls that are under way a moment, so that they are acknowledged.
  package func stop() async {
    step(.stopping)
    await site.waitForStop { await self.state.isIdle }
    isStopped = true
    watch?.cancel()
    listing?.cancel()
    for name in loops.keys { unsubscribe(name) }
    waitingReader.take()?.resume(returning: false)
  }

  @discardableResult
  private nonisolated func spawn(_ body: @escaping @Sendable (isolated Callback) async -> Void) -> Task<Void, Never> {
    Task.detached(executorPreference: site.executor) { await body(self) }
  }

  private func step(_ event: CallbackEvent) {
    guard !isStopped else { return }
    var actions: [CallbackAction] = []
    state.step(event, at: site.now, into: &actions)
    if cache == nil { site.reserve(duty.socketPath, state.isRefused) }
    for action in actions { carryOut(action) }
  }

  private func carryOut(_ action: CallbackAction) {
    switch action {
    case .confirm(let sequences, let name): spawn { await $0.confirm(sequences, as: name) }
    case .call(let call, let ticket): begin(call, ticket)
    case .send(let round, let name): spawn { $0.step(.sent(await $0.send(round, as: name), name: name)) }
    case .subscribe(let name): subscribe(name)
    case .resubscribe(let name): streams[name]?.cancel()
    case .retire(let name):
      unsubscribe(name)
      onRetirement(name)
    case .wake(let time): spawn { if await $0.site.pause(time) { $0.step(.woke) } }
    case .list: listing = spawn { await $0.list() }
    case .closeList(let stage): spawn { await $0.closeList(stage) }
    case .readOn(let goesOn): waitingReader.take()?.resume(returning: goesOn)
    case .dropConnections: server = site.server(duty.socketPath)
    case .log(let news): logger.log(news)
    }
  }

  // MARK: A call

  private func confirm(_ sequences: [UInt64], as name: String) async {
    while site.isReserved(duty.socketPath), !isStopped, await site.pause(CallbackSite.gathering) {}
    do { step(.confirmed(areDue: try await site.link.areDue(sequences, for: name))) } catch {
      note(error)
      step(.confirmed(areDue: nil))
    }
  }

  private func begin(_ call: Call, _ ticket: Int) {
    let isSent: Bool =
      call.deletion != nil && server.postAtOnce(deletion: call) { self.arrive(.called(ticket: ticket, $0)) }
    if !isSent { spawn { await $0.make(call, ticket) } }
  }

  private nonisolated func arrive(_ event: CallbackEvent) {
    let isFirst: Bool = arrivals.withLock { events in
      events.append(event)
      return events.count == 1
    }
    guard isFirst else { return }
    spawn { own in
      for event in own.arrivals.withLock({ exchange(&$0, with: []) }) { own.step(event) }
    }
  }

  private func make(_ call: Call, _ ticket: Int) async {
    let onConnection: @Sendable () async -> Void = { await self.step(.connected(ticket: ticket)) }
    step(.called(ticket: ticket, await server.post(call, onConnection: call.deletion == nil ? onConnection : nil)))
  }

  private func send(_ round: Round, as name: String) async -> RoundOutcome {
    let space: ServerFolder.Space? = round.reportsDisk ? await measureDisk(deletedBytes: round.deletedBytes) : nil
    var receipt: Receipt = Receipt()
    do {
      if !round.ops.isEmpty || space != nil { receipt = try await site.link.send(round.ops, disk: space, as: name) }
    } catch {
      note(error)
      return .answersFailed(reason: error.message)
    }
    guard let cache, let adoptions = round.adoptions else {
      await site.pause(CallbackSite.gathering)
      return .complete(receipt)
    }
    do { try await site.link.adopt(adoptions, in: cache) } catch {
      return .adoptionsFailed(receipt, reason: error.message)
    }
    return .complete(receipt)
  }

  private func measureDisk(deletedBytes: Int64?) async -> ServerFolder.Space? {
    guard let measurement = await disk?.measure(deletedBytes: deletedBytes) else { return nil }
    switch measurement {
    case .success(let space):
      step(.measured(nil))
      return space
    case .failure(let problem):
      step(.measured(problem))
      return nil
    }
  }

  // MARK: Subscriptions

  private func watchSocket() async {
    repeat {
      let look: SocketLook = await server.look()
      step(.looked(look))
      if loops[duty.name] == nil, await deservesEvents(after: look), !isStopped { subscribe(duty.name) }
    } while await site.pause(CallbackSite.lookInterval)
  }

  /// All evictions wait for a name from its first subscription on. So a machine that has never had the server does not subscribe.
  /// A dry run does, because its name keeps the limits from evicting.
  private func deservesEvents(after look: SocketLook) async -> Bool {
    if look.isListening || cache == nil || SubscriberRole(duty.name).isTrial { return true }
    do {
      _ = try await site.link.send([.callback(state.report)], disk: nil, as: duty.name)
      return true
    } catch {
      if error.code != .nosub { note(error) }
      return false
    }
  }

  private func subscribe(_ name: String) {
    loops[name] = spawn { own in await own.site.keepSubscribed { await own.follow(name) } }
  }

  private func unsubscribe(_ name: String) {
    loops.removeValue(forKey: name)?.cancel()
    streams.removeValue(forKey: name)?.cancel()
  }

  private func follow(_ name: String) async {
    guard !Task.isCancelled else { return }
    let stream: Task<Void, Never> = spawn { own in
      do throws(OpFailure) {
        try await own.site.link.follow(own.subscription(name)) { await own.step(.received($0, name: name)) }
      } catch {
        own.note(error)
      }
    }
    streams[name] = stream
    await stream.value
    step(.streamEnded(name: name))
  }

  private func subscription(_ name: String) -> Subscription {
    var subscription: Subscription = Subscription(name: name)
    subscription.cache = cache
    subscription.chosenKinds = [.evict]
    subscription.inflight = CallbackState.maxHeldEvents
    subscription.batch = Subscription.batchRange.upperBound
    // Each event gets its answer, or the subscription ends. Waiting for the server must not count as a try.
    subscription.ackWaitMilliseconds = Subscription.ackWaitMillisecondsRange.upperBound
    if site.isTemporary { subscription.expireMilliseconds = Self.temporaryPatienceMilliseconds }
    if case .engine(let engine) = duty {
      subscription.chosenKinds = engine.kinds
      subscription.start = .now
    }
    return subscription
  }

  // MARK: The list

  private func list() async {
    guard let cache else { return }
    var hasEntries: Bool = false
    do { hasEntries = try await site.link.hasBlobs(in: cache) } catch { note(error) }
    step(.listing(.began(.init(wallMilliseconds: site.clock.wallMilliseconds(), hasEntries: hasEntries))))
    do { try await site.link.tell(.begin, in: cache) } catch {
      note(error)
      return step(.listing(.ended(.notBegun)))
    }
    let spool: ListSpool = ListSpool(folder: site.dataDirectory)
    step(.listing(.ended(await spool.list(cache, at: server) { await self.take(listed: $0) })))
  }

  private func take(listed bytes: [UInt8]) async -> Bool {
    guard !isStopped else { return false }
    return await withCheckedContinuation { continuation in
      waitingReader = continuation
      step(.listing(.part(bytes)))
    }
  }

  private func closeList(_ stage: ListStage) async {
    guard let cache else { return }
    do { try await site.link.tell(stage, in: cache) } catch { step(.listing(.closingFailed(reason: error.message))) }
  }

  private func note(_ error: OpFailure) {
    if !isStopped { failures.note("the callback waits for the cluster", metadata: ["reason": "\(error.message)"]) }
  }
}
