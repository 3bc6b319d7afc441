import Glibc
import Logging

/// SIGTERM and SIGINT ask the process to stop gracefully; a second signal ends it at once.
package struct Termination: Sendable {
  private let signals: AsyncStream<Void>
  private let continuation: AsyncStream<Void>.Continuation

  /// Only `request` ends it.
  package init() { (signals, continuation) = AsyncStream<Void>.makeStream() }

  /// Starts listening. Call this before connections are accepted, see `SignalSource`.
  package static func listen() async -> Termination {
    let termination = Termination()
    let continuation = termination.continuation
    var sources: [SignalSource] = []
    for number in [SIGTERM, SIGINT] { sources.append(await SignalSource(number) { continuation.yield() }) }
    continuation.onTermination = { [sources] _ in
      for source in sources { source.cancel() }
      for number in [SIGTERM, SIGINT] { signal(number, SIG_DFL) }
    }
    return termination
  }

  /// Asks this process to stop, like a signal.
  package func request() { continuation.yield() }

  /// Returns after the first signal since `listen`. Further signals have their default effect. Call this only once.
  package func signalled() async {
    for await _ in signals { break }
    continuation.finish()
  }

  /// Runs `start`, and returns its result after the first signal. If `start` is still running then, it is cancelled. If
  /// it fails, the process is asked to stop.
  package func signalled<Started: Sendable>(
    starting start: sending @escaping () async throws -> Started, _ logger: Logger, _ reporter: ServiceReporter
  ) async -> Result<Started, any Error> {
    let starting = Task(executorPreference: CommandThread.shared) {
      do { return try await start() } catch {
        request()
        throw error
      }
    }
    await signalled()
    logger.info("stopping")
    reporter.stop()
    starting.cancel()
    return await starting.result
  }
}
