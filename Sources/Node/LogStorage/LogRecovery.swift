import Glibc
import LogFormat
import Primitives

/// Reads the log after a crash: the records after the base. Cuts a torn batch, removes unfinished files, and rejects a
/// log in which durable data is damaged or that does not reach back to the base.
struct LogRecovery {
  private let disk: any Disk
  private let walDirectory: String
  private let base: LogBase
  /// false: changes nothing on the disk.
  private let repairs: Bool
  private let progress: OpeningProgress?

  private var position = LogWriter.Position()
  private var warnings: [String] = []

  struct Result {
    var recovered: RecoveredLog
    var position: LogWriter.Position
    /// The log does not lead up to the base, so the base must be recorded first.
    var mustNoteRestart: Bool
  }

  /// - Parameters:
  ///   - directory: the member's directory, which holds (or will hold) `wal`.
  ///   - base: the last entry of the stored state.
  init(
    disk: any Disk, directory: String, base: LogBase, repairs: Bool = true, progress: OpeningProgress? = nil
  ) {
    self.progress = progress
    self.disk = disk
    self.base = base
    self.repairs = repairs
    walDirectory = "\(directory)/wal"
  }

  /// Creates missing directories.
  static func prepare(_ directory: String, disk: any Disk) throws(StorageError) {
    do throws(DiskFailure) {
      let path = "\(directory)/wal"
      try disk.createDirectory(path)
      // A killed process may have renamed a file without syncing the directory. Sync it before relying on the name.
      try disk.syncDirectory(path)
      try disk.syncDirectory(directory)
    } catch {
      throw .io(error)
    }
  }

  /// Removes unfinished files. Call it only after the log has been read: a log that is rejected stays unchanged.
  static func removeUnfinished(_ directory: String, disk: any Disk) throws(StorageError) {
    do throws(DiskFailure) {
      let path = "\(directory)/wal"
      let unfinished = try disk.list(path).filter { $0.hasSuffix(temporarySuffix) }
      for name in unfinished { try disk.remove("\(path)/\(name)") }
      if !unfinished.isEmpty { try disk.syncDirectory(path) }
    } catch {
      throw .io(error)
    }
  }

  mutating func run() throws(StorageError) -> Result {
    let files = try segmentFiles()
    guard let first = files.run.first else {
      guard base == .none || base == .genesis else {
        throw .incompleteLog(
          directory: walDirectory, reason: "the stored state ends at entry \(base.index), and there is no log file")
      }
      return Result(
        recovered: RecoveredLog(vote: .none, records: []), position: position, mustNoteRestart: base != .none)
    }
    var replay = LogReplay(firstIndex: first.firstIndex, payloadFloor: base.index)
    for (order, file) in files.run.enumerated() {
      try read(file.name, isNewest: order == files.run.count - 1, into: &replay)
    }
    guard replay.start <= base.index else {
      throw .incompleteLog(
        directory: walDirectory,
        reason: "its oldest usable entry is \(replay.start + 1) (\(first.name)), "
          + (base == .none ? "and nothing is stored" : "the stored state ends at \(base.index)"))
    }
    if repairs { try removeLeftovers(files.older) }
    return finish(replay)
  }

  private typealias SegmentFile = (name: String, number: UInt64, firstIndex: UInt64)

  /// The newest segments without a gap between them, and older ones: leftovers of a removal.
  private func segmentFiles() throws(StorageError) -> (run: [SegmentFile], older: [SegmentFile]) {
    let names: [String]
    do throws(DiskFailure) { names = try disk.list(walDirectory) } catch {
      // A restored member that has never been started: `prepare` will create the directory.
      guard !repairs, error.code == ENOENT else { throw .io(error) }
      names = []
    }
    let files = names.compactMap { name in
      SegmentHead.parse(fileName: name).map { (name: name, number: $0.number, firstIndex: $0.firstIndex) }
    }.sorted { ($0.number, $0.firstIndex) < ($1.number, $1.firstIndex) }
    var start = max(0, files.count - 1)
    while start > 0, files[start - 1].number + 1 == files[start].number { start -= 1 }
    for file in files where file.firstIndex == 0 {
      throw .corruptLog(file: "\(walDirectory)/\(file.name)", offset: 0, reason: "a file name without an index")
    }
    return (Array(files[start...]), Array(files[..<start]))
  }

