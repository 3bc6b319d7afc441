import CommandSupport
import CoordinationCore
import HostSupport
import LeaseholdNodeAccess

/// Registers a service instance while a command runs.
struct RegisteredRun {
  /// The command waits so long for its registration. After that it starts without, and the user is told.
  private static let headStart = Duration.seconds(4)

  let command: [String]
  let notice: OutageNotice
  /// Keeps the instance registered until its task is cancelled. Calls its argument when that has succeeded.
  let register: @Sendable (_ onSuccess: @escaping @Sendable () -> Void) async throws -> Void

  /// - Returns: how this process has to end.
  func run() async throws -> WrappedCommand.End {
    let stop = try StopRequest()
    let (news, reporter) = AsyncStream<Bool>.makeStream(bufferingPolicy: .bufferingOldest(1))
    notice.onFailure { reporter.yield(true) }
    let registering = Task { [register] in
      defer { reporter.yield(false) }
      do { try await register { reporter.yield(true) } } catch is CancellationError { return }
    }
    stop.then { registering.cancel() }
    let mayStart = await within(Self.headStart) { await news.first { _ in true } ?? true }
    if mayStart == nil { notice.fail("the store does not answer") }
    guard !command.isEmpty, mayStart != false else {
      // Returns when a signal arrives, and throws if the registration is refused.
      try await registering.value
      return command.isEmpty ? .code(0) : stop.endOfWait
    }
    return stop.end(afterCode: try await runCommand(beside: registering, stop))
  }

  private func runCommand(beside registering: Task<Void, any Error>, _ stop: StopRequest) async throws -> Int32 {
    let run = try GuardedRun(.server, stop)
    run.send(.free)
    let watching = Task {
      if case .failure(let error) = await registering.result {
        Console.complain("Error: cannot register: \(error)")
        run.send(.signal(.terminate))
      }
    }
    let code = await run.untilEnd()
    registering.cancel()
    try await registering.value
    await watching.value
    return code
  }
}
