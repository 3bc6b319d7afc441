import Synchronization
import Wire

/// Serves the sidecar's metrics at a node's `--listen-metrics-urls`, so that Prometheus needs no access to the API, which
/// can evict. The port listens before the sidecar has started.
final class SidecarMetricsRelay: Sendable {
  private let api = Mutex<HTTPRouter?>(nil)

  func serve(_ router: HTTPRouter) { api.withLock { $0 = router } }

  func addRoute(to router: inout HTTPRouter) {
    router.on("GET", "/sidecar/metrics") { [self] request, responder in
      guard let api = api.withLock({ $0 }) else {
        return responder.respond(.problem(503, "the sidecar has not started yet"))
      }
      var request = request
      request.path = "/metrics"
      api.dispatch(request, responder)
    }
  }
}
