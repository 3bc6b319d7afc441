import Primitives
import ServerMetrics
import Synchronization
import Wire

/// Counts for `etcd_server_client_requests_total`: requests by the `client-api-version` that clients state. The first
/// few versions have a count each; all others share one.
final class ClientVersionCounts: Sendable {
  private struct Count: Sendable {
    let unary = MetricCounter()
    let stream = MetricCounter()
  }

  /// etcd's label for clients that state no version.
  private static let unstated = "unknown"
  private static let others = "other"

  private let registry: MetricsRegistry
  /// Indexed by place. All counts exist from the start, so counting needs no lock.
  private let counts = (0...Limits.maxCountedClientVersions).map { _ in Count() }
  private let places: Mutex<[String: Int]>

  init(in registry: MetricsRegistry) {
    self.registry = registry
    places = Mutex([Self.others: 0])
    show(Self.others, counts[0])
  }

  func place(of version: String?) -> Int {
    let version = version ?? Self.unstated
    return places.withLock { places in
      if let known = places[version] { return known }
      guard places.count < counts.count, version.utf8.count <= Limits.maxCountedClientVersionBytes else { return 0 }
      let place = places.count
      places[version] = place
      show(version, counts[place])
      return place
    }
  }

  func count(_ kind: GRPCMethodKind, at place: Int) {
    (kind == .unary ? counts[place].unary : counts[place].stream).add()
  }

  /// Registers the counts of a version. A count of 0 is not shown, as in etcd.
  private func show(_ version: String, _ count: Count) {
    for (type, counter) in [("unary", count.unary), ("stream", count.stream)] {
      registry.computedCounter(
        "etcd_server_client_requests_total", "Requests of clients, by the API version that they state.",
        labels: [("type", type), ("client_api_version", version)]
      ) { counter.value == 0 ? nil : Double(counter.value) }
    }
  }
}
