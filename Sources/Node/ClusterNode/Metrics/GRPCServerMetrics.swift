import ServerMetrics
import Wire

/// The `grpc_server_*` metrics with the names of go-grpc-prometheus. There is one set of instruments per method, and
/// all of them exist from the start.
package final class GRPCServerMetrics: GRPCObserver {
  private struct Method: Sendable {
    let started: MetricCounter
    /// Indexed by `GRPCCode.rawValue`.
    let handled: [MetricCounter]
    let receivedMessages: MetricCounter
    let sentMessages: MetricCounter
    /// nil unless metrics are extensive.
    let handlingSeconds: MetricHistogram?
  }

  /// Indexed by `GRPCMethod.index`.
  private let methods: [Method]
  private let metrics: EtcdMetrics
  private let clients: ClientVersionCounts

  /// - Parameters:
  ///   - methods: `GRPCRegistry.methods`, after all methods are registered.
  ///   - isExtensive: whether to add histograms of call durations (`--metrics extensive`).
  package init(methods: [GRPCMethod], metrics: EtcdMetrics, isExtensive: Bool = true) {
    self.metrics = metrics
    clients = ClientVersionCounts(in: metrics.registry)
    self.methods = methods.map { Self.instruments(of: $0, in: metrics.registry, isExtensive) }
  }

  package func place(ofClientVersion version: String?) -> Int { clients.place(of: version) }

  package func callStarted(_ method: GRPCMethod, clientVersion place: Int) {
    methods[method.index].started.add()
    clients.count(method.kind, at: place)
  }

  package func callFinished(_ method: GRPCMethod, _ summary: GRPCCallSummary) {
    let instruments = methods[method.index]
    instruments.handled[summary.code.rawValue].add()
    instruments.receivedMessages.add(summary.receivedMessages)
    instruments.sentMessages.add(summary.sentMessages)
    instruments.handlingSeconds?.observe(nanoseconds: summary.durationNanoseconds)
  }

  package func transferred(receivedBytes: Int, sentBytes: Int) {
    metrics.clientReceivedBytes.add(receivedBytes)
    metrics.clientSentBytes.add(sentBytes)
  }

  private static func instruments(
    of method: GRPCMethod, in registry: MetricsRegistry, _ isExtensive: Bool
  ) -> Method {
    let parts = method.path.split(separator: "/")
    let labels: MetricsRegistry.Labels = [
      ("grpc_type", method.kind.rawValue), ("grpc_service", String(parts[0])), ("grpc_method", String(parts[1])),
    ]
    return Method(
      started: registry.counter("grpc_server_started_total", "Calls started.", labels: labels),
      handled: GRPCCode.allCases.map { code in
        registry.counter(
          "grpc_server_handled_total", "Calls finished, by code.", labels: [("grpc_code", code.name)] + labels)
      },
      receivedMessages: registry.counter("grpc_server_msg_received_total", "Messages received.", labels: labels),
      sentMessages: registry.counter("grpc_server_msg_sent_total", "Messages sent.", labels: labels),
      handlingSeconds: isExtensive
        ? registry.histogram(
          "grpc_server_handling_seconds", "Seconds from a call's headers to its end.", labels: labels) : nil)
  }
}
