import LogStorage
import ServerMetrics

extension Node {
  /// Registers metrics for the log and the raft thread, read when scraped.
  package func observe(with metrics: EtcdMetrics) {
    let published = published
    let log = log
    metrics.registry.computedCounter("etcd_server_leader_changes_seen_total", "Changes of leader seen.") {
      Double(published.counters.leaderChanges)
    }
    metrics.registry.computedCounter(
      "etcd_debugging_server_lease_expired_total", "Leases whose expiry this member has proposed to the cluster."
    ) {
      Double(published.counters.expiredLeases)
    }
    metrics.registry.computedCounter("leasehold_log_written_bytes_total", "Bytes written to the log.") {
      Double(log.metrics.writtenBytes)
    }
    metrics.registry.computedCounter("leasehold_log_records_total", "Records written to the log.") {
      Double(log.metrics.recordCount)
    }
    observeProposals(with: metrics)
    observeEngine(with: metrics)
    observeWatches(in: metrics.registry)
    let walFsync = metrics.walFsync
    metrics.registry.onScrape {
      let now = log.metrics
      walFsync.replace(counts: now.fsyncBuckets.map(Int.init), sum: now.fsyncSecondsSum)
    }
  }

  private func observeProposals(with metrics: EtcdMetrics) {
    let published = published
    let registry = metrics.registry
    registry.computedGauge("etcd_server_proposals_pending", "Proposals that are not answered yet.") {
      Double(published.snapshot.pendingProposals)
    }
    registry.computedCounter("etcd_server_slow_apply_total", "Batches that took more than 100 ms to apply.") {
      Double(published.snapshot.slowApplies)
    }
    registry.computedCounter("etcd_server_slow_read_indexes_total", "Read-index requests that were repeated.") {
      Double(published.snapshot.slowReadIndexes)
    }
    registry.computedCounter("etcd_server_read_indexes_failed_total", "Read-index requests that failed.") {
      Double(published.snapshot.failedReadIndexes)
    }
    registry.computedCounter(
      "etcd_server_heartbeat_send_failures_total", "Heartbeats that the leader sent too late, by more than an interval."
    ) {
      Double(published.snapshot.lateHeartbeats)
    }
    registry.computedGauge(
      "leasehold_raft_loop_busy_ratio", "Share of the last second during which the raft thread was busy."
    ) {
      published.snapshot.busyRatio
    }
    let lag = registry.histogram(
      "leasehold_lease_expiry_lag_seconds", "Seconds between a lease's deadline and its actual expiry.",
      upperBounds: MetricHistogram.lagBounds)
    registry.onScrape { lag.copy(published.expiryLag) }
  }

  private func observeEngine(with metrics: EtcdMetrics) {
    let writer = writer
    let quota = quota
    let registry = metrics.registry
    let commits = registry.histogram(
      "etcd_disk_backend_commit_duration_seconds", "Duration of each commit of the storage engine, in seconds.",
      upperBounds: MetricHistogram.diskBounds)
    registry.onScrape { commits.copy(writer.durations) }
    registry.computedGauge(
      "leasehold_engine_uncommitted_bytes", "Bytes not yet committed to the state file; the log has them."
    ) {
      Double(writer.load.uncommittedBytes)
    }
    registry.computedGauge("leasehold_quota_used_bytes", "Bytes of stored data that count against the quota.") {
      Double(quota.usedBytes)
    }
    // Without a limit, show the configured value, as etcd does.
    registry.computedGauge("etcd_server_quota_backend_bytes", "The quota for stored data, in bytes.") {
      Double(quota.limitBytes ?? quota.setting)
    }
  }

  private func observeWatches(in registry: MetricsRegistry) {
    let counters = watchCounters
    registry.computedGauge("etcd_debugging_mvcc_slow_watcher_total", "Watches that are catching up from history.") {
      Double(counters.slow)
    }
    registry.computedGauge(
      "etcd_debugging_mvcc_pending_events_total", "Applied events not yet sent to watches."
    ) { Double(counters.pending) }
    registry.computedCounter(
      "etcd_debugging_mvcc_events_total", "Events sent to watches, counted once for each watch."
    ) { Double(counters.told) }
  }
}
