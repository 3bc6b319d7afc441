import HostSupport
import LeaseholdCallbackCore
import Logging
import Primitives
import Synchronization
import Wire

/// The callbacks of one process. They can change to other settings while it runs.
package final class HostedCallbacks: Sendable {
  private struct State {
    /// By cache.
    var running: [String: RunningCallback] = [:]
    /// Nil until the file has been read.
    var names: CallbackNames?
    var storedNames: Set<String> = []
    /// The subscribers' names by their short names.
    var fullNames: [String: String] = [:]
    var upkeep: Task<Void, Never>?
  }

  private static let retryPauses = Backoff(firstMilliseconds: 100, longestMilliseconds: 5_000)

  private let api: LocalAPI
  private let machine: String
  /// A temporary sidecar has none: its folder may be a copy of another's, and its names end by themselves.
  private let file: String?
  private let isTemporary: Bool
  private let logger: Logger
  private let failures: FailureLog
  private let state = Mutex(State())

  /// `machine` tells this process from the others on the store.
  package init(_ api: LocalAPI, machine: String, dataDirectory: String, isTemporary: Bool = false, logger: Logger) {
    self.api = api
    self.machine = machine
    self.isTemporary = isTemporary
    self.logger = logger
    file = isTemporary ? nil : "\(dataDirectory)/callbacks"
    failures = FailureLog(logger)
  }

  /// Lets a server report its disk under the short name of its callback.
  package func completingNames(in router: HTTPRouter) -> HTTPRouter {
    router.wrapped { [self] request, responder, handler in
      guard request.path == "/v1/ack", let short = request.parameter("name"),
        let name = state.withLock({ $0.fullNames[short] })
      else { return handler(request, responder) }
      var completed = request
      completed.query = "name=\(name)"
      handler(completed, responder)
    }
  }

  /// `callbacks` has the settings by cache. Do not call it concurrently.
  package func take(_ callbacks: [String: CallbackSettings]) async {
    await stop { cache, settings in callbacks[cache] != settings }
    var names = await knownNames()
    let wanted = Set(callbacks.flatMap { cache, settings in settings.lanes.map { names.name(of: $0, in: cache) } })
    names.taken.formUnion(wanted)
    let fullNames = callbacks.keys.map { (CallbackNames.shortName(in: $0), names.name(of: .evictions, in: $0)) }
    state.withLock { state in
      state.names = names
      state.fullNames = Dictionary(uniqueKeysWithValues: fullNames)
    }
    // A full disk needs its evictions most, so the callbacks start even if this fails.
    await storeNames()
    for (cache, settings) in callbacks where state.withLock({ $0.running[cache] == nil }) {
      let one = RunningCallback(
        cache: cache, settings, names: names, api: api, isTemporary: isTemporary, logger: logger)
      state.withLock { $0.running[cache] = one }
      await one.start()
    }
    let upkeep = Task { await keepOnly(wanted) }
    state.withLock { $0.upkeep = upkeep }
  }

  package func stop() async { await stop { _, _ in true } }

  private func stop(where isEnded: (String, CallbackSettings) -> Bool) async {
    let upkeep = state.withLock { $0.upkeep.take() }
    upkeep?.cancel()
    await upkeep?.value
    let ended = state.withLock { $0.running }.filter { isEnded($0.key, $0.value.settings) }
    // These tasks do not inherit a cancellation, which would cut their wait short.
    let stops = ended.values.map { one in Task { await one.stop() } }
    for task in stops { await task.value }
    for cache in ended.keys { state.withLock { $0.running[cache] = nil } }
  }

  // MARK: Names

  private func knownNames() async -> CallbackNames {
    if let names = state.withLock({ $0.names }) { return names }
    guard let file else { return CallbackNames(stored: "", machine: machine) }
    var stored = ""
    switch await BlockingThreads.run({ WholeFile.read(file, maxBytes: Limits.maxConfigFileBytes) }) {
    case .success(let bytes): stored = String(decoding: bytes, as: UTF8.self)
    case .failure(let error) where error.isAbsent: break
    case .failure(let error): logger.warning("\(file) cannot be read, so a callback may get a new name: \(error)")
    }
    let names = CallbackNames(stored: stored, machine: machine)
    state.withLock { $0.storedNames = names.taken }
    return names
  }

  private func storeNames() async {
    let names = await knownNames()
    guard names.taken != state.withLock({ $0.storedNames }) else { return }
    guard let file else { return state.withLock { $0.storedNames = names.taken } }
    let failure = await BlockingThreads.run {
      names.taken.isEmpty ? WholeFile.remove(file) : WholeFile.replace(file, with: Array(names.text.utf8))
    }
    guard let failure else { return state.withLock { $0.storedNames = names.taken } }
    failures.note("the names of the callbacks cannot be stored; trying again", metadata: ["reason": "\(failure)"])
  }

  /// Goes on until the store and the file have no other names.
  private func keepOnly(_ wanted: Set<String>) async {
    var pauses = Self.retryPauses
    while state.withLock({ $0.names?.taken != wanted || $0.storedNames != wanted }) {
      do { try await SidecarClock.system.pause(pauses.nextMilliseconds()) } catch { return }
      for name in await knownNames().taken.subtracting(wanted) where !Task.isCancelled { await forget(name) }
      await storeNames()
    }
  }

  private func forget(_ name: String) async {
    let request = HTTPRequest(method: "DELETE", path: "/v1/subscribers/\(name)")
    let patience = Duration.milliseconds(Self.retryPauses.longestMilliseconds)
    guard let response = await within(patience, { [api] in await api.answer(to: request) }) else { return }
    do {
      if response.status != 404 { _ = try SubscriberCalls.body(of: response) }
      state.withLock { _ = $0.names?.taken.remove(name) }
      logger.info("a callback has been removed, so no event waits for it", metadata: ["subscriber": "\(name)"])
    } catch {
      failures.note("a removed callback cannot be forgotten; trying again", metadata: ["reason": "\(error)"])
    }
  }
}
