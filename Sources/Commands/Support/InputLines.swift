import Glibc
import Primitives

/// The lines of standard input, without line ends and without a byte-order mark at the beginning.
struct InputLines {
  private let input = fdopen(STDIN_FILENO, "r")
  private var isAtStart = true

  /// Nil at the end.
  mutating func next() throws(CommandFailure) -> [UInt8]? {
    var line: UnsafeMutablePointer<CChar>?
    var capacity = 0
    defer { free(line) }
    guard let input else { throw CommandFailure("standard input is closed", code: .usage) }
    let count = getline(&line, &capacity, input)
    guard count > 0, let line else { return nil }
    var bytes = Array(UnsafeRawBufferPointer(start: line, count: count))
    if isAtStart {
      isAtStart = false
      do throws(ByteOrderMark.ForeignEncoding) { bytes.removeFirst(try ByteOrderMark.count(in: bytes)) } catch {
        throw CommandFailure("standard input: \(error.description)", code: .usage)
      }
    }
    if bytes.last == UInt8(ascii: "\n") { bytes.removeLast() }
    if bytes.last == UInt8(ascii: "\r") { bytes.removeLast() }
    return bytes
  }
}
