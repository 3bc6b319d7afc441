import InsightCore
import ServerMetrics

extension Sidecar {
  /// Upper ends of the buckets in seconds, from a minute to three months. They are among `AgeLedger.bounds`.
  private static let ageBounds: [Int64] = [
    60, 600, 3_600, 21_600, 86_400, 259_200, 604_800, 1_209_600, 2_592_000, 5_184_000, 7_776_000,
  ]

  /// The histograms of ages, in Prometheus' text format.
  package func ageMetricsText() -> String {
    let ledgers = caches.keys.sorted().compactMap { name in
      caches[name].map { cache in (name, cache.insight.update { book, _ in book.totals }) }
    }
    var text = MetricsText()
    func family(_ name: String, _ help: String, _ events: [AgeEvent], inBytes: Bool) {
      text.family(name, "histogram", help)
      for (cache, ledger) in ledgers {
        text.histogram(name, [("cache", cache)], Self.histogram(ledger, events, inBytes: inBytes))
      }
    }
    let (evictions, regrets) = ([AgeEvent.expired, .inherited, .squeezed], [AgeEvent.regretted, .missed])
    family(
      "leasehold_hit_age_seconds", "Time since the last use when an entry was used again after the renewal window.",
      [.hit], inBytes: false)
    family(
      "leasehold_hit_age_bytes",
      "Bytes of entries that were used again after the renewal window, by the time since their last use.", [.hit],
      inBytes: true)
    family(
      "leasehold_eviction_idle_bytes", "Bytes of entries evicted for age or size, by the time since their last use.",
      evictions, inBytes: true)
    family(
      "leasehold_regret_age_seconds", "Time since the last use when an evicted entry was asked for again.", regrets,
      inBytes: false)
    family(
      "leasehold_regret_age_bytes",
      "Bytes of evicted entries that were requested again, by the time since their last use.", regrets, inBytes: true)
    return text.text
  }

  private static func histogram(_ ledger: AgeLedger, _ events: [AgeEvent], inBytes: Bool) -> Histogram {
    var counts = [Int](repeating: 0, count: ageBounds.count + 1)
    // A histogram adds up its buckets.
    var room: Int64 = .max
    for bin in 0..<AgeLedger.binCount {
      let end = bin < AgeLedger.bounds.count ? AgeLedger.bounds[bin] : .max
      let bucket = ageBounds.firstIndex { end <= $0 } ?? ageBounds.count
      for event in events {
        let amount = ledger[event, bin]
        let count: Int64 = min(inBytes ? amount.shown.bytes : amount.shown.entries, room)
        counts[bucket] += Int(count)
        room -= count
      }
    }
    let sums = inBytes ? ledger.byteSeconds : ledger.seconds
    return Histogram(
      bounds: ageBounds.map(Double.init), counts: counts, sum: events.reduce(0) { $0 + sums[$1.rawValue] })
  }
}
