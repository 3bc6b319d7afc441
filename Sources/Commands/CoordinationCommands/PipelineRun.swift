import CommandSupport
import CoordinationCore
import Glibc
import LeaseholdNodeAccess
import TextFormats

/// Runs a command under a guard until its pipeline is cancelled.
struct PipelineRun: Sendable {
  /// Tells the command its pipeline.
  static let variable = "LEASEHOLD_PIPELINE"
  private static let startPatience = Duration.seconds(30)
  private static let stoppedCode = Signal.terminate.exitCode
  private static let retryPause = Duration.seconds(1)

  let id: String
  let showsJSON: Bool
  let killAfter: Duration

  private var path: String { PipelineCommand.path(of: id) }

  /// - Returns: how this process has to end.
  func run(_ connection: APIOptions) async throws -> WrappedCommand.End {
    let stop = try StopRequest()
    let code = try await runUnlessCancelled(connection, stop)
    let signals = SignalPipe.interruptions
    if signals.contains(SIGINT) { return .signal(SIGINT) }
    // A command may outlive SIGHUP.
    let wasStopped = signals.contains { $0 != SIGHUP || code == Signal.hangup.exitCode }
    return .code(wasStopped ? Self.stoppedCode : code)
  }

  private func runUnlessCancelled(_ connection: APIOptions, _ stop: StopRequest) async throws -> Int32 {
    let notice = OutageNotice("cannot ask whether \(id) is cancelled", recovery: "the sidecar answers again")
    guard let calls = try await stop.interrupting({ try await sidecarUnlessCancelled(connection, notice) }) ?? nil
    else { return Self.stoppedCode }
    let run = try GuardedRun(.job, environment: [Self.variable: id], killAfter: killAfter, stop)
    run.send(.free)
    let watching = Task {
      try await untilCancelled(calls, notice)
      run.stopCommand()
    }
    let code = await run.untilEnd()
    watching.cancel()
    guard case .success = await watching.result else { return code }
    return Self.stoppedCode
  }

  private func sidecarUnlessCancelled(_ connection: APIOptions, _ notice: OutageNotice) async throws -> SidecarCalls? {
    let end = ContinuousClock.now + Self.startPatience
    do {
      let calls = try await SidecarCalls.find(connection, until: end, notice)
      let answer = try await calls.persistently(SidecarCalls.Request(.GET, path), until: end, notice)
      return try showsCancel(in: answer) ? nil : calls
    } catch let failure as CommandFailure {
      let code: CommandFailure.Code = failure.code == .usage ? .usage : .unavailable
      throw CommandFailure("the command was not started: \(failure)", code: code)
    }
  }

  /// No failure ends the job, because a cancel stays true until the sidecar answers again.
  private func untilCancelled(_ calls: SidecarCalls, _ notice: OutageNotice) async throws {
    var hasFailed = false
    while true {
      // A sidecar that has no room for another waiting call still answers a plain one.
      let request = hasFailed ? SidecarCalls.Request(.GET, path) : SidecarCalls.Request(waitingAt: path)
      do {
        if try showsCancel(in: try await calls.once(request, notice)) { return }
        notice.succeed()
        hasFailed = false
      } catch let failure as CommandFailure {
        if hasFailed { notice.fail(failure.description) }
        hasFailed = true
        try await Task.sleep(for: Self.retryPause)
      }
    }
  }

  /// Prints the cancel if the answer has one.
  private func showsCancel(in answer: SidecarClient.Answer) throws -> Bool {
    let pipeline = try JSONValue.answer(try SidecarClient.checked(answer).body)
    guard pipeline["cancelled"] == .bool(true) else { return false }
    let sentence = "leasehold: \(PipelineCommand.sentence(about: pipeline))".printable
    Console.complain(showsJSON ? pipeline.jsonText : sentence)
    return true
  }
}
