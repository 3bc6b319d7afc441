import CacheSidecar
import InsightCore
import ServerMetrics

extension CertificateFiles {
  /// Adds the certificates to the node's `/metrics`. Reading files would hold up a request for metrics, so it shows what
  /// the request before has found.
  package func observe(in registry: MetricsRegistry) async {
    let refresh = { @Sendable in
      Checkup.Certificate.show(await read(), in: registry)
      Checkup.RevocationFile.show(await readRevocations(), in: registry)
    }
    await refresh()
    registry.onScrape { Task { await refresh() } }
  }
}
