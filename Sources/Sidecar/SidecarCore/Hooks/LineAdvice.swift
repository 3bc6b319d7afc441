import AccessLogs
import Primitives

/// Suggests the setting with which a hook could use a line that it has rejected.
package enum LineAdvice {
  /// The formats to try, the most specific first.
  private static let formats: [(name: String, format: AccessLogFormat)] = [
    ("combined", .combined), ("leasehold", .leasehold), ("haproxy", .haproxy), ("squid", .squid),
    ("bazel-remote", .bazelRemote), ("json", .json),
  ]

  /// `owner` is `CACHE=` or empty.
  package static func format(of example: String, _ owner: String) -> String {
    if example.hasPrefix("s3://") {
      return "--access-log must name a prefix with nothing but S3's access logs, as plain text"
    }
    guard let name = formatName(of: example) else {
      return "no known format has such lines: describe them by a pattern, such as "
        + "--sidecar-format '\(owner){_} {method} {uri} {status} {size}'"
    }
    return "these lines have the format \(name): start the sidecar with --sidecar-format \(owner)\(name)"
  }

  /// The format that reads this line as a request; nil if none does.
  package static func formatName(of example: String) -> String? {
    formats.first { path(of: example, $0.format) != nil }?.name
  }

  package static func prefix(of example: String, insteadOf prefix: String, _ owner: String) -> String {
    guard let likely = likelyPrefix(of: example, insteadOf: prefix) else {
      return "give the URL prefix before the key with --sidecar-strip \(owner)/PREFIX/"
    }
    return "start the sidecar with --sidecar-strip \(owner)\(likely), if that is the URL prefix"
  }

  /// The prefix that a line suggests: `/ccache/` for a request for `/ccache/ab/cd`, or `/build/cache/` if the
  /// configured `/cache/` is only a part of the path before the key. Nil if the line is not in a known format.
  package static func likelyPrefix(of example: String, insteadOf prefix: String) -> String? {
    guard let path = path(of: example, .auto) else { return nil }
    if prefix != "/", let known = path.firstRange(of: prefix) { return String(path[..<known.upperBound]) }
    guard let end = path.dropFirst().firstIndex(of: "/") else { return "/" }
    return String(path[...end])
  }

  /// The path that a line requests, if its format is known; otherwise the line itself.
  package static func request(in example: String) -> String { path(of: example, .auto) ?? example }

  private static func path(of example: String, _ format: AccessLogFormat) -> String? {
    let bytes = Array(example.utf8)
    guard case .request(let line)? = format.read(bytes.span) else { return nil }
    return line.path.text
  }
}
