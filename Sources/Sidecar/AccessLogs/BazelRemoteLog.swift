import Primitives
import TextFormats

/// The log of bazel-remote, with or without times.
///
/// HTTP lines are `METHOD STATUS ADDRESS PATH` in padded columns; the path ends in `cas/HASH` or `ac/HASH`. gRPC lines
/// are `GRPC CAS|AC METHOD HASH OK`, `GRPC BYTESTREAM READ|WRITE COMPLETED RESOURCE` and some others. They are
/// converted to the paths that the same blobs have over HTTP.
enum BazelRemoteLog {
  /// Reads the part after the status. The client's address may be missing, because it is empty for a Unix socket.
  static func readRequest(
    _ line: Span<UInt8>, _ method: AccessLogLine.Method, _ status: Int, _ start: Int
  ) -> AccessLogReading? {
    var place = start
    var path = line.word(&place)
    // `HTTP GET 200 http://…` is bazel-remote's own request to an upstream cache.
    if line.hasText("http", at: path.lowerBound) { return .remark }
    if !path.isEmpty, line[path.lowerBound] != UInt8(ascii: "/") { path = line.word(&place) }
    guard !path.isEmpty, line[path.lowerBound] == UInt8(ascii: "/") else { return nil }
    guard let slash = path.last(where: { line[$0] == UInt8(ascii: "/") }),
      let start = startOfBlob(line, path.lowerBound..<slash), slash + 1 < path.upperBound
    else { return .remark }
    var request = AccessLogLine(method: method, status: status, path: Bytes(line.copy(path)))
    request.instanceBytes = start - path.lowerBound
    return .request(request)
  }

  /// The position of the slash before the final `cas` or `ac`.
  private static func startOfBlob(_ line: Span<UInt8>, _ path: Range<Int>) -> Int? {
    for (kind, length) in [("/cas" as StaticString, 4), ("/ac", 3)]
    where path.count >= length && line.hasText(kind, at: path.upperBound - length) {
      return path.upperBound - length
    }
    return nil
  }

  // MARK: gRPC

  /// Reads the part after `GRPC`.
  static func readCall(_ line: Span<UInt8>, _ start: Int) -> AccessLogReading? {
    var place = start
    let service = line.word(&place)
    if line.isText("BYTESTREAM", service) { return readStream(line, place) }
    if line.isText("GETTREEREQUEST", service) { return readTree(line, place) }
    let isContent = line.isText("CAS", service)
    guard isContent || line.isText("AC", service) else { return .remark }
    let method = line.word(&place)
    var hash = line.word(&place)
    // NODEPSCHECK: an action result whose blobs were not checked.
    if line.isText("NODEPSCHECK", hash) { hash = line.word(&place) }
    guard isHash(line, hash) else { return .remark }
    let isDone = line.isText("OK", line.word(&place)) && place == line.count
    return blob(line, hash, isContent ? "/cas/" : "/ac/", line.method(method), status: isDone ? 200 : 404)
  }

  /// `READ COMPLETED RESOURCE`, `WRITE COMPLETED: RESOURCE` or `SKIPPED WRITE: RESOURCE`: a client uses a blob that
  /// exists.
  private static func readStream(_ line: Span<UInt8>, _ start: Int) -> AccessLogReading? {
    var place = start
    let first = line.word(&place)
    let second = line.word(&place)
    let resource = line.word(&place)
    let isDone = line.isText("COMPLETED", second) || line.isText("COMPLETED:", second)
    let isSkipped = line.isText("SKIPPED", first) && line.isText("WRITE:", second)
    guard isDone || isSkipped, place == line.count, let (hash, sizeBytes) = blob(line, resource) else { return .remark }
    return blob(line, hash, "/cas/", isDone && line.isText("READ", first) ? .get : .put, sizeBytes: sizeBytes)
  }

  /// `HASH OK` or `BLOB HASH ADDED OK`: directories sent to a client.
  private static func readTree(_ line: Span<UInt8>, _ start: Int) -> AccessLogReading? {
    var place = start
    var hash = line.word(&place)
    if line.isText("BLOB", hash) { hash = line.word(&place) }
    guard isHash(line, hash), line.hasText(" OK", at: line.count - 3) else { return .remark }
    return blob(line, hash, "/cas/", .get)
  }

  private static func blob(
    _ line: Span<UInt8>, _ hash: Range<Int>, _ kind: Bytes, _ method: AccessLogLine.Method, status: Int = 200,
    sizeBytes: Int64? = nil
  ) -> AccessLogReading {
    .request(
      AccessLogLine(method: method, status: status, sizeBytes: sizeBytes, path: kind + Bytes(line.copy(hash))))
  }

  /// Parses `…/blobs/HASH/SIZE` or `…/compressed-blobs/zstd/HASH/SIZE`, optionally followed by a name.
  private static func blob(_ line: Span<UInt8>, _ resource: Range<Int>) -> (hash: Range<Int>, sizeBytes: Int64)? {
    var start = resource.lowerBound
    var hash: Range<Int>?
    while start < resource.upperBound {
      let end = min(line.firstPlace(of: UInt8(ascii: "/"), from: start) ?? line.count, resource.upperBound)
      if let hash, let sizeBytes = line.decimal(start..<end) { return (hash, sizeBytes) }
      hash = isHash(line, start..<end) ? start..<end : nil
      start = end + 1
    }
    return nil
  }

  private static func isHash(_ line: Span<UInt8>, _ word: Range<Int>) -> Bool {
    guard (32...128).contains(word.count) else { return false }
    for place in word where PercentEncoding.hexValue(line[place]) == nil { return false }
    return true
  }

  /// Reads the part after `REMAP`: `AC HASH ASKED : INSTANCE => STORED`. With `--enable_ac_key_instance_mangling`, only this
  /// line names the result that an HTTP client uses. Like a redirect, it does not show that the result exists.
  static func readRemapping(_ line: Span<UInt8>, _ start: Int) -> AccessLogReading {
    var (place, last) = (start, start..<start)
    while place < line.count, case let word = line.word(&place), !word.isEmpty { last = word }
    return isHash(line, last) ? blob(line, last, "/ac/", .head, status: 307) : .remark
  }

  // MARK: Remarks

  /// Whether the line is about bazel-remote's own work and not a client's request, such as `S3 UPLOAD …`.
  /// `place` is the end of `word`.
  static func isRemark(_ line: Span<UInt8>, _ word: Range<Int>, _ place: Int) -> Bool {
    if line.isText("SKIP", word) { return line.hasText(" UPLOAD ", at: place) }
    guard line.isText("S3", word) || line.isText("AZBLOB", word) else { return false }
    return [" UPLOAD ", " DOWNLOAD ", " CONTAINS "].contains { line.hasText($0, at: place) }
  }
}
