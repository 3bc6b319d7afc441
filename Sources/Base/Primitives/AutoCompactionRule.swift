/// The history that a leader compacts automatically: `--auto-compaction-mode` and `--auto-compaction-retention`.
package enum AutoCompactionRule: Hashable, Sendable {
  case off
  /// Revisions older than this.
  case periodic(retentionMilliseconds: Int64)
  /// Everything except the last `kept` revisions.
  case revision(kept: Int64)
}
