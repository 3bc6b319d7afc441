import Wire

/// Refuses calls that would wait on one of the server's last connections. The cancel or the approval that ends such a
/// call needs a connection too, and so does each hit.
package struct ConnectionReserve: Sendable {
  private static let usualConnections = 64

  private let server: WireServer
  private let maxConnections: Int
  private let reservedConnections: Int

  package init(of server: WireServer, _ limits: WireLimits) {
    self.server = server
    maxConnections = limits.maxConnections
    reservedConnections = min(Self.usualConnections, maxConnections / 4)
  }

  package func guarding(_ router: HTTPRouter) -> HTTPRouter {
    router.wrapped { request, responder, handler in
      guard let limit = limit(for: request), server.connectionCount > limit else { return handler(request, responder) }
      var response = HTTPResponse.unavailable(
        "this sidecar has \(limit) connections, and keeps the rest of its \(maxConnections) for calls that do not wait")
      response.endsConnection = true
      responder.respond(response)
    }
  }

  /// Nil for a call that does not wait. Subscribers get half of the reserve, so that waiting jobs do not stop evictions.
  private func limit(for request: HTTPRequest) -> Int? {
    guard !request.query.isEmpty else { return nil }
    if request.path == EventHTTP.eventsPath { return maxConnections - reservedConnections / 2 }
    return request.method == "GET" && request.parameter("wait") != nil ? maxConnections - reservedConnections : nil
  }
}
