import ArgumentParser
import CommandSupport
import Coordination
import CoordinationCore
import EtcdClient
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import Primitives

/// Arguments that `elect` and `lock` share.
struct TenureArguments: ParsableArguments {
  @OptionGroup var route: RouteOptions
  @Option(help: "TTL of the lease; a plain number is seconds (default: 60s for elect, 10s for lock).")
  var ttl: String?
  @Option(help: "Time between two renewals (default: a fifth of the TTL).")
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
  let name: String
  /// What others see while this process holds the place.
  let value: String
  let options: TenureOptions
  let purpose: CommandGuard.Purpose
  /// Nil to wait in silence, and as long as necessary.
  var turn: TurnWait?
  let command: [String]
  /// Variables for the command, in addition to this process's own and those of every tenure.
  let environment: @Sendable (_ key: String, _ token: Int64) -> [String: String]
  /// The lines that are printed after the key when the user has given no command to run.
  var announcement: [String] = []

  /// - Returns: how this process has to end. Its connection to the store ends with it.
  func run(through routes: RouteOptions) async throws -> WrappedCommand.End {
    try options.check()
    warnIfNameIsGuessedCommand()
    let stop = try StopRequest()
    let won = try await stop.interrupting {
      guard let turn else { return try await win(through: routes) }
      return try await turn.limiting { try await win(through: routes) }
    }
    guard let tenure = won else { return stop.endOfWait }
    let code: Int32
    do { code = try await run(under: tenure, stop) } catch {
      await tenure.release()
      throw error
    }
    // The guard's exit code does not say why the command has ended, so the tenure is checked here.
    let loss = tenure.loss
    await tenure.release()
    guard let loss else { return command.isEmpty ? .code(code) : stop.end(afterCode: code) }
    Console.complain("Error: lost: \(loss)".printable)
    return stop.end(afterCode: CommandFailure.Code.lost.rawValue)
  }

  /// The other commands for a CI engine list with `ls`. Here that is a valid name.
  private func warnIfNameIsGuessedCommand() {
    guard command.isEmpty, ["ls", "list", "show", "status"].contains(name) else { return }
    let action = purpose == .lock ? "takes a lock" : "joins an election"
    Console.warn("this \(action) that is called '\(name)', and runs until Ctrl-C. \(LockCommand.listingAdvice)")
  }

  private func win(through routes: RouteOptions) async throws -> any HeldPlace {
    let notice = OutageNotice("cannot ask who holds \(name)", recovery: "the store of \(name) answers now")
    let route = try await routes.open(for: .lock, notice)
    return try await route.win(name, value: value, options, notice) { await turn?.noteBehind(on: route) }
  }

  private func run(under tenure: any HeldPlace, _ stop: StopRequest) async throws -> Int32 {
    let key = String(decoding: tenure.key, as: UTF8.self)
    guard !command.isEmpty else {
      for line in [key] + announcement { print(line) }
      Console.flush()
      _ = try await stop.interrupting { try await tenure.untilLost() }
      return 0
    }
    var variables = environment(key, tenure.fencingToken)
    variables["LEASEHOLD_FENCING_TOKEN"] = String(tenure.fencingToken)
    variables["LEASEHOLD_KEY"] = key
    return try await GuardedRun(purpose, environment: variables, stop).untilEnd(under: tenure)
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
