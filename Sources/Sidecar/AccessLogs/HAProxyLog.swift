import Primitives

/// HAProxy's `option httplog`: `CLIENT [TIME] FRONTEND BACKEND/SERVER TIMERS STATUS BYTES … "REQUEST"`. Captured
/// headers come before the request; with `option httpslog`, TLS details follow it. `option httplog clf` resembles the
/// common format.
enum HAProxyLog {
  static func read(_ line: Span<UInt8>) -> AccessLogReading? {
    guard var place = line.endOfTime() else { return nil }
    let frontend = line.word(&place)
    guard let quote = line.firstPlace(of: UInt8(ascii: "\""), from: place) else {
      // `… [TIME] FRONTEND/1: SSL handshake failure`
      let isRefusal = frontend.count > 3 && line[frontend.upperBound - 1] == UInt8(ascii: ":")
      return isRefusal && frontend.contains { line[$0] == UInt8(ascii: "/") } ? .remark : nil
    }
    let server = line.word(&place)
    guard server.contains(where: { line[$0] == UInt8(ascii: "/") }) else { return nil }
    _ = line.word(&place)
    guard let status = line.status(line.word(&place)) else { return nil }
    let bytes = line.word(&place)
    guard bytes.upperBound < quote else { return nil }
    guard let request = RequestLineLog.request(line, at: quote) else { return .remark }
    guard request.isWhole else { return (200..<400).contains(status) ? nil : .remark }
    let method = line.method(request.method)
    let sent = method == .get && isComplete(line, place) ? line.decimal(bytes) : nil
    return AccessLogReading(
      method, status, sizeBytes: AccessLogLine.size(method, status, received: nil, sent: sent), target: request.target,
      in: line, .hashes)
  }

  /// Reads only lines of `option httplog clf`: two empty strings follow the size, where other programs write `"-"`.
  static func readCommon(_ line: Span<UInt8>) -> AccessLogReading? {
    guard let quote = line.firstPlace(of: UInt8(ascii: "\""), from: 0) else { return nil }
    var place = line.endOfQuoted(from: quote + 1) + 1
    _ = line.word(&place)
    _ = line.word(&place)
    return line.hasText(" \"\" \"\" ", at: place) ? RequestLineLog.read(line) : nil
  }

  /// Whether the whole answer was sent. `place` is the end of the size. Two cookies and the termination state follow;
  /// the state's second letter is the phase in which the request was aborted (`D`: while data was sent).
  private static func isComplete(_ line: Span<UInt8>, _ place: Int) -> Bool {
    var place = place
    _ = line.word(&place)
    _ = line.word(&place)
    let state = line.word(&place)
    return state.count < 2 || line[state.lowerBound + 1] != UInt8(ascii: "D")
  }
}
