import CacheSidecar
import DeliveryCore
import ServerMetrics

extension EventHub {
  /// The subscribers' part of `/metrics`, in Prometheus' text format.
  package func metricsText() async -> String {
    let statistics = await statistics()
    var text = MetricsText()
    func family(_ name: String, _ kind: String, _ help: String, _ value: (SubscriberStatistics) -> Int64) {
      text.family(name, kind, help)
      for subscriber in statistics { text.sample([("subscriber", subscriber.name)], value(subscriber)) }
    }
    family(
      "leasehold_subscriber_lag", "gauge",
      "Events between the subscriber's acknowledged position and the end of the journal."
    ) {
      Int64($0.lag)
    }
    family("leasehold_subscriber_unacked", "gauge", "Events delivered and not acknowledged.") {
      Int64($0.unacknowledged)
    }
    family(
      "leasehold_subscriber_parked", "gauge",
      "Events that are set aside after too many attempts, or after the subscriber's `term`."
    ) {
      Int64($0.parked)
    }
    family("leasehold_subscriber_redelivered_total", "counter", "Events delivered again.") { Int64($0.redelivered) }
    family("leasehold_subscriber_connected", "gauge", "1 while the subscriber is connected.") {
      $0.isConnected ? 1 : 0
    }
    return text.text
  }
}
