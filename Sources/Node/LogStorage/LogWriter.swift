import LogFormat
import Primitives

/// The batch logic of the log, without its thread. Calls must not overlap. After a method throws, the writer is
/// unusable: the disk's state is unknown, and the process must stop.
final class LogWriter {
  /// The end of the log, as determined by recovery.
  struct Position {
    /// Oldest first; the last one is written to. Empty in a new directory.
    var segments: [SegmentHead] = []
    /// The newest segment's open file. The next three fields belong to its next batch: offset, chain and number.
    var current: (file: any DiskFile, bytes: Int)?
    var offset = 0
    var chain: UInt32 = 0
    var nextBatch: UInt64 = 1
    var vote = PersistentVote.none
    var lastIndex: UInt64 = 0
    var base = LogBase.none
    var terms = TermRuns()
  }

  private let disk: any Disk
  private let directory: String
  private let options: LogOptions
  private let supply: SegmentSupply
  private let gauges: LogGauges
  private var position: Position
  private var encoder = BatchEncoder()
  private var randomness = SystemRandomNumberGenerator()
  /// The requests whose records are in the encoder.
  private var waiting: [LogAppend] = []
  private var waitingRecords = 0
  /// The next segment is prepared, or being prepared.
  private var isNextOrdered = false

  init(
    disk: any Disk, directory: String, options: LogOptions, supply: SegmentSupply, gauges: LogGauges, position: Position
  ) throws(DiskFailure) {
    self.disk = disk
    self.directory = directory
    self.options = options
    self.supply = supply
    self.gauges = gauges
    self.position = position
    if position.current == nil {
      try roll(batchBytes: 0)
    } else {
      encoder.begin(number: position.nextBatch, chain: position.chain)
      // A crash may have happened between the creation of a segment and its first batch.
      if position.nextBatch == 1 { appendVote() }
      gauges.noteSegments(position.segments.count)
      try orderNextInTime()
    }
  }

  var lastIndex: UInt64 { position.lastIndex }

  /// Writes all requests, in order, in as few batches as possible. Calls each completion when its request is durable.
  func commit(_ requests: [LogAppend]) throws(DiskFailure) {
    for request in requests {
      try add(request)
    }
    try flush()
  }

  /// Records that the state up to this entry is durable elsewhere. Writes only if a segment can be removed, or if the
  /// log does not contain that entry: then it restarts after it (thesis §5.3).
  /// - Returns: files of segments that are no longer needed, oldest first.
  func noteBase(_ base: LogBase) throws(DiskFailure) -> [String] {
    guard base.index > position.base.index else { return [] }
    let agrees = base.index <= position.lastIndex && position.terms.term(at: base.index) == base.term
    guard agrees else { return try noteRestart(behind: base) }
    position.base = base
    position.terms.removeBelow(base.index)
    guard coversOldestSegment(base) else { return [] }
    try writeMark(base, restartsLog: false)
    return forgetCoveredSegments()
  }

  /// Like `noteBase`, for a base that contradicts the log according to recovery.
  func noteRestart(behind base: LogBase) throws(DiskFailure) -> [String] {
    try writeMark(base, restartsLog: true)
    position.base = base
    position.lastIndex = base.index
    position.terms = TermRuns(startingWith: base)
    return forgetCoveredSegments()
  }

  private func writeMark(_ base: LogBase, restartsLog: Bool) throws(DiskFailure) {
    try flush()
    try makeRoom(LogLayout.recordHeadBytes + LogLayout.baseMarkPayloadBytes)
    encoder.append(base, restartsLog: restartsLog)
    waitingRecords += 1
    try flush()
  }

  func close() {
    position.current?.file.close()
    position.current = nil
  }

  private func add(_ request: LogAppend) throws(DiskFailure) {
    check(request)
    var bytes = request.vote == nil ? 0 : LogLayout.recordHeadBytes + LogLayout.votePayloadBytes
    for record in request.records { bytes += record.encodedBytes }
    if bytes > 0 {
      if !encoder.isEmpty, encoder.bytes.count + bytes > LogOptions.maxBatchBytes { try flush() }
      try makeRoom(bytes)
    }
    // The vote comes first: a term that is too high is safe, an entry with a higher term than the vote's is not.
    if let vote = request.vote {
      encoder.append(vote)
      position.vote = vote
    }
    for record in request.records {
      encoder.append(record)
      position.terms.append(index: record.index, term: record.term)
    }
    if let last = request.records.last { position.lastIndex = last.index }
    waiting.append(request)
    waitingRecords += request.records.count + (request.vote == nil ? 0 : 1)
  }

