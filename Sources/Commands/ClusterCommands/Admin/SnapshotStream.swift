import CommandSupport
import Glibc
import LogStorage
import PKI
import Synchronization
import SystemCalls

/// A snapshot on standard output or input, for a container that has no place for a file.
final class SnapshotStream: Sendable {
  private static let pieceBytes = 1 << 20

  /// The hash of all bytes so far except `tail`, which is the snapshot's own checksum once the stream has ended.
  private let state = Mutex((hash: SHA256(), tail: [UInt8]()))

  static func isOutput(_ file: String) -> Bool { file == "-" || file == "/dev/stdout" }
  static func isInput(_ file: String) -> Bool { file == "-" || file == "/dev/stdin" }

  init() throws {
    guard isatty(STDOUT_FILENO) == 0 else {
      throw CommandFailure(
        "standard output is a terminal, which would damage the snapshot: redirect it, and give the container no terminal",
        code: .usage)
    }
  }

  func write(_ piece: [UInt8]) throws {
    var rest = piece[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
      guard count >= 0 || errno == EINTR else { throw Self.failure("written") }
      rest = rest.dropFirst(max(0, count))
    }
    state.withLock { state in
      state.tail += piece
      let hashedBytes = max(0, state.tail.count - SHA256.digestBytes)
      state.hash.update(state.tail[..<hashedBytes])
      state.tail.removeFirst(hashedBytes)
    }
  }

  func finish() throws {
    guard state.withLock({ $0.hash.finish() == $0.tail }) else {
      throw CommandFailure("the snapshot's checksum is wrong, so do not keep it: save it again")
    }
  }

  /// Returns the path of a new file in `folder`.
  static func saveInput(in folder: String) throws -> String {
    guard isatty(STDIN_FILENO) == 0 else {
      throw CommandFailure("standard input is a terminal: redirect the snapshot file to it", code: .usage)
    }
    let path = "\(folder)/standard-input"
    let file = try POSIXDisk().open(path, create: true)
    defer { file.close() }
    var piece = [UInt8](repeating: 0, count: pieceBytes)
    var offset = 0
    while true {
      let count = read(STDIN_FILENO, &piece, pieceBytes)
      if count == 0 { break }
      guard count > 0 || errno == EINTR else { throw failure("read") }
      try file.write(Array(piece.prefix(max(0, count))), at: offset)
      offset += max(0, count)
    }
    guard offset > 0 else {
      throw CommandFailure("standard input is empty: `docker run` and `kubectl exec` pass it on only with -i")
    }
    return path
  }

  private static func failure(_ verb: String) -> CommandFailure {
    CommandFailure("the snapshot cannot be \(verb): \(describe(errno))")
  }
}
