# Alert rules for Prometheus: name this file in `rule_files`. docs/operation.md has the steps.
#
# critical: builds fail, or evictions have stopped. warning: look at it today.
groups:
  - name: leasehold-cache
    rules:
      # A job that scrapes /metrics of nodes whose /sidecar/metrics another job scrapes. Its alerts would repeat those of that job.
      - record: leasehold:repeated_job
        expr: >-
          count by (job) (leasehold_store_answers) == count by (job) (
          leasehold_store_answers and on (job, instance) leasehold_raft_loop_busy_ratio
          and on (instance) (leasehold_store_answers unless on (job, instance) leasehold_raft_loop_busy_ratio))

      - alert: LeaseholdCacheDeaf
        expr: >-
          max by (job, cache) (leasehold_cache_hearing{state="deaf"}) == 1
          unless on (job) leasehold:repeated_job
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The sidecar does not learn which entries of the cache {{ $labels.cache }} are used, so none of them expires and
            its disk may fill up. Run leasehold doctor, which names the cause and the remedy.

      - alert: LeaseholdCacheQuiet
        expr: >-
          max by (job, cache) (leasehold_cache_quiet) == 1
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            No use of the cache {{ $labels.cache }} has been reported for at least half of its TTL. If builds use it, run
            leasehold doctor and repair the reporting. Its entries expire if it has a TTL of less than a day, or silence=off.

      - alert: LeaseholdEvictionsUnattended
        expr: >-
          max by (job, cache) (leasehold_cache_entries{state="evicting"}) > 0
          and max by (job, cache) (leasehold_cache_subscribers) == 0
          unless max by (job, cache) (leasehold_cache_temporary_roots) == 1
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ printf "%.0f" $value }} evicted entries of the cache {{ $labels.cache }} are still on its disk, because nobody has
            subscribed to its evictions. Start leasehold janitor for this cache.

      - alert: LeaseholdEvictionsUnacknowledged
        expr: >-
          max by (job, cache) (leasehold_evictions_oldest_seconds) > 3600
          and max by (job, cache) (leasehold_cache_subscribers) > 0
          unless on (job) leasehold:repeated_job
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            An eviction of the cache {{ $labels.cache }} has waited {{ $value | humanizeDuration }} for a subscriber. Run
            leasehold ls --subscribers to see which one, and restart it. If it is gone for good, remove it with
            leasehold forget NAME.

      - alert: LeaseholdSubscriberAway
        expr: >-
          max by (job, subscriber) (leasehold_subscriber_lag) > 0
          and max by (job, subscriber) (leasehold_subscriber_connected) == 0
          unless on (job, subscriber) leasehold_subscriber_expires
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The subscriber {{ $labels.subscriber }} is not connected, and {{ printf "%.0f" $value }} events wait for it. Start it again. If
            it is gone for good, remove it with leasehold forget {{ $labels.subscriber }}.

      - alert: LeaseholdSubscriberParked
        expr: >-
          max by (job, subscriber) (leasehold_subscriber_parked) > 0
          unless on (job) leasehold:repeated_job
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The subscriber {{ $labels.subscriber }} has failed to handle {{ printf "%.0f" $value }} events. Its log says why. Then run
            leasehold doctor, which prints the command that delivers them again.

      - alert: LeaseholdJanitorFindsNothing
        expr: >-
          max by (job, cache, subscriber) (leasehold_janitor_waiting) > 0
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The janitor {{ $labels.subscriber }} finds no file of the cache {{ $labels.cache }} and holds {{ printf "%.0f" $value }}
            evictions back. Check its --root and --layout, and whether the disk is mounted.

      - alert: LeaseholdCannotDelete
        expr: >-
          max by (job, cache, subscriber) (leasehold_janitor_undeletable) > 0
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The janitor {{ $labels.subscriber }} cannot delete or read {{ printf "%.0f" $value }} files or folders of the cache
            {{ $labels.cache }}, so they stay. Run leasehold doctor, which names them and the remedy.

      - alert: LeaseholdNobodyEvicts
        expr: >-
          sum by (job) (leasehold_evictor_leader) == 0
          unless on (job) leasehold:repeated_job
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            None of the sidecars of {{ $labels.job }} evicts, so the caches grow. The sidecars' logs say why; most often
            their store does not answer.

      - alert: LeaseholdCacheTooLarge
        expr: >-
          max by (job, cache) (leasehold_cache_size_alarm) == 1
          unless on (job) leasehold:repeated_job
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The cache {{ $labels.cache }} is larger than its policy permits, although entries are evicted. See whether its
            subscribers keep up, and whether pins or the server keep too much, or raise the limit.

      - alert: LeaseholdDiskFull
        expr: >-
          min by (job, cache) (leasehold_disk_free_bytes / leasehold_disk_total_bytes) < 0.05
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            Only {{ $value | humanizePercentage }} of the disk with the cache {{ $labels.cache }} is free. Make room, or let
            its policy keep some free with size=free=15%.

      - alert: LeaseholdInodesExhausted
        expr: >-
          min by (job, cache) (leasehold_disk_free_inodes / leasehold_disk_total_inodes) < 0.02
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            Only {{ $value | humanizePercentage }} of the inodes of the disk with the cache {{ $labels.cache }} are free, and
            uploads fail without one. Let its policy keep some free with size=free-inodes=5%.

      - alert: LeaseholdReportsLost
        expr: >-
          sum by (job, instance, hook) (increase(leasehold_hook_lost_total[10m])) > 0
          unless on (job) leasehold:repeated_job
        labels: {severity: warning}
        annotations:
          summary: >-
            The source {{ $labels.hook }} of {{ $labels.instance }} has lost reports of use, so entries in use may expire. Let
            the sidecar follow a log file (--sidecar-tail) instead of a socket.

      - alert: LeaseholdEvictionsLate
        expr: >-
          histogram_quantile(0.9, sum by (job, le) (rate(leasehold_eviction_lag_seconds_bucket[10m]))) > 60
          unless on (job) leasehold:repeated_job
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Subscribers of {{ $labels.job }} are told of evictions {{ $value | humanizeDuration }} after their time. Look at
            the load of the sidecars and at how fast their store answers.

      - alert: LeaseholdStoreSilent
        expr: >-
          leasehold_store_answers == 0
          unless on (job) leasehold:repeated_job
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            The store does not answer the sidecar {{ $labels.instance }}, so it neither renews nor evicts. See whether the
            cluster has a leader and whether the sidecar reaches it.

      - alert: LeaseholdStoreSlow
        expr: >-
          avg_over_time(leasehold_store_answer_seconds[10m]) > 0.5
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The store takes {{ $value | humanizeDuration }} to answer the sidecar {{ $labels.instance }}. Look at the disks
            and the load of the cluster's members.

  - name: leasehold-process
    rules:
      - alert: LeaseholdDown
        # Every target that has shown one of Leasehold's metrics within a day.
        expr: >-
          up == 0 and on (job, instance)
          (last_over_time(leasehold_journal_head[1d]) or last_over_time(leasehold_raft_loop_busy_ratio[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Prometheus gets no metrics from {{ $labels.instance }} ({{ $labels.job }}). See whether the process runs and
            whether its port can be reached.

      - alert: LeaseholdCallbackFails
        expr: >-
          max by (job, cache, machine) (leasehold_callback_failing) == 1
          unless on (job) leasehold:repeated_job
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            The calls to {{ if $labels.cache }}the server of the cache {{ $labels.cache }}{{ else }}the CI engine{{ end }} on
            {{ $labels.machine }} fail. Run leasehold doctor, which names the cause and the remedy.

      - alert: LeaseholdFault
        # A refused certificate, setting or write, a member's filling disk, a name that two machines share, or a limit that cannot work.
        expr: >-
          leasehold_faults{kind!="failing-callback"} > 0
          unless on (job) leasehold:repeated_job
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} has a fault of the kind {{ $labels.kind }}. Run leasehold doctor, which names the cause and
            the remedy.

      - alert: LeaseholdMemoryLimitLow
        expr: >-
          leasehold_memory_lacking_bytes > 0
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The memory limit of {{ $labels.instance }} is {{ $value | humanize1024 }}B too low for its entries. Raise it, or the
            kernel may kill the node when many entries expire at once.

      - alert: LeaseholdClockWrong
        expr: >-
          abs(leasehold_clock_seconds - timestamp(leasehold_clock_seconds)) > 60
          unless on (job) leasehold:repeated_job
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The clocks of {{ $labels.instance }} and Prometheus differ by {{ $value | humanizeDuration }}, so approvals and
            certificates may be refused. Synchronise both with NTP.

      - alert: LeaseholdCertificateExpires
        # Short-lived certificates are renewed later: the last quarter of their time counts, and up to a month the last twentieth.
        expr: >-
          leasehold_certificate_not_after_seconds - time() < 14 * 86400
          and 4 * (leasehold_certificate_not_after_seconds - time())
          < leasehold_certificate_not_after_seconds - leasehold_certificate_not_before_seconds
          and (leasehold_certificate_not_after_seconds - leasehold_certificate_not_before_seconds > 31 * 86400
          or 20 * (leasehold_certificate_not_after_seconds - time())
          < leasehold_certificate_not_after_seconds - leasehold_certificate_not_before_seconds)
          and leasehold_certificate_not_after_seconds > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            The certificate {{ $labels.file }} of {{ $labels.instance }}
            {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}. Run leasehold
            cluster renew and the commands that it prints, or renew it at your own authority; it is used without a restart.

      - alert: LeaseholdAttachedCertificateExpires
        # A machine moves from member to member, so the member is left out of the labels.
        expr: >-
          min by (job, machine) (
          leasehold_attached_certificate_not_after_seconds - time() < 14 * 86400
          and 4 * (leasehold_attached_certificate_not_after_seconds - time())
          < leasehold_attached_certificate_not_after_seconds - leasehold_attached_certificate_not_before_seconds
          and (leasehold_attached_certificate_not_after_seconds - leasehold_attached_certificate_not_before_seconds > 31 * 86400
          or 20 * (leasehold_attached_certificate_not_after_seconds - time())
          < leasehold_attached_certificate_not_after_seconds - leasehold_attached_certificate_not_before_seconds)
          and leasehold_attached_certificate_not_after_seconds > 0)
          unless on (job) leasehold:repeated_job
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            A certificate of the attached machine {{ $labels.machine }}
            {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}. Run leasehold
            cluster renew, and copy the new files to that machine; they are used without a restart.

      - alert: LeaseholdRevocationListExpires
        expr: >-
          leasehold_revocation_list_next_update_seconds{check="strict"} - time() < 14 * 86400
          and 4 * (leasehold_revocation_list_next_update_seconds - time())
          < leasehold_revocation_list_next_update_seconds - leasehold_revocation_list_last_update_seconds
          and (leasehold_revocation_list_next_update_seconds - leasehold_revocation_list_last_update_seconds > 31 * 86400
          or 20 * (leasehold_revocation_list_next_update_seconds - time())
          < leasehold_revocation_list_next_update_seconds - leasehold_revocation_list_last_update_seconds)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            The revocation list {{ $labels.file }} of {{ $labels.instance }}
            {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}. With an expired
            list, all certificates are refused. Sign it again (leasehold pki revoke --dir FOLDER), and put it in its place.

      - alert: LeaseholdCertificateUnreadable
        expr: leasehold_certificate_not_after_seconds == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} cannot read the certificate {{ $labels.file }} and will not start again without it. Put
            the file back, and see that the service's user may read it.

  - name: leasehold-node
    rules:
      # etcd has the same metrics, so `and on (job, instance)` restricts the rules to Leasehold's members.
      - alert: LeaseholdNoLeader
        expr: etcd_server_has_leader == 0 and on (job, instance) leasehold_raft_loop_busy_ratio
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The member {{ $labels.instance }} has no leader, so writes fail. See whether most members run and reach each
            other.

      - alert: LeaseholdLeaderChanges
        expr: >-
          increase(etcd_server_leader_changes_seen_total[1h]) > 3
          and on (job, instance) leasehold_raft_loop_busy_ratio
        labels: {severity: warning}
        annotations:
          summary: >-
            The member {{ $labels.instance }} has seen {{ $value | humanize }} changes of the leader within an hour. Look for
            a slow disk, an overloaded machine or a bad network.

      - alert: LeaseholdLogDiskSlow
        expr: >-
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
          and on (job, instance) leasehold_raft_loop_busy_ratio
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk with the log of {{ $labels.instance }} needs {{ $value | humanizeDuration }} for a sync, and every write
            waits for it. Give the log a faster disk or one of its own (--wal-dir).

      - alert: LeaseholdQuotaNearlyUsed
        expr: leasehold_quota_used_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The member {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota; at 100% writes fail.
            Compact the history, delete keys, or raise --quota-backend-bytes.

      - alert: LeaseholdMemberBusy
        expr: leasehold_raft_loop_busy_ratio > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The member {{ $labels.instance }} is at the limit of what it can do: its raft thread is busy for
            {{ $value | humanizePercentage }} of the time. Reduce the load, or give it a faster processor.

      - alert: LeaseholdWritesFail
        expr: >-
          rate(etcd_server_proposals_failed_total[5m]) > 0
          and on (job, instance) leasehold_raft_loop_busy_ratio
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Writes to the member {{ $labels.instance }} fail. Its log says why; see whether the cluster has a leader and
            whether the quota is used up.

      - alert: LeaseholdLeasesLate
        expr: histogram_quantile(0.99, rate(leasehold_lease_expiry_lag_seconds_bucket[5m])) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Leases of the member {{ $labels.instance }} end {{ $value | humanizeDuration }} after their time. Look at its
            load and at its disk.
