import DeliveryCore
import ServerMetrics
import SidecarCore

/// The entry half's metrics in Prometheus' text format.
extension Sidecar {
  package func metricsText() -> String {
    let values = metrics.snapshot
    let caches = caches.values.sorted { $0.name < $1.name }
    var text = MetricsText()
    text.family("leasehold_cache_entries", "gauge", "Entries by state.")
    for cache in caches where self.totals(of: cache).isExact {
      let totals = totals(of: cache).totals
      text.sample([("cache", cache.name), ("state", "live")], totals.liveEntries)
      text.sample([("cache", cache.name), ("state", "evicting")], totals.evictingEntries)
    }
    text.family("leasehold_cache_bytes", "gauge", "Bytes of entries by state.")
    for cache in caches where self.totals(of: cache).isExact {
      let totals = totals(of: cache).totals
      text.sample([("cache", cache.name), ("state", "live")], totals.liveBytes)
      text.sample([("cache", cache.name), ("state", "evicting")], totals.evictingBytes)
    }
    values.addReports(of: caches, to: &text)
    text.family("leasehold_renewals_total", "counter", "Leases renewed.")
    text.sample([], Int64(values.renewals))
    text.family("leasehold_evictions_total", "counter", "Evictions decided.")
    for (cache, reasons) in values.evictions.sorted(by: { $0.key < $1.key }) {
      for (reason, count) in reasons.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
        text.sample([("cache", cache), ("reason", reason.label)], Int64(count))
      }
    }
    addPolicyFamilies(values, to: &text)
    addActions(values, to: &text)
    addJanitors(to: &text)
    text.family("leasehold_journal_head", "gauge", "Last sequence number of the eviction journal.")
    text.sample([], Int64(journal.head))
    text.family("leasehold_scans_total", "counter", "Scans for pending evictions.")
    text.sample([], Int64(values.scans))
    text.family("leasehold_unreadable_records", "gauge", "Records that the last scan could not read.")
    text.sample([], Int64(values.unreadableKeys))
    text.family("leasehold_evictor_leader", "gauge", "1 while this sidecar is the one that decides evictions.")
    text.sample([], values.isEvictor ? 1 : 0)
    for gauge in context.store.figures.gauges {
      text.family(gauge.name, gauge.isCounter ? "counter" : "gauge", gauge.help)
      text.sample([], gauge.value)
    }
    return text.text
  }

  fileprivate static func addHooks(_ values: SidecarMetrics.Values, to text: inout MetricsText) {
    text.family("leasehold_hook_lost_total", "counter", "Log lines that were dropped because they came too fast.")
    for hook in HookKind.allCases {
      text.sample([("hook", hook.rawValue)], Int64(values.lostByHook[hook] ?? 0))
    }
    text.family("leasehold_hook_unparsable_total", "counter", "Log lines that were not understood.")
    for hook in HookKind.allCases {
      text.sample([("hook", hook.rawValue)], Int64(values.unparsableByHook[hook] ?? 0))
    }
    text.family("leasehold_hook_lines_total", "counter", "Access-log lines, by what they mean for the cache.")
    for (labels, tally) in values.lines.sorted(by: { $0.key < $1.key }) {
      let counts = [
        ("report", tally.reports), ("elsewhere", tally.elsewhere), ("nothing", tally.idle), ("outside", tally.outside),
        ("unreadable", tally.unreadable),
      ]
      for (meaning, count) in counts {
        text.sample([("cache", labels.cache), ("hook", labels.hook.rawValue), ("meaning", meaning)], Int64(count))
      }
    }
    text.family("leasehold_lookups_total", "counter", "Reads in a cache's access log, by result: `hit` or `miss`.")
    for (cache, lookups) in values.lookups.sorted(by: { $0.key < $1.key }) {
      text.sample([("cache", cache), ("result", "hit")], lookups.hits)
      text.sample([("cache", cache), ("result", "miss")], lookups.misses)
    }
    text.family(
      "leasehold_hook_gaps_total", "counter",
      "Log files that disappeared before they were read to the end, and overflows of the kernel's queue.")
    text.sample([("hook", HookKind.tail.rawValue)], Int64(values.gapsByHook[.tail] ?? 0))
  }
}

extension Sidecar {
  /// Adds the metrics of the janitors that are connected to this sidecar.
  private func addJanitors(to text: inout MetricsText) {
    let now = context.clock.monotonicMilliseconds()
    let reports = caches.keys.sorted().flatMap { cache in
      let measurements = janitors.disks.withLock { $0.measurements(of: cache) }
      let present = measurements.filter { !$0.measurement.isOfSilentServer(at: now) }
      return present.map { (cache, $0.subscriber, $0.measurement.report) }
    }
    func family(_ name: String, _ kind: String, _ help: String, _ value: (JanitorReport) -> Int64?) {
      text.family(name, kind, help)
      for (cache, subscriber, report) in reports {
        if let value = value(report) { text.sample([("cache", cache), ("subscriber", subscriber)], value) }
      }
    }
    family("leasehold_janitor_found_total", "counter", "Evicted entries whose files the janitor found.") { $0.found }
    family("leasehold_janitor_absent_total", "counter", "Evicted entries whose files were already deleted.") {
      $0.absent
    }
    family(
      "leasehold_janitor_waiting", "gauge",
      "Evictions that the janitor holds back because it finds no file of the cache."
    ) {
      $0.waiting
    }
    family("leasehold_janitor_undeletable", "gauge", "Files and folders that the janitor cannot delete or read.") {
      $0.undeletable
    }
    family("leasehold_disk_free_inodes", "gauge", "Free inodes of the disk with the cache.") { $0.disk?.inodes?.free }
    family("leasehold_disk_total_inodes", "gauge", "All inodes of the disk with the cache.") { $0.disk?.inodes?.total }
    family("leasehold_disk_free_bytes", "gauge", "Free space of the disk with the cache.") { $0.disk?.freeBytes }
    family("leasehold_disk_total_bytes", "gauge", "Size of the disk with the cache.") { $0.disk?.totalBytes }
  }

