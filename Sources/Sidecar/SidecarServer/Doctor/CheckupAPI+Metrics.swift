import AttachedSidecars
import CacheSidecar
import InsightCore
import ServerMetrics

/// The part of `/metrics` for which each request takes a look at the store and at files.
extension CheckupAPI {
  func metricsText() async -> String {
    let checkup = await checkup(surveys: false)
    let registry = MetricsRegistry()
    for cache in checkup.caches { show(cache, in: registry) }
    Checkup.Certificate.show(checkup.certificates.filter { $0.machine == nil }, in: registry)
    Checkup.RevocationFile.show(checkup.revocationFiles, in: registry)
    showAttachedCertificates(refused: checkup.refusedClients, in: registry)
    showExpiringSubscribers(in: registry)
    let findings = Diagnosis(checkup).findings
    showFaults(among: findings, in: registry)
    registry.gauge("leasehold_clock_seconds", "This machine's time at the scrape, in seconds since 1970.")
      .set(Double(checkup.wallMilliseconds) / 1_000)
    registry.gauge("leasehold_store_answers", "1 if the store answered the test read that was made for this scrape.")
      .set(checkup.store.problem == nil ? 1 : 0)
    registry.gauge(
      "leasehold_store_answer_seconds", "Duration of the test read from the store that was made for this scrape."
    )
    .set(Double(checkup.store.answerMilliseconds) / 1_000)
    registry.gauge("leasehold_attached_sidecars", "Sidecars on other machines that are attached to this member.")
      .set(Double(attachments.count))
    registry.gauge(
      "leasehold_memory_lacking_bytes",
      "How much more memory than its limit the node needs if many entries expire at once; 0 if the limit is enough."
    )
    .set(Double(MemoryNeed(checkup)?.lackingBytes ?? 0))
    return registry.exposition() + CallbackMetrics(checkup, findings).text
  }

  /// A machine that is refused because its certificate has expired stays in them, so that the alert goes on.
  private func showAttachedCertificates(refused: [Checkup.RefusedClient], in registry: MetricsRegistry) {
    var validities = attachments.firstCertificates.mapValues {
      (begins: $0.beginsMilliseconds, ends: $0.endsMilliseconds)
    }
    for client in refused where client.reason == .expired {
      validities[client.name] = (client.beginsMilliseconds, client.endsMilliseconds)
    }
    registry.showTimes(
      "leasehold_attached_certificate_not_before_seconds",
      "Time from which the certificate of the attached `machine` is valid, in seconds since 1970.",
      validities.map { (labels: [("machine", $0.key)], milliseconds: $0.value.begins) })
    registry.showTimes(
      "leasehold_attached_certificate_not_after_seconds",
      "Time at which the first certificate of the attached `machine` expires, in seconds since 1970; 0 if it cannot be read.",
      validities.map { (labels: [("machine", $0.key)], milliseconds: $0.value.ends) })
  }

  private func showFaults(among findings: [Finding], in registry: MetricsRegistry) {
    let found = findings.compactMap(\.kind)
    let help = "Faults of this `kind` that `leasehold doctor` finds in this process and its attached sidecars."
    for kind in Finding.Kind.inMetrics {
      registry.gauge("leasehold_faults", help, labels: [("kind", kind.rawValue)]).set(
        Double(found.count { $0 == kind }))
    }
  }

  private func showExpiringSubscribers(in registry: MetricsRegistry) {
    let name = "leasehold_subscriber_expires"
    let help = "1 for each `subscriber` that is removed by itself when it stays away (expire=)."
    registry.computedGauge(name, help) { nil }
    for subscriber in sidecar.hub.expiringSubscribers.sorted() {
      registry.gauge(name, help, labels: [("subscriber", subscriber)]).set(1)
    }
  }

  private func show(_ cache: Checkup.Cache, in registry: MetricsRegistry) {
    func set(_ name: String, _ help: String, _ value: Double) {
      registry.gauge(name, help, labels: [("cache", cache.name)]).set(value)
    }
    set(
      "leasehold_cache_heard_seconds", "Time since a use of the cache was last reported to a sidecar; NaN if none was.",
      cache.heardMilliseconds.map { Double($0) / 1_000 } ?? .nan)
    set(
      "leasehold_cache_quiet",
      "1 while entries age although no use has been reported for half of the TTL, or while a silence lasts longer than the TTL.",
      isQuiet(cache.name) ? 1 : 0)
    set(
      "leasehold_cache_subscribers", "Number of subscribers that evictions of the cache wait for.",
      Double(cache.subscribers.count))
    set(
      "leasehold_cache_temporary_roots", "1 if temporary sidecars have cleaned folders of the cache in the last week.",
      cache.hasTemporaryRoots ? 1 : 0)
    // The time is unknown if the store does not answer, or if the eviction was acknowledged since it was counted.
    let waitedMilliseconds = cache.owed == 0 ? 0 : cache.owedMilliseconds
    set(
      "leasehold_evictions_oldest_seconds", "How long the oldest eviction has waited for an acknowledgement.",
      waitedMilliseconds.map { Double($0) / 1_000 } ?? .nan)
  }
}
