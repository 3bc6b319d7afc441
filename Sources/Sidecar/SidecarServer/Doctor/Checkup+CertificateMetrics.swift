import InsightCore
import ServerMetrics

extension Checkup.Certificate {
  /// Shows the validity of certificates in the metrics of a node or a sidecar.
  package static func show(_ certificates: [Checkup.Certificate], in registry: MetricsRegistry) {
    let metrics: [(name: String, help: String, milliseconds: (Checkup.Certificate) -> Int64)] = [
      (
        "leasehold_certificate_not_before_seconds",
        "Time from which the certificate in `file` is valid, in seconds since 1970; 0 if it cannot be read.",
        { $0.beginsMilliseconds }
      ),
      (
        "leasehold_certificate_not_after_seconds",
        "Time at which the certificate in `file` expires, in seconds since 1970; 0 if it cannot be read.",
        { $0.endsMilliseconds }
      ),
    ]
    for (name, help, milliseconds) in metrics {
      // The name and its help are shown without certificates, too.
      registry.computedGauge(name, help) { nil }
      for certificate in certificates {
        registry.gauge(name, help, labels: [("file", certificate.file)]).set(Double(milliseconds(certificate)) / 1_000)
      }
    }
  }
}
