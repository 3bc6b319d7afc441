import CommandSupport
import NIOHTTP1

extension SidecarClient {
  private static let maxTries = 8
  private static let firstRetryDelay = Duration.milliseconds(250)

  /// Repeats a request while the sidecar restarts or its store has no leader, unless the command is to stop.
  package func persist(
    _ method: HTTPMethod, _ path: String, body: [UInt8], headers: [(name: String, value: String)] = [],
    unless isStopped: () -> Bool
  ) async throws -> Answer {
    var delay = Self.firstRetryDelay
    for attempt in 1... {
      do {
        return try await succeed(method, path, body: body, headers: headers)
      } catch let failure as CommandFailure {
        guard failure.code == .unavailable, attempt < Self.maxTries, !isStopped() else { throw failure }
      }
      try await Task.sleep(for: delay)
      delay *= 2
    }
    preconditionFailure("tries have an end")
  }
}
