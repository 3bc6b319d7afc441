import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import LeaseholdClientCore
import Logging
import NIOCore
import Primitives
import Wire

/// Carries out the actions of one `CallbackState`.
actor RunningCallback {
  private static let lookMilliseconds: Int64 = 1_000
  /// After a round, answers gather for this time, because each round is a write to the store.
  private static let gatherMilliseconds: Int64 = 20
  private static let stopMilliseconds: Int64 = 2_000
  private static let retryPauses = Backoff(firstMilliseconds: 50, longestMilliseconds: 1_000)

  let settings: CallbackSettings
  private let cache: String
  private let api: LocalAPI
  /// By the lane's raw value.
  private let subscribers: [SubscriberCalls]
  private let isTemporary: Bool
  private let logger: Logger
  private let failures: FailureLog
  private let clock = SidecarClock.system

  private var state: CallbackState
  private var server: ServerCalls
  private let disk: ServerFolder?
  private var streams: [CallbackLane: AsyncStream<HTTPResponse>.Continuation] = [:]
  private var loops: [Task<Void, Never>] = []
  private var listing: Task<Void, Never>?
  private var waitingReader: CheckedContinuation<Bool, Never>?
  private var isStopped = false

  init(
    cache: String, _ settings: CallbackSettings, names: CallbackNames, api: LocalAPI, isTemporary: Bool, logger: Logger
  ) {
    var logger = logger
    logger[metadataKey: "cache"] = "\(cache)"
    logger[metadataKey: "callback"] = "\(settings.socketPath)"
    self.cache = cache
    self.settings = settings
    self.api = api
    self.isTemporary = isTemporary
    self.logger = logger
    failures = FailureLog(logger)
    subscribers = CallbackLane.allCases.map {
      SubscriberCalls(api: api, name: names.name(of: $0, in: cache), cache: cache)
    }
    state = CallbackState(cache: cache, settings)
    server = ServerCalls(socketPath: settings.socketPath, cache: cache)
    disk = settings.diskPath.map { ServerFolder(path: $0, cache: cache) }
  }

  func start() {
    loops = [spawn { await $0.watchSocket() }]
    if settings.lanes.contains(.notices) { loops.append(spawn { await $0.follow(.notices) }) }
  }

  /// Gives the calls that are under way a moment, so that their deletions are acknowledged.
  func stop() async {
    step(.stopping)
    let end = clock.monotonicMilliseconds() + Self.stopMilliseconds
    while !state.isIdle, clock.monotonicMilliseconds() < end, await pause(Self.gatherMilliseconds) {}
    isStopped = true
    for task in loops { task.cancel() }
    listing?.cancel()
    for stream in streams.values { stream.finish() }
    waitingReader.take()?.resume(returning: false)
  }

  /// Returns false if the task is cancelled.
  @discardableResult
  private func pause(_ milliseconds: Int64) async -> Bool { (try? await clock.pause(milliseconds)) != nil }

  @discardableResult
  private func spawn(_ body: @escaping @Sendable (RunningCallback) async -> Void) -> Task<Void, Never> {
    Task.detached(executorPreference: api) { await body(self) }
  }

  private func step(_ event: CallbackEvent) {
    guard !isStopped else { return }
    var actions: [CallbackAction] = []
    state.step(event, atMilliseconds: clock.monotonicMilliseconds(), into: &actions)
    for action in actions { carryOut(action) }
  }

  private func carryOut(_ action: CallbackAction) {
    switch action {
    case .confirm(let lane, let lines): spawn { await $0.confirm(lines, in: lane) }
    case .call(let lane, let call): spawn { [server] in await $0.step(.called(lane, call, await server.make(call))) }
    case .send(let lane, let lines, let adoptions): spawn { await $0.sendRound(lines, adoptions, in: lane) }
    case .list: listing = spawn { await $0.list() }
    case .readOn(let goesOn): waitingReader.take()?.resume(returning: goesOn)
    case .resubscribe(let lane): streams[lane]?.finish()
    case .dropConnections: server = ServerCalls(socketPath: settings.socketPath, cache: cache)
    case .warn(let problem): logger.warning("the sidecar calls the server, but \(problem.reason): \(problem.remedy)")
    case .warnOfDisk(let problem): logger.warning("the sidecar \(problem.reason): \(problem.remedy)")
    case .tellRecovery: logger.info("the calls to the server work now")
    }
  }

  // MARK: The server

  private func watchSocket() async {
    let socket = ServerSocket(path: settings.socketPath)
    var followsEvictions = false
    repeat {
      let look = await BlockingThreads.run { socket.look() }
      step(.looked(look))
      if !followsEvictions, await deservesEvictions(after: look), !isStopped {
        followsEvictions = true
        loops.append(spawn { await $0.follow(.evictions) })
      }
    } while await pause(Self.lookMilliseconds)
  }

  /// All evictions wait for a name from its first subscription on. So a machine that has never had the server does not subscribe.
  private func deservesEvictions(after look: SocketLook) async -> Bool {
    if case .listening = look { return true }
    do { return try await subscribers[CallbackLane.evictions.rawValue].announce(state.report) } catch {
      note(error)
      return false
    }
  }

  private func list() async {
    step(.listingEnded(await server.list { await self.take($0) }))
  }

  private func take(_ part: WebAnswer) async -> Bool {
    guard !isStopped else { return false }
    return await withCheckedContinuation { continuation in
      waitingReader = continuation
      step(.listed(status: part.status, Array(buffer: part.body)))
    }
  }

  // MARK: The sidecar

  private func follow(_ lane: CallbackLane) async {
    var pauses = Self.retryPauses
    repeat {
      let (parts, stream) = AsyncStream.makeStream(of: HTTPResponse.self)
      streams[lane] = stream
      let kinds = lane == .evictions ? [.evict] : settings.kinds
      subscribers[lane.rawValue].subscribe(to: kinds, isTemporary: isTemporary, into: stream)
      let start = clock.monotonicMilliseconds()
      do {
        for await part in parts { try await receive(try SubscriberCalls.body(of: part), in: lane) }
      } catch {
        note(error)
      }
      stream.finish()
      step(.streamEnded(lane))
      if clock.monotonicMilliseconds() - start > 2 * pauses.longestMilliseconds { pauses.reset() }
    } while await pause(pauses.nextMilliseconds())
  }

  /// The sidecar writes whole lines.
  private func receive(_ lines: [UInt8], in lane: CallbackLane) async throws {
    var messages = try lines.split(separator: UInt8(ascii: "\n")).compactMap { try StreamMessage(line: Array($0)) }
    guard !messages.isEmpty else { return }
    do { try await subscribers[lane.rawValue].addRefs(to: &messages) } catch { note(error) }
    step(.received(lane, messages))
  }

  private func confirm(_ lines: [String], in lane: CallbackLane) async {
    var areDue: [Bool]?
    do { areDue = try await subscribers[lane.rawValue].send(lines) } catch { note(error) }
    step(.confirmed(lane, areDue: areDue))
  }

  private func sendRound(_ lines: [String], _ adoptions: [CacheState.Report], in lane: CallbackLane) async {
    let subscriber = subscribers[lane.rawValue]
    let report = lane == .evictions ? await diskReport() : []
    do { try await subscriber.send(lines + report) } catch {
      note(error)
      return step(.sent(lane, .answersFailed(reason: error.description)))
    }
    do { try await subscriber.adopt(adoptions) } catch {
      return step(.sent(lane, .adoptionsFailed(reason: error.description)))
    }
    if adoptions.isEmpty { await pause(Self.gatherMilliseconds) }
    step(.sent(lane, .complete))
  }

  /// The disk is measured after the deletions that the round acknowledges.
  private func diskReport() async -> [String] {
    guard state.hasServer, let measurement = await disk?.measure() else { return [] }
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
