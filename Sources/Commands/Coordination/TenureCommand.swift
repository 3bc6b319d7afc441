import ArgumentParser
import Coordination
import EtcdClient
import Glibc
import Primitives
import Synchronization

/// Arguments that `elect` and `lock` share.
struct TenureArguments: ParsableArguments {
  @OptionGroup var route: RouteOptions
  @Option(help: "TTL of the lease; a plain number is seconds (default: 60s for elect, 10s for lock).")
  var ttl: String?
  @Option(help: "Time between two renewals (default: half the TTL).")
  var renewal: String?
  @Option(
    help:
      "Send SIGTERM this long before the lease expires. SIGKILL follows before expiry (default: a sixth of the TTL)."
  )
  var margin: String?

  func options(standardTTL: Duration) throws -> TenureOptions {
    TenureOptions(
      ttl: try ttl.map { try Self.duration($0, "ttl") } ?? standardTTL,
      renewal: try renewal.map { try Self.duration($0, "renewal") },
      margin: try margin.map { try Self.duration($0, "margin") })
  }

  static func duration(_ text: String, _ name: String) throws -> Duration {
    // As in etcdctl, a plain number is in seconds.
    let seconds = Int64(text).map { "\($0)s" }
    guard let milliseconds = DurationText.milliseconds(seconds ?? text),
      milliseconds <= 86_400_000 * 365
    else {
      throw CommandFailure("--\(name) '\(text)' is not a valid duration (examples: 500ms, 30s, 1m)", code: .usage)
    }
    return .milliseconds(milliseconds)
  }
}

/// Wins a lock or an election, runs the command while it is held, and releases it.
struct TenureRun {
  /// The exit code if a signal ends the waiting.
  static let interrupted: Int32 = 143

  let name: String
  /// What others see while this process holds the place.
  let value: String
  let options: TenureOptions
  /// Nil to wait as long as necessary.
  var timeout: Duration?
  let command: [String]
  /// Variables for the command, in addition to this process's own and those of every tenure.
  let environment: @Sendable (_ key: String, _ token: Int64) -> [String: String]
  /// The lines that are printed after the key when the user has given no command to run.
  var announcement: [String] = []

  /// - Returns: the exit code.
  func run(through routes: RouteOptions) async throws -> Int32 {
    try options.check()
    signal(SIGPIPE, SIG_IGN)
    let stop = await StopRequest.listen()
    let end = timeout.map { ContinuousClock.now + $0 }
    let notice = OutageNotice("cannot ask who holds \(name)", recovery: "the store of \(name) answers now")
    guard let route = try await stop.interrupting(until: end, { try await routes.find(notice) }) else {
      return Self.interrupted
    }
    let outcome: Result<Int32, any Error>
    do {
      let tenure = try await stop.interrupting(until: end) { try await route.win(name, value: value, options, notice) }
      outcome = .success(try await run(under: tenure, stop))
    } catch {
      outcome = .failure(error)
    }
    await route.close()
    return try outcome.get()
  }

  private func run(under tenure: (any HeldPlace)?, _ stop: StopRequest) async throws -> Int32 {
    guard let tenure else { return Self.interrupted }
    let key = String(decoding: tenure.key, as: UTF8.self)
    var variables = environment(key, tenure.fencingToken)
    variables["LEASEHOLD_FENCING_TOKEN"] = String(tenure.fencingToken)
    variables["LEASEHOLD_KEY"] = key
    let code: Int32
    if command.isEmpty {
      for line in [key] + announcement { print(line) }
      Console.flush()
      code = await hold(tenure, stop)
    } else {
      do {
        code = try await GuardedRun.run(command, environment: variables, under: tenure, until: stop)
      } catch {
        await tenure.release()
        throw error
      }
    }
    // The guard's exit code does not say why the command has ended, so the tenure is checked here.
    if let loss = tenure.loss {
      await tenure.release()
      throw CommandFailure("lost: \(loss)", code: .lost)
    }
    await tenure.release()
    return code
  }

  private func hold(_ tenure: any HeldPlace, _ stop: StopRequest) async -> Int32 {
    let holding = Task { _ = try? await tenure.untilLost() }
    stop.then { holding.cancel() }
    await holding.value
    return 0
  }
}

/// The current action for SIGTERM and SIGINT.
final class StopRequest: Sendable {
  private struct State {
    var isMade = false
    var action: (@Sendable () -> Void)?
  }

  private let state = Mutex(State())

  /// From now on the first signal runs the action instead of ending the process. A second signal ends it.
  static func listen() async -> StopRequest {
    let termination = await Termination.listen()
    let request = StopRequest()
    Task {
      await termination.signalled()
      request.make()
    }
    return request
  }

  /// Has the effect of a signal.
  func make() {
    let action = state.withLock { state in
      state.isMade = true
      return state.action
    }
    action?()
  }

  /// Nil if a signal arrives first. Throws `CoordinationError.timedOut` at `end`.
  func interrupting<Value: Sendable>(
    until end: ContinuousClock.Instant? = nil, _ body: @escaping @Sendable () async throws -> Value
  ) async throws -> Value? {
    let work = Task { try await body() }
    then { work.cancel() }
    let timer = end.map { end in
      Task {
        try await Task.sleep(until: end)
        work.cancel()
      }
    }
    defer { timer?.cancel() }
    do { return try await work.value } catch is CancellationError {
      guard isMade else { throw CoordinationError.timedOut }
      return nil
    }
  }

  var isMade: Bool { state.withLock { $0.isMade } }

  /// Replaces the action. It runs at once if the signal has arrived already.
  func then(_ action: @escaping @Sendable () -> Void) {
    let isMade = state.withLock { state in
      state.action = action
      return state.isMade
    }
    if isMade { action() }
  }
}

/// Runs `body` and converts its errors to those of the commands.
func coordinating<Result>(_ body: () async throws -> Result) async throws -> Result {
  do {
    return try await body()
  } catch let error as EtcdError {
    throw CommandFailure(error)
  } catch let error as CoordinationError {
    switch error {
    case .configuration(let reason): throw CommandFailure(reason, code: .usage)
    default: throw CommandFailure(error.description, code: .lost)
    }
  }
}
