import LogFormat

/// The content of a log that no process is writing. Reads it without changing anything.
package struct LogInspection: Sendable {
  package var segmentCount: Int
  /// The entries after the base; nil when there are none.
  package var entries: ClosedRange<UInt64>?
  package var vote: PersistentVote
  /// Problems that the next start will repair automatically.
  package var warnings: [String]

  /// - Parameters:
  ///   - directory: the member's directory, which holds `wal`.
  ///   - base: the last entry of the stored state.
  /// - Throws: the first damage, as the next start would.
  package static func run(
    directory: String, base: LogBase, disk: any Disk = POSIXDisk()
  ) throws(StorageError) -> LogInspection {
    var recovery = LogRecovery(disk: disk, directory: directory, base: base, repairs: false)
    let result = try recovery.run()
    result.position.current?.file.close()
    var warnings = result.recovered.warnings
    if result.mustNoteRestart, result.position.segments.count > 0 {
      warnings.append(
        """
        the log does not reach entry \(base.index), the last one in the state file: at the next start, the log \
        continues from that entry
        """
      )
    }
    let records = result.recovered.records
    return LogInspection(
      segmentCount: result.position.segments.count,
      entries: records.first.map { $0.index...(records[records.count - 1].index) }, vote: result.recovered.vote,
      warnings: warnings)
  }
}
