import Primitives

/// Squid's native access log: `TIME ELAPSED CLIENT RESULT/STATUS BYTES METHOD URL USER HIERARCHY TYPE` in padded
/// columns. BYTES is the size of the answer.
enum SquidLog {
  /// Reads a line from the words around its method.
  static func read(
    _ line: Span<UInt8>, _ result: Range<Int>, _ bytes: Range<Int>, method: Range<Int>, target: Range<Int>
  ) -> AccessLogReading? {
    guard let sent = line.decimal(bytes), let slash = result.last(where: { line[$0] == UInt8(ascii: "/") }),
      line[result.lowerBound].isUpperCaseLetter, let status = line.status(slash + 1..<result.upperBound)
    else { return nil }
    let name = line.method(method)
    let isWhole = !line.hasText("_ABORTED", at: slash - "_ABORTED".utf8.count)
    let sizeBytes = AccessLogLine.size(name, status, received: nil, sent: isWhole ? sent : nil)
    return AccessLogReading(name, status, sizeBytes: sizeBytes, target: target, in: line)
  }
}