  private mutating func read(_ name: String, isNewest: Bool, into replay: inout LogReplay) throws(StorageError) {
    let path = "\(walDirectory)/\(name)"
    let file: any DiskFile
    let bytes: [UInt8]
    do throws(DiskFailure) {
      file = try disk.open(path, create: false)
      bytes = try file.readAll()
    } catch {
      throw .io(error)
    }
    var failure: LogReplay.Failure?
    let scan: SegmentScan
    do throws(DecodingFailure) {
      scan = try SegmentScanner.scan(bytes, isNewest: isNewest) { record in
        guard failure == nil else { return }
        do throws(LogReplay.Failure) { try replay.apply(record, from: bytes) } catch { failure = error }
      }
    } catch {
      if case .unknownVersion(let version) = error {
        throw .otherVersion(path: path, found: "\(version)", supported: "\(LogLayout.version)")
      }
      throw .corruptLog(file: path, offset: 0, reason: "\(error)")
    }
    if let failure { throw .corruptLog(file: path, offset: scan.end, reason: "\(failure)") }
    guard scan.head.fileName == name else {
      throw .corruptLog(file: path, offset: 0, reason: "it has the header of another segment")
    }
    guard position.segments.isEmpty || scan.head.previousChain == position.chain else {
      throw .corruptLog(file: path, offset: 12, reason: "it does not continue the segment before it, whose end is lost")
    }
    progress?.add(Int64(bytes.count))
    let current = try settle(scan, isNewest: isNewest, path: path, file: file, bytes: bytes)
    position.segments.append(scan.head)
    position.chain = scan.chain
    position.nextBatch = scan.nextBatch
    position.offset = scan.end
    if isNewest { position.current = (current, bytes.count) } else { current.close() }
  }

  /// Makes the end of the log durable, as it was read. Returns the segment's file, which is a new one after a cut.
  private mutating func settle(
    _ scan: SegmentScan, isNewest: Bool, path: String, file: any DiskFile, bytes: [UInt8]
  ) throws(StorageError) -> any DiskFile {
    switch scan.verdict {
    case .clean:
      if repairs, isNewest { try makeDurable(bytes[scan.lastBatch..<scan.end], at: scan.lastBatch, file) }
      return file
    case .corrupt(let offset, let damage):
      throw .corruptLog(file: path, offset: offset, reason: "\(damage)")
    case .torn(let offset):
      let end = (bytes.lastIndex { $0 != 0 } ?? offset) + 1
      guard repairs else {
        warnings.append(
          """
          an unfinished write of \(end - offset) bytes at byte \(offset) of \(path) will be discarded at the next \
          start
          """
        )
        return file
      }
      warnings.append("cut an unfinished write of \(end - offset) bytes at byte \(offset) of \(path)")
      do throws(DiskFailure) {
        guard let copy = try copy(bytes, upTo: offset, path) else {
          try file.fillWithZeros(offset..<end)
          try file.sync()
          return file
        }
        file.close()
        return copy
      } catch {
        throw .io(error)
      }
    }
  }

  /// The last batch may be readable and not durable: its process was killed before the sync, or the sync failed. From here
  /// on it counts as part of the log, so a power failure must not lose it while it keeps the batches after it. A sync alone
  /// would not do: after one that failed, the kernel calls the pages clean. Writing them again makes them dirty.
  private func makeDurable(_ batch: ArraySlice<UInt8>, at offset: Int, _ file: any DiskFile) throws(StorageError) {
    do throws(DiskFailure) {
      if !batch.isEmpty { try file.write(batch, at: offset) }
      try file.sync()
    } catch {
      throw .io(error)
    }
  }

  /// Replaces the segment by a copy that ends at `offset`. Zeros over the rest of the old file are the second choice: if
  /// their sync failed, the next start would read them while the disk still held the torn batch. Nil if the disk has no room
  /// for a copy.
  private func copy(_ bytes: [UInt8], upTo offset: Int, _ path: String) throws(DiskFailure) -> (any DiskFile)? {
    let copy: any DiskFile
    do { copy = try disk.open(path + temporarySuffix, create: true) } catch {
      guard error.isOutOfSpace else { throw error }
      return nil
    }
    do { try copy.fillWithZeros(0..<bytes.count) } catch {
      copy.close()
      guard error.isOutOfSpace else { throw error }
      try disk.remove(path + temporarySuffix)
      return nil
    }
    try copy.write(bytes[..<offset], at: 0)
    try copy.sync()
    try disk.rename(path + temporarySuffix, to: path)
    try disk.syncDirectory(walDirectory)
    return copy
  }

  private func removeLeftovers(_ files: [SegmentFile]) throws(StorageError) {
    guard !files.isEmpty else { return }
    do throws(DiskFailure) {
      for file in files { try disk.remove("\(walDirectory)/\(file.name)") }
      try disk.syncDirectory(walDirectory)
    } catch {
      throw .io(error)
    }
  }

  private mutating func finish(_ replay: LogReplay) -> Result {
    var replay = replay
    let mustNoteRestart = base.index > replay.last || !replay.contains(base)
    if mustNoteRestart { replay.reset(to: base.index) }
    position.lastIndex = replay.last
    position.base = base
    position.terms = TermRuns(startingWith: base)
    let records = replay.records(behind: base.index)
    for record in records { position.terms.append(index: record.index, term: record.term) }
    var vote = replay.vote
    vote.commit = min(max(vote.commit, base.index), position.lastIndex)
    position.vote = vote
    return Result(
      recovered: RecoveredLog(vote: vote, records: records, warnings: warnings), position: position,
      mustNoteRestart: mustNoteRestart)
  }
}
