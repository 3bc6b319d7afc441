import Glibc

/// Distinguishes the blobs in a cache's folder from the cache program's own files, by shell patterns:
///
/// | pattern | leaves out |
/// |---|---|
/// | `*.lock` | files with this name in any folder, and everything in folders with this name |
/// | `tmp/`, `/tmp/` | everything in a folder with this name: in any place, or only in the cache's own directory |
/// | `ab/*.txt` | this path from the cache's directory on; `*` does not match a slash |
package struct ProgramFiles: Sendable {
  private struct Pattern {
    var text: String
    /// Matches paths from the cache's directory on. Other patterns match each name in a path.
    var isPath: Bool
    /// Matches folders only.
    var isFolder: Bool
    /// Matches the file's own name only.
    var isFile = false

    init(_ pattern: String) {
      var text = pattern[...]
      isFolder = text.last == "/"
      if isFolder { text = text.dropLast() }
      isPath = text.contains("/")
      if text.first == "/" { text = text.dropFirst() }
      self.text = String(text)
    }
  }

  /// Files of ccache, sccache, Gradle and Bazel's disk cache: settings, statistics, locks, and files that are being
  /// written.
  private static let known = [
    "CACHEDIR.TAG", "ccache.conf", "gc.properties", "cache.properties", "stats*", "*.lock", "*.alive", "*.tmp",
    "*.tmp.*",
    "tmp.*", "*.part", "*.failed", ".sccachetmp*", ".sccache_check", ".nfs*", ".cleaned", "/tmp/", "/lock/", "/gc/",
    "/lost+found/",
  ]

  package static let standard = ProgramFiles()

  private let excluded: [Pattern]
  private let included: [Pattern]

  /// - Parameters:
  ///   - excluding: patterns to leave out in addition to the known ones.
  ///   - including: patterns of files that are always blobs.
  package init(excluding: [String] = [], including: [String] = []) {
    let known = Self.known.map { text in
      var pattern = Pattern(text)
      pattern.isFile = !pattern.isFolder
      return pattern
    }
    excluded = known + excluding.map(Pattern.init)
    included = including.map(Pattern.init)
  }

  /// Leaves out these patterns, and none of the known ones.
  init(only patterns: [String]) { (excluded, included) = (patterns.map(Pattern.init), []) }

  /// Whether the file with this path is not a blob.
  package func leavesOut(_ components: [[UInt8]]) -> Bool {
    let names = components.map { String(decoding: $0, as: UTF8.self) }
    return excluded.contains { Self.matches($0, names) } && !included.contains { Self.matches($0, names) }
  }

  private static func matches(_ pattern: Pattern, _ names: [String]) -> Bool {
    if pattern.isFile { return names.last.map { fnmatch(pattern.text, $0, 0) == 0 } ?? false }
    let folders = names.count - (pattern.isFolder ? 1 : 0)
    guard pattern.isPath else { return names.prefix(folders).contains { fnmatch(pattern.text, $0, 0) == 0 } }
    // A folder's path leaves out everything below it.
    return (0..<folders).contains { last in
      fnmatch(pattern.text, names[...last].joined(separator: "/"), FNM_PATHNAME) == 0
    }
  }

  /// Whether this file configures the cache program. Its deletion would change how the cache works.
  static func isConfiguration(_ components: [[UInt8]]) -> Bool { isConfiguration(path: [UInt8](names: components)) }

  static func isConfiguration(path: [UInt8]) -> Bool {
    // Spares a string for each digest.
    guard path.lastName.count <= "gc.properties".utf8.count else { return false }
    switch String(decoding: path.lastName, as: UTF8.self) {
    case "ccache.conf", "CACHEDIR.TAG", "gc.properties": return true
    case "stats":
      // ccache keeps statistics in the cache's directory and in folders with a name of one hex digit.
      return path.names.dropLast().allSatisfy { $0.count == 1 && Character(UnicodeScalar($0[0])).isHexDigit }
    default: return false
    }
  }
}
