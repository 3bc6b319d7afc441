# The rules of Config/alerts.yaml: when each alert fires, and with which words. promtool test rules runs this file.
rule_files: [../../../Config/alerts.yaml]
evaluation_interval: 1m
tests:
  # Two hours in which all is well.
  - interval: 1m
    input_series:
      - {series: 'up{job="cache", instance="a:7379"}', values: '1x130'}
      - {series: 'up{job="node", instance="a:2381"}', values: '1x130'}
      - {series: 'leasehold_cache_hearing{job="cache", instance="a:7379", cache="c", state="hears"}', values: '1x130'}
      - {series: 'leasehold_cache_hearing{job="cache", instance="a:7379", cache="c", state="deaf"}', values: '0x130'}
      - {series: 'leasehold_cache_quiet{job="cache", instance="a:7379", cache="c"}', values: '0x130'}
      - {series: 'leasehold_faults{job="cache", instance="a:7379", kind="shared-name"}', values: '0x130'}
      - {series: 'leasehold_clock_seconds{job="cache", instance="a:7379"}', values: '3+60x130'}
      - {series: 'leasehold_cache_entries{job="cache", instance="a:7379", cache="c", state="evicting"}', values: '3x130'}
      - {series: 'leasehold_cache_subscribers{job="cache", instance="a:7379", cache="c"}', values: '1x130'}
      - {series: 'leasehold_evictions_oldest_seconds{job="cache", instance="a:7379", cache="c"}', values: '20x130'}
      - {series: 'leasehold_subscriber_lag{job="cache", instance="a:7379", subscriber="s"}', values: '3x130'}
      - {series: 'leasehold_subscriber_connected{job="cache", instance="a:7379", subscriber="s"}', values: '1x130'}
      - {series: 'leasehold_subscriber_parked{job="cache", instance="a:7379", subscriber="s"}', values: '0x130'}
      - {series: 'leasehold_janitor_waiting{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '0x130'}
      - {series: 'leasehold_evictor_leader{job="cache", instance="a:7379"}', values: '1x130'}
      - {series: 'leasehold_evictor_leader{job="cache", instance="b:7379"}', values: '0x130'}
      - {series: 'leasehold_cache_size_alarm{job="cache", instance="a:7379", cache="c"}', values: '0x130'}
      - {series: 'leasehold_disk_free_bytes{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '20x130'}
      - {series: 'leasehold_disk_total_bytes{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '100x130'}
      - {series: 'leasehold_disk_free_inodes{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '5x130'}
      - {series: 'leasehold_disk_total_inodes{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '100x130'}
      - {series: 'leasehold_janitor_undeletable{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '0x130'}
      - {series: 'leasehold_hook_lost_total{job="cache", instance="a:7379", hook="syslog"}', values: '7x130'}
      - {series: 'leasehold_eviction_lag_seconds_bucket{job="cache", instance="a:7379", le="0.1"}', values: '0+10x130'}
      - {series: 'leasehold_eviction_lag_seconds_bucket{job="cache", instance="a:7379", le="+Inf"}', values: '0+10x130'}
      - {series: 'leasehold_store_answers{job="cache", instance="a:7379"}', values: '1x130'}
      - {series: 'leasehold_store_answer_seconds{job="cache", instance="a:7379"}', values: '0.002x130'}
      - {series: 'leasehold_journal_head{job="cache", instance="a:7379"}', values: '0+9x130'}
      - {series: 'leasehold_certificate_not_after_seconds{job="node", instance="a:2381", file="node.crt"}', values: '31536000x130'}
      - {series: 'leasehold_certificate_not_before_seconds{job="node", instance="a:2381", file="node.crt"}', values: '0x130'}
      - {series: 'etcd_server_has_leader{job="node", instance="a:2381"}', values: '1x130'}
      - {series: 'etcd_server_leader_changes_seen_total{job="node", instance="a:2381"}', values: '1x60 2x69'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="node", instance="a:2381", le="0.001"}', values: '0+90x130'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="node", instance="a:2381", le="+Inf"}', values: '0+90x130'}
      - {series: 'leasehold_quota_used_bytes{job="node", instance="a:2381"}', values: '50x130'}
      - {series: 'etcd_server_quota_backend_bytes{job="node", instance="a:2381"}', values: '100x130'}
      - {series: 'leasehold_raft_loop_busy_ratio{job="node", instance="a:2381"}', values: '0.2x130'}
      - {series: 'leasehold_memory_lacking_bytes{job="node", instance="a:2381"}', values: '0x130'}
      - {series: 'etcd_server_proposals_failed_total{job="node", instance="a:2381"}', values: '4x130'}
      - {series: 'leasehold_lease_expiry_lag_seconds_bucket{job="node", instance="a:2381", le="0.128"}', values: '0+9x130'}
      - {series: 'leasehold_lease_expiry_lag_seconds_bucket{job="node", instance="a:2381", le="+Inf"}', values: '0+9x130'}
    alert_rule_test:
      - {eval_time: 2h, alertname: LeaseholdCacheDeaf}
      - {eval_time: 2h, alertname: LeaseholdCacheQuiet}
      - {eval_time: 2h, alertname: LeaseholdEvictionsUnattended}
      - {eval_time: 2h, alertname: LeaseholdEvictionsUnacknowledged}
      - {eval_time: 2h, alertname: LeaseholdSubscriberAway}
      - {eval_time: 2h, alertname: LeaseholdSubscriberParked}
      - {eval_time: 2h, alertname: LeaseholdJanitorFindsNothing}
      - {eval_time: 2h, alertname: LeaseholdNobodyEvicts}
      - {eval_time: 2h, alertname: LeaseholdCacheTooLarge}
      - {eval_time: 2h, alertname: LeaseholdDiskFull}
      - {eval_time: 2h, alertname: LeaseholdInodesExhausted}
      - {eval_time: 2h, alertname: LeaseholdCannotDelete}
      - {eval_time: 2h, alertname: LeaseholdReportsLost}
      - {eval_time: 2h, alertname: LeaseholdEvictionsLate}
      - {eval_time: 2h, alertname: LeaseholdStoreSilent}
      - {eval_time: 2h, alertname: LeaseholdStoreSlow}
      - {eval_time: 2h, alertname: LeaseholdDown}
      - {eval_time: 2h, alertname: LeaseholdCallbackFails}
      - {eval_time: 2h, alertname: LeaseholdFault}
      - {eval_time: 2h, alertname: LeaseholdMemoryLimitLow}
      - {eval_time: 2h, alertname: LeaseholdClockWrong}
      - {eval_time: 2h, alertname: LeaseholdCertificateExpires}
      - {eval_time: 2h, alertname: LeaseholdAttachedCertificateExpires}
      - {eval_time: 2h, alertname: LeaseholdRevocationListExpires}
      - {eval_time: 2h, alertname: LeaseholdCertificateUnreadable}
      - {eval_time: 2h, alertname: LeaseholdNoLeader}
      - {eval_time: 2h, alertname: LeaseholdLeaderChanges}
      - {eval_time: 2h, alertname: LeaseholdLogDiskSlow}
      - {eval_time: 2h, alertname: LeaseholdQuotaNearlyUsed}
      - {eval_time: 2h, alertname: LeaseholdMemberBusy}
      - {eval_time: 2h, alertname: LeaseholdWritesFail}
      - {eval_time: 2h, alertname: LeaseholdLeasesLate}

  - interval: 1m
    input_series:
      - {series: 'leasehold_cache_hearing{job="cache", instance="a:7379", cache="c", state="deaf"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 6m
        alertname: LeaseholdCacheDeaf
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c}
            exp_annotations:
              summary: >-
                The sidecar does not learn which entries of the cache c are used, so none of them expires and its disk may fill
                up. Run leasehold doctor, which names the cause and the remedy.

  - interval: 1m
    input_series:
      - {series: 'leasehold_cache_quiet{job="cache", instance="a:7379", cache="c"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdCacheQuiet
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c}
            exp_annotations:
              summary: >-
                No use of the cache c has been reported for at least half of its TTL. If builds use it, run leasehold doctor and
                repair the reporting. Its entries expire if it has a TTL of less than a day, or silence=off.

  - interval: 1m
    input_series:
      - {series: 'leasehold_cache_entries{job="cache", instance="a:7379", cache="c", state="evicting"}', values: '3x20'}
      - {series: 'leasehold_cache_subscribers{job="cache", instance="a:7379", cache="c"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdEvictionsUnattended
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c}
            exp_annotations:
              summary: >-
                3 evicted entries of the cache c are still on its disk, because nobody has subscribed to its evictions. Start
                leasehold janitor for this cache.

  - interval: 1m
    input_series:
      - {series: 'leasehold_evictions_oldest_seconds{job="cache", instance="a:7379", cache="c"}', values: '0+60x75'}
      - {series: 'leasehold_cache_subscribers{job="cache", instance="a:7379", cache="c"}', values: '1x75'}
    alert_rule_test:
      - eval_time: 70m
        alertname: LeaseholdEvictionsUnacknowledged
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c}
            exp_annotations:
              summary: >-
                An eviction of the cache c has waited 1h 10m 0s for a subscriber. Run leasehold ls --subscribers to see which
                one, and restart it. If it is gone for good, remove it with leasehold forget NAME.

  - interval: 1m
    input_series:
      - {series: 'leasehold_subscriber_lag{job="cache", instance="a:7379", subscriber="s"}', values: '5x20'}
      - {series: 'leasehold_subscriber_connected{job="cache", instance="a:7379", subscriber="s"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdSubscriberAway
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, subscriber: s}
            exp_annotations:
              summary: >-
                The subscriber s is not connected, and 5 events wait for it. Start it again. If it is gone for good, remove it
                with leasehold forget s.

  - interval: 1m
    input_series:
      - {series: 'leasehold_subscriber_parked{job="cache", instance="a:7379", subscriber="s"}', values: '2x20'}
    alert_rule_test:
      - eval_time: 6m
        alertname: LeaseholdSubscriberParked
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, subscriber: s}
            exp_annotations:
              summary: >-
                The subscriber s has failed to handle 2 events. Its log says why. Then run leasehold doctor, which prints the
                command that delivers them again.

  - interval: 1m
    input_series:
      - {series: 'leasehold_memory_lacking_bytes{job="node", instance="a:2381"}', values: '2097152x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdMemoryLimitLow
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                The memory limit of a:2381 is 2MiB too low for its entries. Raise it, or the kernel may kill the node when many
                entries expire at once.

  - interval: 1m
    input_series:
      - {series: 'leasehold_janitor_waiting{job="cache", instance="a:7379", cache="c", subscriber="janitor-c"}', values: '7x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdJanitorFindsNothing
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c, subscriber: janitor-c}
            exp_annotations:
              summary: >-
                The janitor janitor-c finds no file of the cache c and holds 7 evictions back. Check its --root and --layout,
                and whether the disk is mounted.

  - interval: 1m
    input_series:
      - {series: 'leasehold_janitor_undeletable{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '32x20'}
      - {series: 'leasehold_disk_free_inodes{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '1x20'}
      - {series: 'leasehold_disk_total_inodes{job="cache", instance="a:7379", cache="c", subscriber="s"}', values: '100x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdCannotDelete
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c, subscriber: s}
            exp_annotations:
              summary: >-
                The janitor s cannot delete or read 32 files or folders of the cache c, so they stay. Run leasehold doctor, which
                names them and the remedy.
      - eval_time: 11m
        alertname: LeaseholdInodesExhausted
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, cache: c}
            exp_annotations:
              summary: >-
                Only 1% of the inodes of the disk with the cache c are free, and uploads fail without one. Let its policy keep
                some free with size=free-inodes=5%.

  - interval: 1m
    input_series:
      - {series: 'leasehold_evictor_leader{job="cache", instance="a:7379"}', values: '0x20'}
      - {series: 'leasehold_evictor_leader{job="cache", instance="b:7379"}', values: '1x5 0x15'}
    alert_rule_test:
      - eval_time: 9m
        alertname: LeaseholdNobodyEvicts
        exp_alerts:
          - exp_labels: {severity: critical, job: cache}
            exp_annotations:
              summary: >-
                None of the sidecars of cache evicts, so the caches grow. The sidecars' logs say why; most often their store
                does not answer.

  - interval: 1m
    input_series:
      - {series: 'leasehold_cache_size_alarm{job="cache", instance="a:7379", cache="c"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 6m
        alertname: LeaseholdCacheTooLarge
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, cache: c}
            exp_annotations:
              summary: >-
                The cache c is larger than its policy permits, although entries are evicted. See whether its subscribers keep up,
                and whether pins or the server keep too much, or raise the limit.

  - interval: 1m
    input_series:
      - {series: 'leasehold_disk_free_bytes{job="cache", instance="a:7379", cache="c", subscriber="janitor-c"}', values: '4x20'}
      - {series: 'leasehold_disk_total_bytes{job="cache", instance="a:7379", cache="c", subscriber="janitor-c"}', values: '100x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, cache: c}
            exp_annotations:
              summary: >-
                Only 4% of the disk with the cache c is free. Make room, or let its policy keep some free with size=free=15%.

  - interval: 1m
    input_series:
      - {series: 'leasehold_hook_lost_total{job="cache", instance="a:7379", hook="syslog"}', values: '0+1x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdReportsLost
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, instance: 'a:7379', hook: syslog}
            exp_annotations:
              summary: >-
                The source syslog of a:7379 has lost reports of use, so entries in use may expire. Let the sidecar follow a log
                file (--sidecar-tail) instead of a socket.

  - interval: 1m
    input_series:
      - {series: 'leasehold_eviction_lag_seconds_bucket{job="cache", instance="a:7379", le="60"}', values: '0x40'}
      - {series: 'leasehold_eviction_lag_seconds_bucket{job="cache", instance="a:7379", le="600"}', values: '0+10x40'}
      - {series: 'leasehold_eviction_lag_seconds_bucket{job="cache", instance="a:7379", le="+Inf"}', values: '0+10x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: LeaseholdEvictionsLate
        exp_alerts:
          - exp_labels: {severity: warning, job: cache}
            exp_annotations:
              summary: >-
                Subscribers of cache are told of evictions 9m 6s after their time. Look at the load of the sidecars and at how
                fast their store answers.

  - interval: 1m
    input_series:
      - {series: 'leasehold_store_answers{job="cache", instance="a:7379"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: LeaseholdStoreSilent
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, instance: 'a:7379'}
            exp_annotations:
              summary: >-
                The store does not answer the sidecar a:7379, so it neither renews nor evicts. See whether the cluster has a
                leader and whether the sidecar reaches it.

  - interval: 1m
    input_series:
      - {series: 'leasehold_store_answer_seconds{job="cache", instance="a:7379"}', values: '0.75x40'}
    alert_rule_test:
      - eval_time: 25m
        alertname: LeaseholdStoreSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, instance: 'a:7379'}
            exp_annotations:
              summary: >-
                The store takes 750ms to answer the sidecar a:7379. Look at the disks and the load of the cluster's members.

  - interval: 1m
    input_series:
      - {series: 'up{job="cache", instance="a:7379"}', values: '1x20 0x20'}
      - {series: 'leasehold_journal_head{job="cache", instance="a:7379"}', values: '9x20 _x20'}
      - {series: 'up{job="other", instance="b:1"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: LeaseholdDown
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, instance: 'a:7379'}
            exp_annotations:
              summary: >-
                Prometheus gets no metrics from a:7379 (cache). See whether the process runs and whether its port can be
                reached.

  - interval: 1m
    input_series:
      - {series: 'leasehold_certificate_not_after_seconds{job="node", instance="a:2381", file="node.crt"}', values: '172800x20'}
      - {series: 'leasehold_certificate_not_before_seconds{job="node", instance="a:2381", file="node.crt"}', values: '-7603200x20'}
      - {series: 'leasehold_certificate_not_after_seconds{job="node", instance="a:2381", file="young.crt"}', values: '172800x20'}
      - {series: 'leasehold_certificate_not_before_seconds{job="node", instance="a:2381", file="young.crt"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdCertificateExpires
        exp_alerts:
          - exp_labels: {severity: critical, job: node, instance: 'a:2381', file: node.crt}
            exp_annotations:
              summary: >-
                The certificate node.crt of a:2381 expires in 1d 23h 49m 0s. Run leasehold cluster renew and the commands
                that it prints, or renew it at your own authority; it is used without a restart.

  - interval: 1m
    input_series:
      - {series: 'leasehold_certificate_not_after_seconds{job="node", instance="a:2381", file="node.crt"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdCertificateUnreadable
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381', file: node.crt}
            exp_annotations:
              summary: >-
                a:2381 cannot read the certificate node.crt and will not start again without it. Put the file back, and see that
                the service's user may read it.

  - interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{job="node", instance="a:2381"}', values: '0x20'}
      - {series: 'leasehold_raft_loop_busy_ratio{job="node", instance="a:2381"}', values: '0x70'}
      - {series: 'etcd_server_has_leader{job="etcd", instance="e:2379"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: LeaseholdNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                The member a:2381 has no leader, so writes fail. See whether most members run and reach each other.

  - interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="node", instance="a:2381"}', values: '0+1x70'}
      - {series: 'leasehold_raft_loop_busy_ratio{job="node", instance="a:2381"}', values: '0x70'}
    alert_rule_test:
      - eval_time: 60m
        alertname: LeaseholdLeaderChanges
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                The member a:2381 has seen 60 changes of the leader within an hour. Look for a slow disk, an overloaded machine
                or a bad network.

  - interval: 1m
    input_series:
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="node", instance="a:2381", le="0.128"}', values: '0x30'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="node", instance="a:2381", le="0.256"}', values: '0+9x30'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="node", instance="a:2381", le="+Inf"}', values: '0+9x30'}
      - {series: 'leasehold_raft_loop_busy_ratio{job="node", instance="a:2381"}', values: '0x70'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LeaseholdLogDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                The disk with the log of a:2381 needs 254.7ms for a sync, and every write waits for it. Give the log a faster
                disk or one of its own (--wal-dir).

  - interval: 1m
    input_series:
      - {series: 'leasehold_quota_used_bytes{job="node", instance="a:2381"}', values: '90x20'}
      - {series: 'etcd_server_quota_backend_bytes{job="node", instance="a:2381"}', values: '100x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdQuotaNearlyUsed
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                The member a:2381 uses 90% of its quota; at 100% writes fail. Compact the history, delete keys, or raise
                --quota-backend-bytes.

  - interval: 1m
    input_series:
      - {series: 'leasehold_raft_loop_busy_ratio{job="node", instance="a:2381"}', values: '0.95x20'}
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdMemberBusy
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                The member a:2381 is at the limit of what it can do: its raft thread is busy for 95% of the time. Reduce the
                load, or give it a faster processor.

  - interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_failed_total{job="node", instance="a:2381"}', values: '0+1x20'}
      - {series: 'leasehold_raft_loop_busy_ratio{job="node", instance="a:2381"}', values: '0x70'}
    alert_rule_test:
      - eval_time: 12m
        alertname: LeaseholdWritesFail
        exp_alerts:
          - exp_labels: {severity: critical, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                Writes to the member a:2381 fail. Its log says why; see whether the cluster has a leader and whether the quota
                is used up.

  - interval: 1m
    input_series:
      - {series: 'leasehold_lease_expiry_lag_seconds_bucket{job="node", instance="a:2381", le="8"}', values: '0x30'}
      - {series: 'leasehold_lease_expiry_lag_seconds_bucket{job="node", instance="a:2381", le="16"}', values: '0+9x30'}
      - {series: 'leasehold_lease_expiry_lag_seconds_bucket{job="node", instance="a:2381", le="+Inf"}', values: '0+9x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: LeaseholdLeasesLate
        exp_alerts:
          - exp_labels: {severity: warning, job: node, instance: 'a:2381'}
            exp_annotations:
              summary: >-
                Leases of the member a:2381 end 15.92s after their time. Look at its load and at its disk.

  # A runner that has left is forgotten by itself.
  - interval: 1m
    input_series:
      - series: 'leasehold_subscriber_lag{job="cache", instance="a:7379", subscriber="r"}'
        values: '1x20'
      - series: 'leasehold_subscriber_connected{job="cache", instance="a:7379", subscriber="r"}'
        values: '0x20'
      - series: 'leasehold_subscriber_expires{job="cache", instance="a:7379", subscriber="r"}'
        values: '1x20'
    alert_rule_test:
      - {eval_time: 15m, alertname: LeaseholdSubscriberAway}

  - interval: 1m
    input_series:
      - series: 'leasehold_attached_certificate_not_after_seconds{job="cache", instance="a:7379", machine="server"}'
        values: '172800x20'
      - series: 'leasehold_attached_certificate_not_before_seconds{job="cache", instance="a:7379", machine="server"}'
        values: '-7603200x20'
      - series: 'leasehold_attached_certificate_not_after_seconds{job="cache", instance="a:7379", machine="young"}'
        values: '172800x20'
      - series: 'leasehold_attached_certificate_not_before_seconds{job="cache", instance="a:7379", machine="young"}'
        values: '0x20'
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdAttachedCertificateExpires
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, machine: server}
            exp_annotations:
              summary: >-
                A certificate of the attached machine server expires in 1d 23h 49m 0s. Run leasehold cluster renew, and copy the
                new files to that machine; they are used without a restart.

  - interval: 1m
    input_series:
      - series: 'leasehold_revocation_list_next_update_seconds{job="cache", instance="a:7379", file="a.crl", check="strict"}'
        values: '172800x20'
      - series: 'leasehold_revocation_list_last_update_seconds{job="cache", instance="a:7379", file="a.crl", check="strict"}'
        values: '-7603200x20'
      - series: 'leasehold_revocation_list_next_update_seconds{job="cache", instance="a:7379", file="b.crl", check="listed"}'
        values: '172800x20'
      - series: 'leasehold_revocation_list_last_update_seconds{job="cache", instance="a:7379", file="b.crl", check="listed"}'
        values: '-7603200x20'
    alert_rule_test:
      - eval_time: 11m
        alertname: LeaseholdRevocationListExpires
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, instance: 'a:7379', file: a.crl, check: strict}
            exp_annotations:
              summary: >-
                The revocation list a.crl of a:7379 expires in 1d 23h 49m 0s. With an expired list, all certificates are refused.
                Sign it again (leasehold pki revoke --dir FOLDER), and put it in its place.

  # A certificate of a day that is renewed with a tenth of its time left, and a cache that only temporary machines clean.
  - interval: 1m
    input_series:
      - {series: 'leasehold_certificate_not_after_seconds{job="node", instance="a:2381", file="day.crt"}', values: '9900x20'}
      - {series: 'leasehold_certificate_not_before_seconds{job="node", instance="a:2381", file="day.crt"}', values: '-76500x20'}
      - {series: 'leasehold_cache_entries{job="cache", instance="a:7379", cache="c", state="evicting"}', values: '3x20'}
      - {series: 'leasehold_cache_subscribers{job="cache", instance="a:7379", cache="c"}', values: '0x20'}
      - {series: 'leasehold_cache_temporary_roots{job="cache", instance="a:7379", cache="c"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 20m, alertname: LeaseholdCertificateExpires}
      - {eval_time: 20m, alertname: LeaseholdEvictionsUnattended}

  - interval: 1m
    input_series:
      - {series: 'leasehold_faults{job="cache", instance="a:7379", kind="shared-name"}', values: '1x20'}
      - {series: 'leasehold_clock_seconds{job="cache", instance="a:7379"}', values: '10800+60x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: LeaseholdFault
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, instance: 'a:7379', kind: shared-name}
            exp_annotations:
              summary: a:7379 has a fault of the kind shared-name. Run leasehold doctor, which names the cause and the remedy.
      - eval_time: 10m
        alertname: LeaseholdClockWrong
        exp_alerts:
          - exp_labels: {severity: warning, job: cache, instance: 'a:7379'}
            exp_annotations:
              summary: >-
                The clocks of a:7379 and Prometheus differ by 3h 0m 0s, so approvals and certificates may be refused.
                Synchronise both with NTP.

  - interval: 1m
    input_series:
      - {series: 'leasehold_faults{job="cache", instance="a:7379", kind="failing-callback"}', values: '2x20'}
      - {series: 'leasehold_callback_failing{job="cache", instance="a:7379", cache="c", machine="east"}', values: '1x20'}
      - {series: 'leasehold_callback_failing{job="cache", instance="a:7379", cache="d", machine="east"}', values: '0x20'}
      - {series: 'leasehold_callback_failing{job="cache", instance="a:7379", machine="ci"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: LeaseholdFault}
      - eval_time: 10m
        alertname: LeaseholdCallbackFails
        exp_alerts:
          - exp_labels: {severity: critical, job: cache, cache: c, machine: east}
            exp_annotations:
              summary: >-
                The calls to the server of the cache c on east fail. Run leasehold doctor, which names the cause and the remedy.
          - exp_labels: {severity: critical, job: cache, machine: ci}
            exp_annotations:
              summary: The calls to the CI engine on ci fail. Run leasehold doctor, which names the cause and the remedy.
