import HostSupport
import ServerMetrics
import SidecarServer
import Synchronization
import Wire

/// Serves the sidecar's metrics at a node's `--listen-metrics-urls`, so that Prometheus needs no access to the API, which
/// can evict. The port listens before the sidecar has started.
final class SidecarMetricsRelay: Sendable {
  /// Less than Prometheus waits, so that the node's own metrics arrive in any case.
  private static let patience = Duration.seconds(5)

  private let source = Mutex<(@Sendable () async -> String)?>(nil)

  func serve(_ text: @escaping @Sendable () async -> String) { source.withLock { $0 = text } }

  /// The node's routes, with the sidecar's metrics at `/sidecar/metrics`, and after the node's own at `/metrics`.
  func added(to node: HTTPRouter, ofNode registry: MetricsRegistry) -> HTTPRouter {
    var router = node.wrapped { [self] request, responder, handler in
      guard request.path == "/metrics", let source = source.withLock({ $0 }) else { return handler(request, responder) }
      responder.answer { Self.response(Self.joined(registry.exposition(), await within(Self.patience, source) ?? "")) }
    }
    router.on("GET", "/sidecar/metrics") { [self] _, responder in
      guard let source = source.withLock({ $0 }) else {
        return responder.respond(.problem(503, "the sidecar has not started yet"))
      }
      responder.answer { Self.response(await source()) }
    }
    return router
  }

  private static func response(_ text: String) -> HTTPResponse {
    HTTPResponse(status: 200, contentType: MetricsText.contentType, body: .init(string: text))
  }

  /// Both have the metrics of the certificates, and Prometheus takes each only once.
  private static func joined(_ first: String, _ second: String) -> String {
    let known = Set(first.split(separator: "\n").compactMap(family))
    var isRepeated = false
    var text = first
    for line in second.split(separator: "\n") {
      if let name = family(of: line) { isRepeated = known.contains(name) }
      if !isRepeated { text += line + "\n" }
    }
    return text
  }

  /// The name in a line `# HELP NAME …` or `# TYPE NAME …`.
  private static func family(of line: Substring) -> Substring? {
    line.hasPrefix("# ") ? line.split(separator: " ", maxSplits: 3).dropFirst(2).first : nil
  }
}
