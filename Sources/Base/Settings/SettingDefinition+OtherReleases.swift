extension SettingDefinition {
  /// Settings that exist in etcd 3.4, 3.6 or 3.7 but not in 3.5, and have no effect here. Nearly all of those from 3.6
  /// are settings of 3.5 without `experimental-`.
  static let otherReleases: [SettingDefinition] =
    [
      ("log-package-levels", SettingDefinition.Kind.text, "--log-level sets one level for the whole program"),
      ("next-cluster-version-compatible", .flag, "all members report the same etcd version"),
      ("log-rotation-config-json", .text, "log files are appended to: logrotate's copytruncate rotates them"),
      (
        "feature-gates", .list,
        "all supported features are enabled, and a feature that can be disabled has its own setting"
      ),
      ("corrupt-check-time", .duration, "members compare their data continuously"),
      ("compact-hash-check-time", .duration, "members compare their data continuously"),
      ("compaction-batch-limit", .integer, "compaction does not delay writes"),
      ("compaction-sleep-interval", .duration, "compaction does not delay writes"),
      ("warning-apply-duration", .duration, "slow applies are counted in the metrics"),
      ("warning-unary-request-duration", .duration, "request durations are reported in the metrics"),
      ("max-learners", .integer, "a cluster can have only one learner at a time"),
      ("snapshot-catchup-entries", .integer, "--snapshot-count says how many entries are kept"),
      ("memory-mlock", .flag, "the state file is memory-mapped and read as needed"),
      ("bootstrap-defrag-threshold-megabytes", .integer, "space is reused without a defragmentation"),
      ("downgrade-check-time", .duration, "all members report the same etcd version"),
      ("listen-curve-preferences", .list, "the TLS library chooses the curves"),
      ("enable-distributed-tracing", .flag, "there is no tracing"),
      ("distributed-tracing-address", .text, "there is no tracing"),
      ("distributed-tracing-service-name", .text, "there is no tracing"),
      ("distributed-tracing-instance-id", .text, "there is no tracing"),
      ("distributed-tracing-sampling-rate", .integer, "there is no tracing"),
    ].map { SettingDefinition($0.0, $0.1, "", standing: .ignored(why: $0.2)) } + discovery

  /// Settings of etcd since 3.6. Like `discovery`, `discovery-endpoints` without `initial-cluster` prevents a first
  /// start.
  private static let discovery: [SettingDefinition] =
    [
      ("endpoints", SettingDefinition.Kind.list), ("token", .text), ("dial-timeout", .duration),
      ("request-timeout", .duration), ("keepalive-time", .duration), ("keepalive-timeout", .duration),
      ("insecure-transport", .flag), ("insecure-skip-tls-verify", .flag), ("cert", .text), ("key", .text),
      ("cacert", .text), ("user", .text), ("password", .text),
    ].map {
      SettingDefinition(
        "discovery-\($0.0)", $0.1, "", standing: .ignored(why: "the first members are named by --initial-cluster"))
    }
}
