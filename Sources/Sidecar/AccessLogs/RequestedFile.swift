import Primitives
import TextFormats

/// The file that the target of a request names. The target is the address as sent (`/cache//a%20b?x`,
/// `http://host/cache/a`), interpreted as web servers do.
enum RequestedFile: Hashable {
  /// The path without query and fragment, with escapes decoded, double slashes merged, and `.` and `..` resolved.
  case file(Bytes)
  /// `/`, `/folder/`, `*` or `host:443`.
  case notAFile
  /// The target has an invalid escape or a zero byte. Servers reject such requests.
  case malformed

  /// Characters that end a path or need a closer look.
  private static let marks = ByteSet("?#%/\0")

  package init(_ line: Span<UInt8>, _ range: Range<Int>) {
    guard let start = Self.startOfPath(line, range) else {
      self = .notAFile
      return
    }
    var end = start
    var isPlain = true
    while true {
      end = line.firstPlace(of: Self.marks, in: end..<range.upperBound)
      guard end < range.upperBound, line[end] != UInt8(ascii: "?"), line[end] != UInt8(ascii: "#") else { break }
      let needsResolving = line.hasText("//", at: end) || line.hasText("/.", at: end)
      if line[end] != UInt8(ascii: "/") || needsResolving { isPlain = false }
      end += 1
    }
    let path = line.copy(start..<end)
    if isPlain {
      self = path.last == UInt8(ascii: "/") ? .notAFile : .file(Bytes(path))
    } else if let decoded = PercentEncoding.decoded(path[...]), !decoded.contains(0) {
      self = Self.resolved(decoded).map { .file(Bytes($0)) } ?? .notAFile
    } else {
      self = .malformed
    }
  }

  /// The position after `scheme://host`; nil if there is no path.
  private static func startOfPath(_ line: Span<UInt8>, _ range: Range<Int>) -> Int? {
    guard let first = range.first else { return nil }
    if line[first] == UInt8(ascii: "/") { return first }
    guard let colon = line.firstPlace(of: UInt8(ascii: ":"), from: first), line.hasText("://", at: colon),
      let slash = line.firstPlace(of: UInt8(ascii: "/"), from: colon + 3), slash < range.upperBound
    else { return nil }
    return slash
  }

  /// Nil for a folder. `..` does not lead above the root.
  private static func resolved(_ path: [UInt8]) -> [UInt8]? {
    var resolved: [UInt8] = [UInt8(ascii: "/")]
    resolved.reserveCapacity(path.count)
    // Start of the last part of the path.
    var start = 1
    for byte in path.dropFirst() {
      if byte != UInt8(ascii: "/") {
        resolved.append(byte)
      } else if !removeDots(&resolved, from: start), start < resolved.count {
        resolved.append(byte)
      }
      if byte == UInt8(ascii: "/") { start = resolved.count }
    }
    return removeDots(&resolved, from: start) || start == resolved.count ? nil : resolved
  }

  /// Returns false if the last part is neither `.` nor `..`.
  private static func removeDots(_ path: inout [UInt8], from start: Int) -> Bool {
    let part = path[start...]
    guard part.count == 1 || part.count == 2, part.allSatisfy({ $0 == UInt8(ascii: ".") }) else { return false }
    let isParent = part.count == 2
    path.removeSubrange(start...)
    if isParent, start > 1 {
      path.removeLast()
      while path.last != UInt8(ascii: "/") { path.removeLast() }
    }
    return true
  }
}
