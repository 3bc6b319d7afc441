import Primitives

/// The format of a log line.
///
/// | name | lines |
/// |---|---|
/// | `leasehold` | `$request_method $status $content_length $uri`, the format recommended for nginx's `log_format` |
/// | `combined` | the common and combined formats of Apache, nginx, Varnish and Traefik; Envoy; NginxProxyManager |
/// | `squid` | Squid's native format |
/// | `haproxy` | HAProxy's `option httplog` (also `clf`) and `option httpslog` |
/// | `bazel-remote` | the log of bazel-remote, HTTP and gRPC lines |
/// | `json` | one object per line, with the usual field names; MinIO's audit records |
/// | `auto` | any of these, detected for each line |
/// | any text with braces | a custom pattern: `{method} {status} {size} {uri}`, with `{_}` for ignored text |
///
/// Text that a journal, a container's log or docker's JSON puts around a line is removed.
package enum AccessLogFormat: Hashable, Sendable {
  case leasehold
  case combined
  case squid
  case haproxy
  case bazelRemote
  case json
  case auto
  case pattern(AccessLogPattern)

  private static let known: [(name: String, format: AccessLogFormat)] = [
    ("auto", .auto), ("leasehold", .leasehold), ("combined", .combined), ("common", .combined),
    ("varnishncsa", .combined), ("squid", .squid), ("haproxy", .haproxy), ("bazel-remote", .bazelRemote),
    ("json", .json),
  ]

  package static let names = known.map(\.name)

  package struct Problem: Error, Hashable, CustomStringConvertible {
    package var description: String
  }

  package init(_ text: String) throws(Problem) {
    if let known = Self.known.first(where: { $0.name == text }) {
      self = known.format
      return
    }
    guard text.contains("{") else {
      throw Problem(
        description: "'\(text)' is none of \(Self.names.joined(separator: ", ")), nor a pattern with {method}, "
          + "{status} and {uri} or {path}")
    }
    do throws(AccessLogPattern.Problem) { self = .pattern(try AccessLogPattern(text)) } catch {
      throw Problem(description: "the pattern '\(text)' cannot be used: \(error.description)")
    }
  }

  /// Maximum number of nested logs, such as docker's log around the journal's around a line.
  private static let maxWrappers = 3

  /// Nil for a line that does not have this format.
  package func read(_ line: Span<UInt8>) -> AccessLogReading? { read(line, wrappers: 0) }

  private func read(_ line: Span<UInt8>, wrappers: Int) -> AccessLogReading? {
    // A pattern may describe the JSON text itself. All other formats could match text inside an object's strings.
    if case .pattern(let pattern) = self, let reading = pattern.read(line) { return reading }
    guard let start = JSONLog.startOfObject(line), let content = JSONLog.read(line, from: start) else {
      return readPlain(line)
    }
    switch (content, self) {
    case (.reading(let reading), .json), (.reading(let reading), .auto): return reading
    case (.reading, _): return nil
    case (.text, _) where wrappers == Self.maxWrappers: return nil
    case (.text(let text), .json): return Self.auto.read(text.span, wrappers: wrappers + 1)
    case (.text(let text), _): return read(text.span, wrappers: wrappers + 1)
    }
  }

  /// Reads a line that is not JSON.
  private func readPlain(_ line: Span<UInt8>) -> AccessLogReading? {
    switch self {
    case .leasehold: WordLog.read(line, .leasehold)
    case .combined: RequestLineLog.read(line)
    case .squid: WordLog.read(line, .squid)
    case .haproxy: HAProxyLog.read(line) ?? HAProxyLog.readCommon(line)
    case .bazelRemote: WordLog.read(line, .bazelRemote)
    case .json, .pattern: nil
    case .auto: Self.readAny(line)
    }
  }

  private static func readAny(_ line: Span<UInt8>) -> AccessLogReading? {
    guard let quote = line.firstPlace(of: UInt8(ascii: "\""), from: 0) else {
      return WordLog.read(line) ?? HAProxyLog.read(line)
    }
    // Text after a quote may come from a client, so the formats without quotes are only looked for before it.
    return RequestLineLog.read(line) ?? HAProxyLog.read(line) ?? WordLog.read(line, before: quote)
  }
}
