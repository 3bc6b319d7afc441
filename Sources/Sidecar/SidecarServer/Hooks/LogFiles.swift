import Glibc
import HostSupport
import Primitives
import SidecarCore

/// The position up to which a log file has been read.
struct LogPosition: Hashable, Sendable {
  var inode: UInt64
  var offset: Int64
  /// The checksum of the last bytes before `offset`. It detects a file that was truncated and has grown again.
  var fingerprint: UInt32
  /// The file is a rotated log that has been read to its end. Its position is kept so that it is not read again.
  var isFinished = false

  static let fingerprintBytes: Int64 = 256
}

/// The state file with the positions of the log and of rotated ones. Each line is `INODE OFFSET FINGERPRINT STATE`,
/// where the state is `open` or `read`.
package enum LogPositionFile {
  package struct Failure: Error, CustomStringConvertible {
    package var description: String
  }

  /// Enough for more than a thousand positions. There is one for each log that rotation keeps.
  private static let maxBytes = 64 * 1024

  enum Content {
    case absent
    case unreadable
    case positions([LogPosition])
  }

  static func load(_ path: String) throws(Failure) -> Content {
    switch WholeFile.read(path, maxBytes: maxBytes) {
    case .success(let bytes): return parse(bytes[...])
    case .failure(let failure):
      if failure.isAbsent { return .absent }
      throw Failure(description: "\(path): \(failure.reason)")
    }
  }

  static func parse(_ bytes: ArraySlice<UInt8>) -> Content {
    guard bytes.last == UInt8(ascii: "\n") else { return .unreadable }
    var positions: [LogPosition] = []
    for line in bytes.split(separator: UInt8(ascii: "\n")) {
      let words = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
      guard words.count == 4, let inode = UInt64(words[0]), let offset = Int64(words[1]), offset >= 0,
        let fingerprint = UInt32(words[2]), ["open", "read"].contains(words[3])
      else { return .unreadable }
      positions.append(
        LogPosition(inode: inode, offset: offset, fingerprint: fingerprint, isFinished: words[3] == "read"))
    }
    return .positions(positions)
  }

  /// Replaces the file. A crash leaves either the old or the new content. Reading lines twice would be harmless, except
  /// for uploads and deletions that were followed by others.
  static func save(_ positions: [LogPosition], to path: String) throws(Failure) {
    let text = positions.map {
      "\($0.inode) \($0.offset) \($0.fingerprint) \($0.isFinished ? "read" : "open")\n"
    }.joined()
    if let reason = WholeFile.replace(path, with: Array(text.utf8)) {
      throw Failure(description: "\(path): \(reason)")
    }
  }
}

/// One open log file.
struct OpenLog {
  let descriptor: Int32
  let inode: UInt64
  private(set) var offset: Int64
  private var fingerprint: UInt32
  /// The number of successive reads that have found nothing.
  var idleRounds = 0
  /// The reason why the last read has failed.
  private(set) var readError: Int32?
  /// Whether the rest of a line over the limit is being skipped.
  var isSkippingLine = false

  enum Start {
    case beginning
    case end
    /// A position in the same file, or in the file that this one is a copy of.
    case position(LogPosition)
  }

  static let readBytes = 256 * 1024

  /// Returns nil if the file does not exist or is not the expected one.
  init?(path: String, start: Start) {
    // Without O_NONBLOCK, opening a named pipe would block until a process writes to it.
    let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard descriptor >= 0 else { return nil }
    var status = stat()
    guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      close(descriptor)
      return nil
    }
    self.descriptor = descriptor
    inode = UInt64(status.st_ino)
    switch start {
    case .beginning: offset = 0
    case .end: offset = Int64(status.st_size)
    case .position(let position):
      offset = position.offset
      guard Int64(status.st_size) >= offset, Self.fingerprint(descriptor, before: offset) == position.fingerprint else {
        close(descriptor)
        return nil
      }
    }
    fingerprint = Self.fingerprint(descriptor, before: offset)
  }

  /// Returns what keeps the log at this path from being read, given the files that are open.
  static func fault(ofFollowing path: String, _ files: [OpenLog]) -> HearingFault.LogFault? {
    var status = stat()
    guard stat(path, &status) == 0 else { return fault(errno) }
    if let file = files.first(where: { $0.inode == UInt64(status.st_ino) }) { return file.readError.map(fault) }
    guard status.st_mode & S_IFMT == S_IFREG else { return .notAFile }
    let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard descriptor >= 0 else { return fault(errno) }
    close(descriptor)
    return nil
  }

  private static func fault(_ code: Int32) -> HearingFault.LogFault {
    switch code {
    case ENOENT, ENOTDIR: .missing
    case EACCES, EPERM: .notPermitted
    default: .failed(String(cString: strerror(code)))
    }
  }

  var position: LogPosition { LogPosition(inode: inode, offset: offset, fingerprint: fingerprint) }

  private static func fingerprint(_ descriptor: Int32, before offset: Int64) -> UInt32 {
    let count = min(offset, LogPosition.fingerprintBytes)
    var bytes = [UInt8](repeating: 0, count: Int(count))
    let got = pread(descriptor, &bytes, bytes.count, off_t(offset - count))
    return CRC32C.checksum(bytes.prefix(max(0, got)))
  }

  /// Reads whole lines from the current position on, without their LF. Returns none if there are none yet. Lines over
  /// `Limits.maxLogLineBytes` are left out and counted.
  mutating func readLines() -> (lines: [ArraySlice<UInt8>], tooLong: UInt64) {
    var bytes = [UInt8](repeating: 0, count: Self.readBytes)
    let count = pread(descriptor, &bytes, bytes.count, off_t(offset))
    readError = count < 0 ? errno : nil
    guard count > 0 else { return ([], 0) }
    var lines: [ArraySlice<UInt8>] = []
    var tooLong: UInt64 = 0
    var start = 0
    for index in 0..<count where bytes[index] == UInt8(ascii: "\n") {
      if isSkippingLine {
        isSkippingLine = false
      } else if index - start > Limits.maxLogLineBytes {
        tooLong += 1
      } else {
        lines.append(bytes[start..<index])
      }
      start = index + 1
    }
    if start == 0, count > Limits.maxLogLineBytes {
      if !isSkippingLine { tooLong += 1 }
      isSkippingLine = true
      start = count
    }
    offset += Int64(start)
    fingerprint = Self.fingerprint(descriptor, before: offset)
    return (lines, tooLong)
  }

  /// Starts at the beginning if copytruncate has truncated the file, even if it has grown beyond the old position
  /// since. Returns the old position in that case.
  mutating func startAfreshIfTruncated() -> LogPosition? {
    var status = stat()
    guard offset > 0, fstat(descriptor, &status) == 0, Int64(status.st_size) != offset,
      Int64(status.st_size) < offset || Self.fingerprint(descriptor, before: offset) != fingerprint
    else { return nil }
    let old = position
    offset = 0
    fingerprint = Self.fingerprint(descriptor, before: 0)
    isSkippingLine = false
    return old
  }
}
