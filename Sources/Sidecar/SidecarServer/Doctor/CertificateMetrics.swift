import InsightCore
import ServerMetrics

extension Checkup.Certificate {
  /// Shows the validity of certificates in the metrics of a node or a sidecar.
  package static func show(_ all: [Checkup.Certificate], in registry: MetricsRegistry) {
    let loaded = Set(all.filter { $0.problem == nil }.map(\.file))
    let certificates = all.filter { $0.problem == nil || !loaded.contains($0.file) }
    registry.showTimes(
      "leasehold_certificate_not_before_seconds",
      "Time from which the certificate in `file` is valid, in seconds since 1970; 0 if it cannot be read.",
      certificates.map { (labels: [("file", $0.file)], milliseconds: $0.beginsMilliseconds) })
    registry.showTimes(
      "leasehold_certificate_not_after_seconds",
      "Time at which the certificate in `file` expires, in seconds since 1970; 0 if it cannot be read.",
      certificates.map { (labels: [("file", $0.file)], milliseconds: $0.endsMilliseconds) })
  }
}

extension Checkup.RevocationFile {
  /// Shows the validity of revocation lists in the metrics of a node or a sidecar.
  package static func show(_ files: [Checkup.RevocationFile], in registry: MetricsRegistry) {
    let ending = files.filter { $0.endsMilliseconds != nil }
    registry.showTimes(
      "leasehold_revocation_list_last_update_seconds",
      "Time at which the revocation list in `file` was signed, in seconds since 1970.",
      ending.map { (labels: $0.labels, milliseconds: $0.signedMilliseconds) })
    registry.showTimes(
      "leasehold_revocation_list_next_update_seconds",
      "Time at which the revocation list in `file` expires, in seconds since 1970. That matters if `check` is strict.",
      ending.map { (labels: $0.labels, milliseconds: $0.endsMilliseconds ?? 0) })
  }

  private var labels: MetricsRegistry.Labels { [("file", file), ("check", isStrict ? "strict" : "listed")] }
}

extension MetricsRegistry {
  /// The name and its help are shown without times, too.
  func showTimes(_ name: String, _ help: String, _ times: [(labels: Labels, milliseconds: Int64)]) {
    computedGauge(name, help) { nil }
    for time in times { gauge(name, help, labels: time.labels).set(Double(time.milliseconds) / 1_000) }
  }
}
