import Glibc
import SidecarCore
import Synchronization

/// Reads a growing log from a saved position on, through rotation by rename or by copytruncate. It is synchronous and
/// does not depend on a sidecar: `LogTailHook` drives it.
///
/// A rotated file is read until nothing has been written to it for a while, because several writers reopen the log at
/// different times.
package final class LogTail: Sendable {
  package struct Chunk: Sendable {
    package var lines: [ArraySlice<UInt8>]
    var tooLong: UInt64
    /// The number of files whose rest is lost: they were compressed or removed before they were read, or truncated
    /// without a copy.
    package var lostFiles = 0
    /// The positions after these lines.
    var positions: [LogPosition]
  }

  private struct State {
    /// Sorted from the oldest to the newest, with the log itself last.
    var files: [OpenLog] = []
    /// Rotated files that need no reading. They stay in the list for as long as they exist.
    var finished: [LogPosition] = []
    var hasOpened = false
    /// Whether reading went on from saved positions.
    var hasResumed = false
    /// The number of lost files that have not been reported yet.
    var lostFiles = 0
    /// The number of rounds for which the log has been missing.
    var missingRounds = 0

    var positions: [LogPosition] { finished + files.map(\.position) }
  }

  private let path: String
  private let statePath: String
  private let startsAtBeginning: Bool
  private let state = Mutex(State())

  /// Rotation moves a log away before it creates the next one. The log counts as missing only after two seconds.
  private static let maxMissingRounds = 8
  /// The number of rounds without new lines after which a rotated file is finished: half a minute at four rounds a
  /// second.
  private static let maxIdleRoundsOfRotated = 120

  /// `startsAtBeginning`: whether a log without a saved position is read from its beginning. Otherwise it is read from
  /// its end.
  package init(path: String, statePath: String, startsAtBeginning: Bool) {
    self.path = path
    self.statePath = statePath
    self.startsAtBeginning = startsAtBeginning
  }

  deinit {
    state.withLock { state in
      for file in state.files { close(file.descriptor) }
    }
  }

  /// Determines where reading begins. Everything that is written after this call is read. `next` does this if it has
  /// not been done yet. Returns whether reading goes on where an earlier process has stopped.
  @discardableResult
  func begin() throws(LogPositionFile.Failure) -> Bool {
    try state.withLock { state throws(LogPositionFile.Failure) in
      try openOnce(&state)
      return state.hasResumed
    }
  }

  /// Returns the next lines from any of the files; nil if there are none yet.
  package func next() throws(LogPositionFile.Failure) -> Chunk? {
    try state.withLock { state throws(LogPositionFile.Failure) in
      try openOnce(&state)
      let hasClosed = followRotation(&state)
      defer { state.lostFiles = 0 }
      for index in state.files.indices {
        let (lines, tooLong) = state.files[index].readLines()
        guard lines.isEmpty, tooLong == 0 else {
          state.files[index].idleRounds = 0
          return Chunk(lines: lines, tooLong: tooLong, lostFiles: state.lostFiles, positions: state.positions)
        }
        state.files[index].idleRounds += 1
      }
      if hasClosed || state.lostFiles > 0 {
        return Chunk(lines: [], tooLong: 0, lostFiles: state.lostFiles, positions: state.positions)
      }
      return nil
    }
  }

  /// Returns what keeps the log from being read; nil while it is read. Must be called once a round.
  func fault() -> HearingFault.LogFault? {
    state.withLock { state in
      let fault = OpenLog.fault(ofFollowing: path, state.files)
      guard fault == .missing, !state.files.isEmpty else {
        state.missingRounds = 0
        return fault
      }
      state.missingRounds += 1
      return state.missingRounds > Self.maxMissingRounds ? .missing : nil
    }
  }

  /// Saves that everything up to the end of this chunk has been processed.
  package func save(_ chunk: Chunk) throws(LogPositionFile.Failure) {
    try LogPositionFile.save(chunk.positions, to: statePath)
  }

  // MARK: Opening

  private func openOnce(_ state: inout State) throws(LogPositionFile.Failure) {
    guard !state.hasOpened else { return }
    try open(&state)
    state.hasOpened = true
    // Save a position from the start, so that a log that is created later is read from its beginning. If that fails, as on
    // a full disk, the log is still read.
    try LogPositionFile.save(state.positions, to: statePath)
  }

  private func open(_ state: inout State) throws(LogPositionFile.Failure) {
    switch try LogPositionFile.load(statePath) {
    case .absent: begin(&state, at: startsAtBeginning ? .beginning : .end)
    // The state file was being written when the machine crashed. Reading lines twice is harmless, but missing hits is
    // not.
    case .unreadable: begin(&state, at: .beginning)
    case .positions(let positions):
      takeUp(&state, positions, since: Self.modified(statePath))
      state.hasResumed = true
    }
  }

  /// Begins without saved positions. Logs that were rotated before are not read.
  private func begin(_ state: inout State, at start: OpenLog.Start) {
    state.files = OpenLog(path: path, start: start).map { [$0] } ?? []
    for sibling in siblings() where sibling.path != path {
      if let file = OpenLog(path: sibling.path, start: .end) { finish(file, &state) }
    }
  }

  private func finish(_ file: OpenLog, _ state: inout State) {
    close(file.descriptor)
    var position = file.position
    position.isFinished = true
    state.finished.append(position)
  }

  /// Opens the unread files in addition to those that are open: the files in which reading stopped at one of these
  /// positions, even if they have been renamed, and the files created since then. `since` is the time of a saved state
  /// that may belong to another log.
  private func takeUp(_ state: inout State, _ positions: [LogPosition], since: Int64 = .min) {
    let all = siblings().sorted { $0.modified < $1.modified }
    var others = all.filter { sibling in !state.files.contains { $0.inode == sibling.inode } }
    var found: [(file: OpenLog, modified: Int64)] = []
    state.finished = []
    // Find the finished ones first, so that none of them is taken for a copy.
    for position in positions.filter(\.isFinished) + positions.filter({ !$0.isFinished }) {
      guard let (index, file) = find(position, in: others) else {
        if !position.isFinished { state.lostFiles += 1 }
        continue
      }
      let sibling = others.remove(at: index)
      if position.isFinished { finish(file, &state) } else { found.append((file, sibling.modified)) }
    }
    // A file that the last save did not include may be older than the state file, but not older than the files that it
    // did include.
    let oldest = found.map(\.modified).reduce(since, min)
    for sibling in others where sibling.path == path || (sibling.isNumbered && sibling.modified >= oldest) {
      if let file = OpenLog(path: sibling.path, start: .beginning) { found.append((file, sibling.modified)) }
    }
    state.files += found.sorted { $0.modified < $1.modified }.map(\.file)
    let log = all.first { $0.path == path }?.inode
    if let index = state.files.firstIndex(where: { $0.inode == log }) {
      state.files.append(state.files.remove(at: index))
    }
  }

  /// Finds the file that was read up to this position: by its inode, or else the newest copy, which copytruncate
  /// leaves.
  private func find(_ position: LogPosition, in siblings: [Sibling]) -> (index: Int, file: OpenLog)? {
    // A new file may have the inode number of a removed one. The log itself is therefore never a finished file. A file
    // that was finished while it was empty is not recognized either: reading it again costs nothing.
    let own = siblings.indices.filter { index in
      siblings[index].inode == position.inode
        && !(position.isFinished && (position.offset == 0 || siblings[index].path == path))
    }
    // If nothing was read, there is no content by which to recognize a copy.
    let copies = position.offset == 0 || position.isFinished ? [] : Array(siblings.indices.reversed())
    for index in own + copies {
      if let file = OpenLog(path: siblings[index].path, start: .position(position)) { return (index, file) }
    }
    return nil
  }

  private struct Sibling {
    var path: String
    var inode: UInt64
    var modified: Int64
    /// Named by rotation, with a number or a date. Other logs and a user's copies are not.
    var isNumbered: Bool
  }

  /// Returns the log and its rotated predecessors: uncompressed files whose names begin with the log's name.
  private func siblings() -> [Sibling] {
    let slash = path.lastIndex(of: "/")
    let folder = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
    let name = slash.map { String(path[path.index(after: $0)...]) } ?? path
    guard let directory = opendir(folder) else { return [] }
    defer { closedir(directory) }
    var siblings: [Sibling] = []
    while let entry = readdir(directory) {
      let found = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
      }
      guard found.hasPrefix(name), ![".gz", ".xz", ".zst", ".bz2"].contains(where: found.hasSuffix) else { continue }
      let full = found == name ? path : folder + "/" + found
      var status = stat()
      guard full != statePath, stat(full, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { continue }
      siblings.append(
        Sibling(
          path: full, inode: UInt64(status.st_ino), modified: Self.nanoseconds(status.st_mtim),
          isNumbered: !found.dropFirst(name.count).contains(where: \.isLetter)))
    }
    return siblings
  }

  private static func modified(_ path: String) -> Int64 {
    var status = stat()
    return stat(path, &status) == 0 ? nanoseconds(status.st_mtim) : .min
  }

  private static func nanoseconds(_ time: timespec) -> Int64 {
    Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
  }

  /// Opens the unread files if another file has taken the log's name, or if the log was copied and truncated. Closes
  /// rotated files to which nothing is written any more, and returns whether there were any.
  private func followRotation(_ state: inout State) -> Bool {
    let truncated = state.files.indices.compactMap { state.files[$0].startAfreshIfTruncated() }
    var status = stat()
    let isNew = stat(path, &status) == 0 && !state.files.contains { $0.inode == UInt64(status.st_ino) }
    if isNew || !truncated.isEmpty { takeUp(&state, state.finished + truncated) }
    var hasClosed = false
    for index in state.files.indices.dropLast().reversed()
    where state.files[index].idleRounds > Self.maxIdleRoundsOfRotated {
      finish(state.files.remove(at: index), &state)
      hasClosed = true
    }
    return hasClosed
  }
}
