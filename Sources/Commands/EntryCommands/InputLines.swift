import CommandSupport
import Glibc
import Primitives

/// The lines of standard input, without line ends and without a byte-order mark at the beginning. They are bytes,
/// because the name of a file need not be UTF-8.
struct InputLines {
  private let input = fdopen(STDIN_FILENO, "r")
  private var number = 0

  /// Nil at the end.
  mutating func next() throws(CommandFailure) -> [UInt8]? {
    var line: UnsafeMutablePointer<CChar>?
    var capacity = 0
    defer { free(line) }
    guard let input else { throw CommandFailure("standard input is closed", code: .usage) }
    let count = getline(&line, &capacity, input)
    guard count > 0, let line else { return nil }
    var bytes = Array(UnsafeRawBufferPointer(start: line, count: count))
    number += 1
    if number == 1 { bytes = Array(UTF8Text.withoutMark(bytes[...])) }
    guard !bytes.contains(0) else {
      throw CommandFailure(
        "standard input: line \(number): \(UTF8Text.refusal), with one key per line and without -print0", code: .usage)
    }
    if bytes.last == UInt8(ascii: "\n") { bytes.removeLast() }
    if bytes.last == UInt8(ascii: "\r") { bytes.removeLast() }
    return bytes
  }
}
