import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import LeaseholdClientCore
import Logging
import Primitives
import Synchronization
import Wire

/// Carries out the actions of one `CallbackState`.
actor RunningCallback {
  let settings: CallbackSettings
  private let cache: String
  private let site: CallbackSite
  private let subscriber: SubscriberCalls
  private let entries: EntryCalls
  private let logger: Logger
  private let failures: FailureLog

  private var state: CallbackState
  private var server: ServerCalls
  private let disk: ServerFolder?
  private var stream: AsyncStream<HTTPResponse>.Continuation?
  private var loops: [Task<Void, Never>] = []
  private var listing: Task<Void, Never>?
  private var waitingReader: CheckedContinuation<Bool, Never>?
  private var isFollowing = false
  private var isStopped = false

  init(cache: String, _ settings: CallbackSettings, name: String, site: CallbackSite, logger: Logger) {
    var logger = logger
    logger[metadataKey: "cache"] = "\(cache)"
    logger[metadataKey: "callback"] = "\(settings.socketPath)"
    self.cache = cache
    self.settings = settings
    self.site = site
    self.logger = logger
    failures = FailureLog(logger)
    subscriber = SubscriberCalls(site: site, name: name)
    entries = EntryCalls(api: site.api, cache: cache)
    state = CallbackState(cache: cache, settings)
    server = ServerCalls(socketPath: settings.socketPath)
    disk = settings.diskPath.map { ServerFolder(path: $0, cache: cache) }
  }

  func start() {
    loops = [spawn { own in await own.site.watchSocket(own.settings.socketPath) { await own.take($0) } }]
  }

  func stop() async {
    step(.stopping)
    await site.waitForStop { await self.state.isIdle }
    isStopped = true
    for task in loops { task.cancel() }
    listing?.cancel()
    stream?.finish()
    waitingReader.take()?.resume(returning: false)
  }

  @discardableResult
  private func spawn(_ body: @escaping @Sendable (RunningCallback) async -> Void) -> Task<Void, Never> {
    Task.detached(executorPreference: site.api) { await body(self) }
  }

  private func step(_ event: CallbackEvent) {
    guard !isStopped else { return }
    var actions: [CallbackAction] = []
    state.step(event, atMilliseconds: site.clock.monotonicMilliseconds(), into: &actions)
    for action in actions { carryOut(action) }
  }

  private func carryOut(_ action: CallbackAction) {
    switch action {
    case .confirm(let lines): spawn { await $0.confirm(lines) }
    case .call(let order):
      spawn { [server] in await $0.step(.called(order, await server.post(order.callBody, to: "/evict"))) }
    case .send(let lines, let adoptions): spawn { await $0.sendRound(lines, adoptions) }
    case .list: listing = spawn { await $0.list() }
    case .closeList(let stage): spawn { await $0.closeList(stage) }
    case .readOn(let goesOn): waitingReader.take()?.resume(returning: goesOn)
    case .resubscribe: stream?.finish()
    case .dropConnections: server = ServerCalls(socketPath: settings.socketPath)
    case .log(let news): logger.log(news)
    }
  }

  // MARK: The server

  private func take(_ look: SocketLook) async {
    step(.looked(look))
    guard !isFollowing, await deservesEvictions(after: look), !isStopped else { return }
    isFollowing = true
    loops.append(spawn { own in await own.site.keepSubscribed { await own.follow() } })
  }

  /// All evictions wait for a name from its first subscription on. So a machine that has never had the server does not subscribe.
  private func deservesEvictions(after look: SocketLook) async -> Bool {
    if look.isListening { return true }
    do { return try await subscriber.announce(state.report) } catch {
      note(error)
      return false
    }
  }

  private func list() async {
    var hasEntries = false
    do { hasEntries = try await entries.hasBlobs() } catch { note(error) }
    step(.listingBegan(.init(wallMilliseconds: site.clock.wallMilliseconds(), hasEntries: hasEntries)))
    do { try await entries.tell(.begin) } catch {
      note(error)
      return step(.listingEnded(.notBegun))
    }
    let spool = ListSpool(folder: site.dataDirectory)
    step(.listingEnded(await spool.list(cache, at: server) { await self.take(listed: $0) }))
  }

  private func closeList(_ stage: ListStage) async {
    do { try await entries.tell(stage) } catch { step(.closingFailed(reason: error.description)) }
  }

  private func take(listed bytes: [UInt8]) async -> Bool {
    guard !isStopped else { return false }
    return await withCheckedContinuation { continuation in
      waitingReader = continuation
      step(.listed(bytes))
    }
  }

  // MARK: The sidecar

  private func follow() async {
    let (parts, stream) = AsyncStream.makeStream(of: HTTPResponse.self)
    self.stream = stream
    subscriber.subscribe(toEvictionsIn: cache, into: stream)
    do {
      for await part in parts { try await receive(try part.lines()) }
    } catch {
      note(error)
    }
    stream.finish()
    step(.streamEnded)
  }

  private func receive(_ lines: [[UInt8]]) async throws {
    var messages = try lines.compactMap { try StreamMessage(line: $0) }
    guard !messages.isEmpty else { return }
    do { try await entries.addRefs(to: &messages) } catch { note(error) }
    step(.received(messages))
  }

  private func confirm(_ lines: [String]) async {
    while !isStopped, site.reservedSockets.withLock({ $0.contains(settings.socketPath) }) {
      await site.pause(CallbackSite.gatherMilliseconds)
    }
    var areDue: [Bool]?
    do { areDue = try await subscriber.send(lines).map { $0 != nil } } catch { note(error) }
    step(.confirmed(areDue: areDue))
  }

  private func sendRound(_ lines: [String], _ adoptions: [CacheState.Report]) async {
    let report = await diskReport()
    do { try await subscriber.send(lines + report) } catch {
      note(error)
      return step(.sent(.answersFailed(reason: error.description)))
    }
    do { try await entries.adopt(adoptions) } catch { return step(.sent(.adoptionsFailed(reason: error.description))) }
    if adoptions.isEmpty { await site.pause(CallbackSite.gatherMilliseconds) }
    step(.sent(.complete))
  }

  /// The disk is measured after the deletions that the round acknowledges.
  private func diskReport() async -> [String] {
    guard state.mayReportDisk, let measurement = await disk?.measure() else { return [] }
    switch measurement {
    case .success(let line):
      step(.measured(nil))
      return [line]
    case .failure(let problem):
      step(.measured(problem))
      return []
    }
  }

  private func note(_ error: any Error) {
    if !isStopped { failures.note("the callback waits for the cluster", metadata: ["reason": "\(error)"]) }
  }
}
