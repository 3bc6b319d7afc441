import LogFormat

/// The whole log on the caller's thread: recovery, batches, removal. `WriteAheadLog` runs its parts on threads; the
/// offline tools and the crash simulation use it directly. Not safe for concurrent use. After a method throws, the log
/// is unusable.
package final class SynchronousLog {
  let writer: LogWriter
  let supply: SegmentSupply
  let gauges: LogGauges
  private let disk: any Disk
  private let walDirectory: String
  private let options: LogOptions

  /// - Parameters:
  ///   - directory: the member's directory; `wal` is created in it if it is missing.
  ///   - base: the entry up to which the state is durable elsewhere.
  package static func open(
    directory: String, base: LogBase, options: LogOptions = LogOptions(), disk: any Disk = POSIXDisk()
  ) throws(StorageError) -> (SynchronousLog, RecoveredLog) {
    try open(directory: directory, base: base, options: options, disk: disk, worker: nil) { _ throws(StorageError) in }
  }

  /// - Parameter worker: prepares segments; nil: the caller's thread prepares them.
  static func open(
    directory: String, base: LogBase, options: LogOptions, disk: any Disk, worker: SerialWorker?,
    read: (RecoveredLog) throws(StorageError) -> Void
  ) throws(StorageError) -> (SynchronousLog, RecoveredLog) {
    precondition(options.segmentBytes >= LogLayout.segmentHeadBytes + LogLayout.batchMarkBytes)
    try LogRecovery.prepare(directory, disk: disk)
    var recovery = LogRecovery(disk: disk, directory: directory, base: base, progress: options.progress)
    let result = try recovery.run()
    try read(result.recovered)
    options.progress?.begin(.preparingLog)
    try LogRecovery.removeUnfinished(directory, disk: disk)
    do throws(DiskFailure) {
      let log = try SynchronousLog(
        directory: directory, options: options, disk: disk, worker: worker, position: result.position)
      if result.mustNoteRestart { try log.clearAway(log.writer.noteRestart(behind: base)) }
      log.gauges.noteRecovered(bytes: result.recovered.records.reduce(0) { $0 + Int64($1.encodedBytes) })
      return (log, result.recovered)
    } catch {
      throw .io(error)
    }
  }

  private init(
    directory: String, options: LogOptions, disk: any Disk, worker: SerialWorker?, position: LogWriter.Position
  ) throws(DiskFailure) {
    self.disk = disk
    self.options = options
    walDirectory = "\(directory)/wal"
    gauges = LogGauges()
    supply = SegmentSupply(disk: disk, directory: walDirectory, options: options, worker: worker)
    writer = try LogWriter(
      disk: disk, directory: walDirectory, options: options, supply: supply, gauges: gauges, position: position)
  }

  package var metrics: LogMetrics { gauges.metrics }

  /// Writes the requests, in order, and calls each completion when its request is durable.
  package func append(_ requests: [LogAppend]) throws(DiskFailure) { try writer.commit(requests) }

  /// Records that the state up to this entry is durable elsewhere. Removes the segments that are no longer needed; a
  /// log that does not contain the entry restarts after it.
  package func noteBase(_ base: LogBase) throws(DiskFailure) { try clearAway(writer.noteBase(base)) }

  package func close() {
    writer.close()
    supply.close()
  }

  private func clearAway(_ segments: [String]) throws(DiskFailure) {
    for path in try Self.putAside(segments, in: walDirectory, disk: disk, options: options) {
      try supply.dispose(of: path)
    }
  }

  /// Takes segments out of the log, the oldest first, so that a crash leaves no gap in it. From then on, they count as
  /// unfinished files, which the next start removes.
  /// - Returns: the files that are left to remove.
  static func putAside(
    _ segments: [String], in walDirectory: String, disk: any Disk, options: LogOptions
  ) throws(DiskFailure) -> [String] {
    var aside: [String] = []
    for name in segments {
      let path = "\(walDirectory)/\(name)"
      do throws(DiskFailure) {
        try disk.rename(path, to: path + temporarySuffix)
        aside.append(path + temporarySuffix)
      } catch {
        // When the disk is full, a file system may have no room for another name, and still be able to remove a file.
        guard error.isOutOfSpace else { throw error }
        try disk.remove(path)
      }
    }
    if !segments.isEmpty, !options.unsafeNoFsync { try disk.syncDirectory(walDirectory) }
    return aside
  }
}