  /// Stops the process on a caller's mistake that would make the log unreadable, before anything is written.
  private func check(_ request: LogAppend) {
    guard let first = request.records.first else { return }
    precondition(
      first.index <= position.lastIndex + 1,
      "append of entry \(first.index) leaves a gap after entry \(position.lastIndex)")
    precondition(
      first.index > position.base.index,
      "append of entry \(first.index) would change the base, entry \(position.base.index)")
    var expected = first.index
    for record in request.records {
      precondition(record.index == expected, "append with a gap before entry \(record.index)")
      precondition(record.payload.count <= Limits.maxWALRecordBytes, "entry \(record.index) is too large for the log")
      expected += 1
    }
  }

  /// Ensures that `bytes` more fit into the batch's segment.
  private func makeRoom(_ bytes: Int) throws(DiskFailure) {
    if position.offset + encoder.bytes.count + bytes <= position.current!.bytes { return }
    try flush()
    if position.offset + encoder.bytes.count + bytes <= position.current!.bytes { return }
    try roll(batchBytes: bytes)
  }

  /// One write, one fdatasync, then the completions.
  private func flush() throws(DiskFailure) {
    if !encoder.isEmpty {
      let file = position.current!.file
      encoder.seal(in: position.segments.last!)
      let bytes = encoder.bytes.count
      encoder.pad(by: restOfPage(behind: position.offset + bytes))
      try file.write(encoder.bytes, at: position.offset)
      let sync = options.unsafeNoFsync ? nil : try timedSync(file)
      gauges.noteBatch(bytes: bytes, records: waitingRecords, sync: sync)
      position.offset += bytes
      position.chain = encoder.chain
      position.nextBatch += 1
      encoder.shrink(above: LogOptions.keptBufferBytes)
      encoder.begin(number: position.nextBatch, chain: position.chain)
    }
    waitingRecords = 0
    for request in waiting { request.completion() }
    waiting.removeAll(keepingCapacity: true)
    try orderNextInTime()
  }

  /// Has the next segment prepared when half of this one is used. A log that hardly grows needs none: it would take disk
  /// space, and time at each start.
  private func orderNextInTime() throws(DiskFailure) {
    guard !isNextOrdered, let current = position.current, position.offset >= current.bytes / 2 else { return }
    isNextOrdered = true
    try supply.prepareAhead(bytes: nextSegmentBytes)
  }

  private var nextSegmentBytes: Int {
    min(position.current.map { 2 * $0.bytes } ?? options.firstSegmentBytes, options.segmentBytes)
  }

  /// The bytes from `end` to the end of its page or of the file. They are zeros already. If a write covers its last page,
  /// the kernel need not read that page first, which it may have dropped since the file was prepared.
  private func restOfPage(behind end: Int) -> Int {
    let pageEnd = (end + LogOptions.pageBytes - 1) / LogOptions.pageBytes * LogOptions.pageBytes
    return min(pageEnd, position.current!.bytes) - end
  }

  private func timedSync(_ file: any DiskFile) throws(DiskFailure) -> Duration {
    let clock = ContinuousClock()
    let start = clock.now
    try file.sync()
    return clock.now - start
  }

  /// Begins the next segment; all batches must be durable. Its first batch repeats the vote, so that older segments can
  /// be removed.
  private func roll(batchBytes: Int) throws(DiskFailure) {
    let voteBytes = LogLayout.recordHeadBytes + LogLayout.votePayloadBytes
    let neededBytes = LogLayout.segmentHeadBytes + LogLayout.batchMarkBytes + voteBytes + batchBytes
    let prepared = try supply.take(wantedBytes: nextSegmentBytes, neededBytes: neededBytes)
    isNextOrdered = false
    let head = SegmentHead(
      number: (position.segments.last?.number ?? 0) + 1, firstIndex: position.lastIndex + 1,
      previousChain: position.chain, salt: randomness.next())
    let bytes = head.encoded()
    try prepared.file.write(bytes, at: 0)
    if !options.unsafeNoFsync { try prepared.file.sync() }
    try disk.rename(prepared.path, to: "\(directory)/\(head.fileName)")
    if !options.unsafeNoFsync { try disk.syncDirectory(directory) }
    position.current?.file.close()
    position.current = (prepared.file, prepared.bytes)
    position.segments.append(head)
    position.offset = bytes.count
    position.chain = head.chain
    position.nextBatch = 1
    encoder.begin(number: 1, chain: head.chain)
    appendVote()
    gauges.noteSegments(position.segments.count)
  }

  private func appendVote() {
    if position.vote == .none { return }
    encoder.append(position.vote)
    waitingRecords += 1
  }

  /// A segment is covered when its successor starts at or below the first entry after the base.
  private func coversOldestSegment(_ base: LogBase) -> Bool {
    position.segments.count > 1 && position.segments[1].firstIndex <= base.index + 1
  }

  private func forgetCoveredSegments() -> [String] {
    var files: [String] = []
    while coversOldestSegment(position.base) { files.append(position.segments.removeFirst().fileName) }
    gauges.noteSegments(position.segments.count)
    return files
  }
}
