import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import Logging
import Primitives
import Synchronization
import Wire

/// Carries out the actions of one `EngineCalls`.
actor RunningEngineCalls {
  let engine: CallbackNames.Engine
  private let site: CallbackSite
  private let logger: Logger
  private let failures: FailureLog
  private let onRetirement: @Sendable (String) -> Void

  private var state: EngineCalls
  private var server: ServerCalls
  private var watch: Task<Void, Never>?
  /// Both by the subscriber's name.
  private var loops: [String: Task<Void, Never>] = [:]
  private var streams: [String: AsyncStream<HTTPResponse>.Continuation] = [:]
  private var isStopped = false

  /// `onRetirement` gets each former name that has no events left.
  init(
    _ engine: CallbackNames.Engine, site: CallbackSite, logger: Logger,
    onRetirement: @escaping @Sendable (String) -> Void
  ) {
    var logger = logger
    logger[metadataKey: "callback"] = "\(engine.socketPath)"
    logger[metadataKey: "subscriber"] = "\(engine.name)"
    self.engine = engine
    self.site = site
    self.logger = logger
    self.onRetirement = onRetirement
    failures = FailureLog(logger)
    state = EngineCalls(
      socket: engine.socketPath, name: engine.name, furtherNames: engine.furtherNames, formerNames: engine.formerNames)
    server = ServerCalls(socketPath: engine.socketPath)
  }

  func start() {
    watch = spawn { own in await own.site.watchSocket(own.engine.socketPath) { await own.step(.looked($0)) } }
  }

  func stop() async {
    step(.stopping)
    await site.waitForStop { await self.state.isIdle }
    isStopped = true
    watch?.cancel()
    for name in loops.keys { unsubscribe(name) }
  }

  @discardableResult
  private func spawn(_ body: @escaping @Sendable (RunningEngineCalls) async -> Void) -> Task<Void, Never> {
    Task.detached(executorPreference: site.api) { await body(self) }
  }

  private func step(_ input: EngineCalls.Input) {
    guard !isStopped else { return }
    var actions: [EngineCalls.Action] = []
    state.step(input, atMilliseconds: site.clock.monotonicMilliseconds(), into: &actions)
    site.reservedSockets.withLock { [isRefused = state.isRefused, path = engine.socketPath] sockets in
      if isRefused { sockets.insert(path) } else { sockets.remove(path) }
    }
    for action in actions { carryOut(action) }
  }

  private func carryOut(_ action: EngineCalls.Action) {
    switch action {
    case .subscribe(let name): loops[name] = spawn { own in await own.site.keepSubscribed { await own.follow(name) } }
    case .resubscribe(let name): streams[name]?.finish()
    case .retire(let name):
      unsubscribe(name)
      onRetirement(name)
    case .send(let lines, let name): spawn { await $0.send(lines, as: name) }
    case .call(let event):
      spawn { [server] in await $0.step(.called(event, await server.post(event.body, to: "/\(event.kind.rawValue)"))) }
    case .wake(let milliseconds):
      spawn { own in
        await own.site.pause(milliseconds)
        await own.step(.woke)
      }
    case .dropConnections: server = ServerCalls(socketPath: engine.socketPath)
    case .log(let news): logger.log(news)
    }
  }

  // MARK: The sidecar

  private func follow(_ name: String) async {
    let (parts, stream) = AsyncStream.makeStream(of: HTTPResponse.self)
    streams[name] = stream
    SubscriberCalls(site: site, name: name).subscribe(to: engine.kinds, into: stream)
    do {
      for await part in parts {
        step(.received(try part.lines().compactMap { try EngineMessage(line: $0) }, name: name))
      }
    } catch {
      note(error)
    }
    stream.finish()
    step(.streamEnded(name: name))
  }

  private func unsubscribe(_ name: String) {
    loops.removeValue(forKey: name)?.cancel()
    streams.removeValue(forKey: name)?.finish()
  }

  private func send(_ lines: [String], as name: String) async {
    do {
      let replies = try await SubscriberCalls(site: site, name: name).send(lines)
      let floor = replies.first?.flatMap(SubscriberCalls.floor)
      await site.pause(CallbackSite.gatherMilliseconds)
      step(.sent(name: name, floor: floor))
    } catch {
      note(error)
      step(.sendingFailed(name: name))
    }
  }

  private func note(_ error: any Error) {
    if !isStopped { failures.note("the callback waits for the cluster", metadata: ["reason": "\(error)"]) }
  }
}
