import DeliveryCore
import HostSupport
import LeaseholdCallbackCore
import Logging
import Primitives
import Synchronization
import Wire

/// The callbacks of one process. They can change to other settings while it runs.
package final class HostedCallbacks: Sendable {
  private struct State {
    var running: [Callback] = []
    /// The names that have to stay.
    var wanted: Set<String> = []
    /// The former names that have no events left.
    var retired: Set<String> = []
    /// Nil until the file has been read.
    var names: CallbackNames?
    var storedNames: Set<String> = []
    /// The subscribers' names by their short names.
    var fullNames: [String: String] = [:]
    var upkeep: Task<Void, Never>?
  }

  private static let retryPauses = Backoff(firstMilliseconds: 100, longestMilliseconds: 5_000)

  private let site: CallbackSite
  private let machine: String
  /// A temporary sidecar has none: its folder may be a copy of another's, and its names end by themselves.
  private let file: String?
  private let logger: Logger
  private let failures: FailureLog
  private let state = Mutex(State())
  private let retirements = Bell()

  /// `machine` tells this process from the others on the store.
  package init(_ site: CallbackSite, machine: String, logger: Logger) {
    self.site = site
    self.machine = machine
    self.logger = logger
    file = site.isTemporary ? nil : "\(site.dataDirectory)/callbacks"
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

  /// Do not call it concurrently.
  package func take(_ plan: CallbackPlan) async {
    await endUpkeep()
    var names = await knownNames()
    let engines = names.engines(of: plan)
    var duties: [CallbackState.Duty] = []
    var ofEvictions: [String: String] = [:]
    for (cache, settings) in plan.caches {
      let name: String = names.name(ofEvictionsIn: cache, isDryRun: settings.isDryRun)
      duties.append(.evictions(cache: cache, name: name, settings))
      ofEvictions[CallbackName.short(in: cache)] = name
    }
    duties += engines.map { .engine($0) }
    await stop(except: duties)
    let wanted = Set(ofEvictions.values + engines.flatMap(\.allNames))
    names.taken.formUnion(wanted)
    state.withLock { state in
      state.names = names
      state.wanted = wanted
      state.fullNames = ofEvictions
    }
    // A full disk needs its evictions most, so the callbacks start even if this fails.
    await storeNames()
    for duty in duties where !state.withLock({ $0.running.contains { $0.duty == duty } }) { await start(duty) }
    let upkeep = Task { await forgetOtherNames() }
    state.withLock { $0.upkeep = upkeep }
  }

  private func start(_ duty: CallbackState.Duty) async {
    let one: Callback = Callback(duty, site: site, logger: logger) { [self] name in
      state.withLock { _ = $0.retired.insert(name) }
      retirements.ring()
    }
    state.withLock { state in
      state.running.append(one)
      if case .engine(let engine) = duty { state.retired.subtract(engine.allNames) }
    }
    await one.start()
  }

  package func stop() async {
    await endUpkeep()
    await stop(except: [])
  }

  private func endUpkeep() async {
    let upkeep = state.withLock { $0.upkeep.take() }
    upkeep?.cancel()
    await upkeep?.value
  }

  private func stop(except duties: [CallbackState.Duty]) async {
    let ended: [Callback] = state.withLock { $0.running }.filter { !duties.contains($0.duty) }
    // These tasks do not inherit a cancellation, which would cut their wait short.
    for task in ended.map({ one in Task { await one.stop() } }) { await task.value }
    state.withLock { $0.running.removeAll { !duties.contains($0.duty) } }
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

  /// Runs until cancelled, and sees to it that the store and the file have only the names that are needed.
  private func forgetOtherNames() async {
    var pauses = Self.retryPauses
    while !Task.isCancelled {
      let wanted = state.withLock { $0.wanted.subtracting($0.retired) }
      guard state.withLock({ $0.names?.taken != wanted || $0.storedNames != wanted }) else {
        await retirements.wait()
        pauses.reset()
        continue
      }
      guard await site.pause(.milliseconds(pauses.nextMilliseconds())) else { return }
      for name in await knownNames().taken.subtracting(wanted) where !Task.isCancelled { await forget(name) }
      await storeNames()
    }
  }

  private func forget(_ name: String) async {
    let patience = Duration.milliseconds(Self.retryPauses.longestMilliseconds)
    let result = await within(patience) { [link = site.link] () async -> Result<Void, OpFailure> in
      do throws(OpFailure) { return .success(try await link.forget(name)) } catch { return .failure(error) }
    }
    guard let result else { return }
    do {
      try result.get()
      state.withLock { _ = $0.names?.taken.remove(name) }
      logger.info("a callback has been removed, so no event waits for it", metadata: ["subscriber": "\(name)"])
    } catch {
      failures.note("a removed callback cannot be forgotten; trying again", metadata: ["reason": "\(error.message)"])
    }
  }
}
