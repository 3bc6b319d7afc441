import Primitives

/// Logs with the request in quotes, followed by its status, whatever other fields they have: the common and the
/// combined format (Apache, nginx, Varnish, Traefik), Envoy's, NginxProxyManager's.
enum RequestLineLog {
  /// A request in quotes: `"GET /a HTTP/1.1"`.
  struct Request {
    var method: Range<Int>
    var target: Range<Int>
    /// False if the path may be truncated: HAProxy truncates long addresses and long lines.
    var isWhole: Bool
    /// The position after the closing quote.
    var end: Int
  }

  static func read(_ line: Span<UInt8>) -> AccessLogReading? {
    var place = 0
    while let quote = line.firstPlace(of: UInt8(ascii: "\""), from: place) {
      if quote > 0, line[quote - 1] == UInt8(ascii: "\\") {
        // Part of a user name, which Apache logs before the request.
        place = quote + 1
        continue
      }
      if let request = request(line, at: quote) { return read(line, request, quote: quote) }
      let end = line.endOfQuoted(from: quote + 1)
      if let reading = ProxyManagerLog.read(line, quote: quote, end: end) { return reading }
      if isNoRequest(line, quote: quote, end: end) { return .remark }
      place = end + 1
    }
    return nil
  }

  /// Characters that end an address or need a closer look.
  private static let marks = ByteSet(" \"?\\")

  /// Parses the request that begins at this quote.
  static func request(_ line: Span<UInt8>, at quote: Int) -> Request? {
    let first = endOfColours(line, from: quote + 1)
    var place = first
    while place < line.count, line[place].isUpperCaseLetter || line[place] == UInt8(ascii: "-") { place += 1 }
    let method = first..<place
    guard place < line.count, line[place] == UInt8(ascii: " "), line.isMethod(method) else { return nil }
    let start = place + 1
    place = start
    var hasQuery = false
    while true {
      place = line.firstPlace(of: Self.marks, in: place..<line.count)
      guard place < line.count, line[place] != UInt8(ascii: " "), line[place] != UInt8(ascii: "\"") else { break }
      if line[place] == UInt8(ascii: "?") { hasQuery = true }
      // An escaped quote is part of the address.
      let isEscape = line.hasText("\\\"", at: place) || line.hasText("\\\\", at: place)
      place += isEscape ? 2 : 1
    }
    let end = place
    guard end > start else { return nil }
    let isWhole = hasQuery || (end < line.count && line[end] == UInt8(ascii: " "))
    return Request(method: method, target: start..<end, isWhole: isWhole, end: line.endOfQuoted(from: end) + 1)
  }

  /// Skips a terminal's colour codes, which Flask's own server writes before the method.
  private static func endOfColours(_ line: Span<UInt8>, from start: Int) -> Int {
    var place = start
    while line.hasText("\u{1B}[", at: place), let end = line.firstPlace(of: UInt8(ascii: "m"), from: place) {
      place = end + 1
    }
    return place
  }

  private static func read(_ line: Span<UInt8>, _ request: Request, quote: Int) -> AccessLogReading? {
    var place = request.end
    guard let status = line.status(line.word(&place)) else { return nil }
    guard request.isWhole else { return (200..<400).contains(status) ? nil : .remark }
    let method = line.method(request.method)
    var sizeBytes: Int64?
    if method == .put || method == .get, status != 0 {
      let (received, sent) = bodies(line, place, isEnvoy: hasDate(line, before: quote))
      sizeBytes = AccessLogLine.size(method, status, received: received, sent: sent)
    }
    return AccessLogReading(method, status, sizeBytes: sizeBytes, target: request.target, in: line)
  }

  /// The sizes of the two bodies, from the fields after the status. Most programs write the answer's size there. Envoy
  /// writes one or more words about the response first, and then both sizes.
  private static func bodies(_ line: Span<UInt8>, _ start: Int, isEnvoy: Bool) -> (received: Int64?, sent: Int64?) {
    var place = start
    let first = line.word(&place)
    if let sent = line.decimal(first) { return (nil, sent) }
    guard isEnvoy else { return (nil, nil) }
    while place < line.count {
      let word = line.word(&place)
      if let received = line.decimal(word) { return (received, line.decimal(line.word(&place))) }
      if !word.isEmpty, line[word.lowerBound] == UInt8(ascii: "\"") {
        place = line.endOfQuoted(from: word.lowerBound + 1) + 1
      }
    }
    return (nil, nil)
  }

  /// Whether a time like `[2026-12-21T05:44:18.100Z]` precedes the request.
  private static func hasDate(_ line: Span<UInt8>, before quote: Int) -> Bool {
    guard quote >= 2, line[quote - 2] == UInt8(ascii: "]") else { return false }
    var start = quote - 2
    while start > 0, line[start] != UInt8(ascii: "[") { start -= 1 }
    return start + 5 < quote && line[start + 4].isDigit && line[start + 5] == UInt8(ascii: "-")
  }

  /// `"-" 400` or `"\x16\x03\x01" 400` after the time: a connection that sent no request. Such a connection has no success.
  private static func isNoRequest(_ line: Span<UInt8>, quote: Int, end: Int) -> Bool {
    guard quote >= 2, line[quote - 2] == UInt8(ascii: "]") else { return false }
    var place = end + 1
    guard let status = line.status(line.word(&place)) else { return false }
    return !(200..<400).contains(status)
  }
}

/// NginxProxyManager: `[TIME] CACHE UPSTREAM STATUS - METHOD SCHEME HOST "/address" [Client ADDRESS] [Length BYTES] …`,
/// or the same without CACHE and UPSTREAM.
enum ProxyManagerLog {
  /// Reads the line if the quotes that begin at `quote` contain the address.
  static func read(_ line: Span<UInt8>, quote: Int, end: Int) -> AccessLogReading? {
    guard line.hasText(" [Client ", at: end + 1), var place = line.endOfTime() else { return nil }
    var status: Int?
    var method = line.word(&place)
    // The status sent to the client is the last one, and a dash follows it.
    while place < quote, status == nil || !line.isText("-", method) {
      if !line.isText("-", method) { status = line.status(method) }
      method = line.word(&place)
    }
    method = line.word(&place)
    guard let status else { return nil }
    guard place < quote, line.isMethod(method) else { return .remark }
    var sent: Int64?
    if let client = line.firstPlace(of: UInt8(ascii: "]"), from: end + 1), line.hasText(" [Length ", at: client + 1),
      let length = line.firstPlace(of: UInt8(ascii: "]"), from: client + 1)
    {
      sent = line.decimal(client + 10..<length)
    }
    let name = line.method(method)
    return AccessLogReading(
      name, status, sizeBytes: AccessLogLine.size(name, status, received: nil, sent: sent), target: quote + 1..<end,
      in: line)
  }
}
