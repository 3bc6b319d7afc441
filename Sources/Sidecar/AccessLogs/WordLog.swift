import Primitives

/// Logs of words without quotes, with a method at the start or in the middle: nginx with the `leasehold` format,
/// bazel-remote, Squid. Text that other programs put before a line (a journal, a container's log) is skipped.
enum WordLog {
  enum Kind: Hashable {
    case leasehold, bazelRemote, squid
  }

  /// `kind` is nil to accept any of them. The search for a method stops at `end`.
  static func read(_ line: Span<UInt8>, _ kind: Kind? = nil, before end: Int = .max) -> AccessLogReading? {
    // `- 400 - -`: nginx logs requests that it could not parse.
    if line.hasText("- 4", at: 0), line.hasText(" - -", at: 5) { return .remark }
    var place = 0
    var before = 0..<0
    var last = 0..<0
    while true {
      let word = line.word(&place)
      guard !word.isEmpty, word.lowerBound < end else { return nil }
      if line[word.lowerBound].isUpperCaseLetter, line.isMethod(word) {
        if line.isText("GRPC", word) {
          return kind == nil || kind == .bazelRemote ? BazelRemoteLog.readCall(line, place) : nil
        }
        var next = place
        let other = line.word(&next)
        if other.count == 3, let status = line.status(other) {
          return readStatusFirst(line, line.method(word), status, next, kind)
        }
        if kind == nil || kind == .squid, let reading = SquidLog.read(line, before, last, method: word, target: other) {
          return reading
        }
      }
      if kind == nil || kind == .bazelRemote, line[word.lowerBound].isUpperCaseLetter {
        if line.isText("REMAP", word), line.hasText(" AC HASH ", at: place) {
          return BazelRemoteLog.readRemapping(line, place)
        }
        if BazelRemoteLog.isRemark(line, word, place) { return .remark }
      }
      before = last
      last = word
    }
  }

  /// Reads `METHOD STATUS …`, followed by a size and a path (nginx) or by an address and a path (bazel-remote).
  private static func readStatusFirst(
    _ line: Span<UInt8>, _ method: AccessLogLine.Method, _ status: Int, _ start: Int, _ kind: Kind?
  ) -> AccessLogReading? {
    var place = start
    let word = line.word(&place)
    let size = line.decimal(word)
    guard size != nil || line.isText("-", word) else {
      return kind == nil || kind == .bazelRemote ? BazelRemoteLog.readRequest(line, method, status, start) : nil
    }
    guard kind == nil || kind == .leasehold, place + 1 < line.count, line[place + 1] == UInt8(ascii: "/") else {
      return nil
    }
    // nginx's `$uri`, which is already decoded, or a key of proxy_cache, in which double slashes are not merged.
    let path = Bytes(LogEscapes.withoutBackslashes(line, place + 1..<line.count))
    let sizeBytes = AccessLogLine.size(method, status, received: size, sent: size)
    return .request(AccessLogLine(method: method, status: status, sizeBytes: sizeBytes, path: path))
  }
}