  /// Adds the metrics of caches with `refs=bazel` or `nix`.
  private func addActions(_ values: SidecarMetrics.Values, to text: inout MetricsText) {
    text.family(
      "leasehold_actions_unread", "gauge",
      "Results of Bazel's actions, or narinfo files, that could not be read at the last attempt.")
    for cache in caches.values.sorted(by: { $0.name < $1.name }) where cache.policy.refs.readsFiles {
      text.sample([("cache", cache.name)], Int64(actions.backlog(of: cache.name).unread))
    }
    text.family(
      "leasehold_actions_read_total", "counter",
      "Results of Bazel's actions, or narinfo files, that were read, by outcome.")
    for (cache, outcomes) in values.actions.sorted(by: { $0.key < $1.key }) {
      for (outcome, count) in outcomes.sorted(by: { $0.key < $1.key }) {
        text.sample([("cache", cache), ("outcome", outcome)], Int64(count))
      }
    }
  }

  /// Adds the metrics of the caches' policies.
  private func addPolicyFamilies(_ values: SidecarMetrics.Values, to text: inout MetricsText) {
    let caches = caches.values.sorted { $0.name < $1.name }
    func gauge(_ name: String, _ help: String, _ value: (SidecarCache) -> Int64) {
      text.family(name, "gauge", help)
      for cache in caches { text.sample([("cache", cache.name)], value(cache)) }
    }
    gauge("leasehold_cache_pins", "Number of pins.") { Int64($0.rules.pins.count) }
    text.family("leasehold_cache_hearing", "gauge", "1 for the state that a cache's hit reporting is currently in.")
    for cache in caches {
      let known = hearing.knownState(of: cache.name)
      for state in CacheHearing.State.allCases {
        text.sample([("cache", cache.name), ("state", state.rawValue)], state == known ? 1 : 0)
      }
    }
    gauge("leasehold_cache_size_alarm", "1 while a cache is above its hard size limit, or kept blobs defeat a limit.") {
      cache in
      let reports = janitors.disks.withLock { $0.measurements(of: cache.name) }.map(\.measurement.report)
      return values.sizeAlarms.contains(cache.name) || reports.contains(where: \.isAboveHardMark) ? 1 : 0
    }
    gauge("leasehold_evictions_waiting", "Evictions delayed by emit-rate.") {
      Int64(values.waitingToEmit[$0.name] ?? 0)
    }
    gauge("leasehold_evictions_unclaimed", "Evictions that wait because no subscriber is known.") {
      Int64(values.unclaimed[$0.name] ?? 0)
    }
    text.family(
      "leasehold_evictions_unclaimed_dropped_total", "counter",
      "Evictions dropped because no subscriber received them within `unclaimed-after`.")
    text.sample([], Int64(values.unclaimedDropped))
    text.family(
      "leasehold_refs_renewed_total", "counter",
      "Renewals of entries because an entry that refers to them was hit, by outcome.")
    for (outcome, count) in values.touches.sorted(by: { $0.key < $1.key }) {
      text.sample([("outcome", outcome)], Int64(count))
    }
    text.family(
      "leasehold_leases_held_total", "counter",
      "Expired leases that were replaced because the entry is pinned or another entry refers to it.")
    text.sample([], Int64(values.held))
    let lag = "leasehold_eviction_lag_seconds"
    text.family(lag, "histogram", "Time from an entry's deadline to the first delivery of its eviction.")
    text.histogram(lag, [], values.lag)
    let idle = "leasehold_eviction_idle_seconds"
    text.family(idle, "histogram", "Time since the last use of evicted entries.")
    for (cache, histogram) in values.idle.sorted(by: { $0.key < $1.key }) {
      text.histogram(idle, [("cache", cache)], histogram)
    }
  }
}

extension SidecarMetrics.Values {
  /// The families that an attached sidecar has too.
  package func addReports(of caches: [SidecarCache], to text: inout MetricsText) {
    text.family("leasehold_hits_total", "counter", "Reported hits and registrations, by outcome.")
    var hits = self.hits
    for cache in caches {
      // A single call that is coalesced is counted only in its shard. Batches and hooks count theirs here as well.
      let own = hits.filter { $0.key.cache == cache.name && $0.key.hook != .attached }
      let counted = own.filter { $0.key.outcome == EntryOutcome.coalesced.label }
        .reduce(0) { $0 + $1.value }
      let labels = SidecarMetrics.HitLabels(
        cache: cache.name, hook: .http, outcome: EntryOutcome.coalesced.label)
      hits[labels, default: 0] += max(cache.coalescedCount, counted) - counted
    }
    for (labels, count) in hits.sorted(by: { $0.key < $1.key }) {
      text.sample(
        [("cache", labels.cache), ("hook", labels.hook.rawValue), ("outcome", labels.outcome)], Int64(count))
    }
    Sidecar.addHooks(self, to: &text)
  }
}
