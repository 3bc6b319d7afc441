import Primitives

/// Collects the fields of a JSON line that describe a request.
struct JSONLogFields {
  /// The meaning of a field, according to the names in common use.
  enum Name: Hashable {
    case method
    /// The request's address. If there are several, the one with the highest rank is closest to what the client sent.
    case target(rank: Int)
    /// `GET /a HTTP/1.1`, or an object with more fields.
    case request
    case status
    case sent
    case received
    /// A whole line of another log.
    case text
    /// An object with more fields.
    case container

    /// Whether an object under this name contains more fields.
    var holdsFields: Bool {
      switch self {
      case .container, .request, .target: true
      default: false
      }
    }
  }

  private var method: Range<Int>?
  private var target: Range<Int>?
  private var targetRank = 0
  private var status: Int?
  private var sent: Int64?
  private var received: Int64?
  private(set) var text: Range<Int>?
  /// Whether any field describes a request, even if its value is empty.
  private var hasRequest = false

  mutating func take(_ name: Name, _ value: Range<Int>, in line: Span<UInt8>) {
    switch name {
    case .method:
      method = value
      hasRequest = true
    case .target(let rank): take(target: value, rank: rank)
    case .request:
      take(request: value, in: line)
      hasRequest = true
    case .status: status = line.status(value) ?? status
    case .sent: sent = line.decimal(value) ?? sent
    case .received: received = line.decimal(value) ?? received
    case .text: text = text ?? value
    case .container: break
    }
  }

  private mutating func take(target value: Range<Int>, rank: Int) {
    guard rank > targetRank, !value.isEmpty else { return }
    target = value
    targetRank = rank
  }

  private static let requestRank = 3

  private mutating func take(request value: Range<Int>, in line: Span<UInt8>) {
    var place = value.lowerBound
    let first = line.word(&place)
    guard first.upperBound < value.upperBound else { return take(target: value, rank: Self.requestRank) }
    guard line.isMethod(first) else { return }
    let address = line.word(&place)
    // Without the protocol after it, the address may be truncated.
    guard address.upperBound < value.upperBound else { return }
    method = method ?? first
    take(target: address, rank: Self.requestRank)
  }

  /// Nil if a field is missing. The line then is not from an access log, or uses other names.
  func reading(in line: Span<UInt8>) -> AccessLogReading? {
    guard let status else { return nil }
    guard let method, let target, line.isMethod(method) else {
      // nginx also logs requests that it could not parse.
      return hasRequest && status >= 400 ? .remark : nil
    }
    let name = line.method(method)
    return AccessLogReading(
      name, status, sizeBytes: AccessLogLine.size(name, status, received: received, sent: sent), target: target,
      in: line)
  }
}

extension JSONLogFields.Name {
  /// Compared exactly, because other fields contain client data under names that clients choose (`request_Method`).
  private static let names: [(StaticString, Self)] = [
    // nginx's variables, Caddy, Envoy, Istio
    ("method", .method), ("request_method", .method), ("status", .status), ("status_code", .status),
    ("response_code", .status), ("request_uri", .target(rank: 4)), ("uri", .target(rank: 2)), ("url", .target(rank: 2)),
    ("path", .target(rank: 1)), ("request_path", .target(rank: 2)), ("request", .request), ("size", .sent),
    ("body_bytes_sent", .sent), ("bytes_sent", .sent), ("response_size", .sent), ("bytes_read", .received),
    ("bytes_received", .received), ("content_length", .received), ("request_line", .request),
    // Traefik
    ("RequestMethod", .method), ("RequestPath", .target(rank: 4)), ("DownstreamStatus", .status),
    ("DownstreamContentSize", .sent), ("RequestContentSize", .received), ("RequestLine", .request),
    // Google Cloud load balancers, and programs that use camel case
    ("httpRequest", .container), ("requestMethod", .method), ("requestUrl", .target(rank: 4)),
    ("requestUri", .target(rank: 4)), ("statusCode", .status), ("responseSize", .sent), ("requestSize", .received),
    // The Elastic Common Schema, nested or with dots
    ("http", .container), ("response", .container), ("http.request.method", .method),
    ("http.response.status_code", .status), ("http.response.body.bytes", .sent), ("http.request.body.bytes", .received),
    ("url.original", .target(rank: 4)), ("url.path", .target(rank: 2)), ("original", .target(rank: 4)),
    // Log lines in a field: docker and Kubernetes, the journal, collectors
    ("log", .text), ("MESSAGE", .text), ("message", .text), ("msg", .text), ("line", .text), ("_raw", .text),
  ]

  private static let namesByLength: [[(StaticString, Self)]] = {
    let longest = names.map { $0.0.utf8CodeUnitCount }.max() ?? 0
    return (0...longest).map { length in names.filter { $0.0.utf8CodeUnitCount == length } }
  }()

  init?(_ line: Span<UInt8>, _ name: Range<Int>) {
    guard name.count < Self.namesByLength.count else { return nil }
    for (text, field) in Self.namesByLength[name.count] where line.hasText(text, at: name.lowerBound) {
      self = field
      return
    }
    return nil
  }
}
