import Logging
import NIOCore
import ServiceLifecycle

/// Forgets the name under which this engine subscribed up to Leasehold 0.9. Evictions would wait for it for ever.
struct FormerSubscriber: Service {
  private static let request = "DELETE /v1/subscribers/build-engine HTTP/1.1\r\nhost: localhost\r\n\r\n"
  private static let retryInterval = Duration.seconds(10)

  let socketPath: String
  let logger: Logger

  func run() async throws {
    await cancelWhenGracefulShutdown {
      // The sidecar refuses while an older scheduler is connected.
      while await !forget(), (try? await Task.sleep(for: Self.retryInterval)) != nil {}
    }
    try await gracefulShutdown()
  }

  private func forget() async -> Bool {
    do {
      try await Lines.connect(socketPath: socketPath).executeThenClose { lines, requests in
        try await requests.write(ByteBuffer(string: Self.request))
        let status = try await lines.first { _ in true }.map { String(buffer: $0) } ?? "no answer"
        guard status.contains(" 204 ") || status.contains(" 404 ") else { throw Problem(status) }
      }
      return true
    } catch {
      logger.warning("the subscriber build-engine cannot be forgotten yet", metadata: ["reason": "\(error)"])
      return false
    }
  }
}
