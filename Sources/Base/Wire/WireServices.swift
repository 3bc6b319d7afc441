/// The services of a listener. Several listeners may share them.
package struct WireServices: Sendable {
  /// Nil on a listener for plain HTTP only (metrics, the sidecar's socket).
  package var grpc: GRPCRegistry?
  /// Where the gRPC calls go if this process does not serve them. Only without `grpc`.
  package var relay: GRPCRelay?
  package var http: HTTPRouter
  package var observer: (any GRPCObserver)?
  package var limits: WireLimits
  /// Nil: the Host header is not checked, and browsers get no CORS headers.
  package var access: HTTPAccess?
  /// What a listener with TLS answers to plain HTTP. Nil: it closes the connection, as etcd does.
  package var answerWithoutTLS: String?

  package init(
    grpc: GRPCRegistry? = nil, relay: GRPCRelay? = nil, http: HTTPRouter = HTTPRouter(),
    observer: (any GRPCObserver)? = nil, limits: WireLimits = WireLimits(), access: HTTPAccess? = nil
  ) {
    self.grpc = grpc
    self.relay = relay
    self.http = http
    self.observer = observer
    self.limits = limits
    self.access = access
  }
}
