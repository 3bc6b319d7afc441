import PKI
import Primitives
import References
import SidecarCore

/// Finds the path of a key's file below the cache's directory.
///
/// | written as | file of `cas/abcd` |
/// |---|---|
/// | `{key}` | `cas/abcd` |
/// | a template such as `v1/{key:0:2}/{key}` (`{key:START:LENGTH}` in bytes) | `v1/ca/cas/abcd` |
/// | `bazel-disk` (`bazel build --disk_cache`) | `cas/ab/abcd`; `blake3/cas/abcd` is `blake3/cas/ab/abcd` |
/// | `bazel-remote` (objects of bazel-remote's S3 backend) | `cas.v2/ab/abcd`; `ac/abcd` is `ac/ab/abcd` |
/// | `bazel-remote:raw`, `bazel-disk:raw` (with its `--disable_http_ac_validation`) | the same, but `ac/abcd` is `raw/ab/abcd` |
/// | `buildgrid` (its `disk-storage`) | `cas/objects/ab/cd` |
/// | `nginx` (`proxy_cache` with `levels=1:2`), `nginx:LEVELS` | `L/MM/…`: the MD5 of the key with levels from its end |
package struct JanitorLayout: Hashable, Sendable, CustomStringConvertible {
  /// The folder below the root to which a janitor moves files.
  package static let trashName = ".leasehold-trash"

  enum Part: Hashable, Sendable {
    case literal([UInt8])
    case key
    case slice(start: Int, length: Int)
  }

  enum Kind: Hashable, Sendable {
    case template([Part])
    /// The folders of `cas/…` and of `ac/…`.
    case bazel(contents: String, results: String)
    case buildgrid
    case nginx(levels: [Int])
  }

  /// The key has no path: it would leave the directory, or the layout has no place for it.
  package struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String

    package init(description: String) { self.description = description }
  }

  /// The longest file name on Linux file systems.
  private static let maxComponentBytes = 255

  /// bazel-remote compresses contents, which their folder's name shows.
  private static let namedKinds: [String: Kind] = [
    "bazel-disk": .bazel(contents: "cas", results: "ac"), "bazel-disk:raw": .bazel(contents: "cas", results: "raw"),
    "bazel-remote": .bazel(contents: "cas.v2", results: "ac"),
    "bazel-remote:raw": .bazel(contents: "cas.v2", results: "raw"), "buildgrid": .buildgrid,
    "nginx": .nginx(levels: [1, 2]),
  ]
  /// Bazel's disk cache has a folder of its own for each of the newer digest functions.
  private static let digestFolders = ["blake3", "gitsha1", "sha256tree"].map { Array($0.utf8) }

  let kind: Kind
  /// Names objects in a bucket, which are not bound by the rules of file systems.
  package var isForObjects = false
  /// The layout as the user has written it.
  package let description: String

  /// The server makes a folder and then the file in it. A folder that is removed in between would cost an upload.
  package var keepsFolders: Bool { kind == .buildgrid }

  package static let plain = JanitorLayout(kind: .template([.key]), description: "{key}")
  package static let diskCache = JanitorLayout(kind: .bazel(contents: "cas", results: "ac"), description: "bazel-disk")

  private init(kind: Kind, description: String) {
    self.kind = kind
    self.description = description
  }

  package init(_ text: String) throws(JanitorError) {
    description = text
    if let named = Self.namedKinds[text] {
      kind = named
    } else if text.hasPrefix("nginx:") {
      let levels = text.dropFirst(6).split(separator: ":", omittingEmptySubsequences: false).map { Int($0) ?? 0 }
      guard (1...3).contains(levels.count), levels.allSatisfy({ (1...2).contains($0) }) else {
        throw .layout(text, "give one to three directory levels, each 1 or 2, as in nginx:1:2")
      }
      kind = .nginx(levels: levels)
    } else {
      kind = .template(try Self.parse(text))
    }
  }

  private static func parse(_ text: String) throws(JanitorError) -> [Part] {
    var parts: [Part] = []
    var rest = Substring(text)
    while let open = rest.firstIndex(of: "{") {
      if open > rest.startIndex { parts.append(.literal(Array(rest[..<open].utf8))) }
      guard let close = rest[open...].firstIndex(of: "}") else { throw .layout(text, "a { without }") }
      let fields = rest[rest.index(after: open)..<close].split(separator: ":", omittingEmptySubsequences: false)
      if fields == ["key"] {
        parts.append(.key)
      } else if fields.count == 3, fields[0] == "key", let start = Int(fields[1]), let length = Int(fields[2]),
        (0...Limits.maxCacheKeyBytes).contains(start), (1...Limits.maxCacheKeyBytes).contains(length)
      {
        parts.append(.slice(start: start, length: length))
      } else {
        throw .layout(
          text, "only {key} and {key:START:LENGTH} are known, and bazel-disk, bazel-remote, buildgrid and nginx")
      }
      rest = rest[rest.index(after: close)...]
    }
    if !rest.isEmpty { parts.append(.literal(Array(rest.utf8))) }
    guard parts.contains(.key) else { throw .layout(text, "{key} is missing: two keys would share a file") }
    return parts
  }

  /// Returns the names from the cache's directory down to the file. Each of them is safe to open below the directory.
  package func components(of key: Bytes) throws(Refusal) -> [[UInt8]] {
    let components: [[UInt8]]
    switch kind {
    case .template(let parts): components = Self.split(try Self.fill(parts, with: key.array))
    case .bazel(let contents, let results):
      components = Self.bazel(Self.split(key.array), contents: contents, results: results)
    case .buildgrid: components = try Self.buildgrid(Self.split(key.array))
    case .nginx(let levels): components = Self.nginx(key, levels)
    }
    for component in components { try check(component) }
    guard components.count > 0 else { throw Refusal(description: "the key is empty") }
    guard isForObjects || components[0] != Array(Self.trashName.utf8) else {
      throw Refusal(description: "the key leads into the trash")
    }
    return components
  }

  private static func split(_ path: [UInt8]) -> [[UInt8]] {
    path.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map(Array.init)
  }

  private func check(_ component: [UInt8]) throws(Refusal) {
    if component.isEmpty { throw Refusal(description: "the key is absolute or has an empty component") }
    if component == [UInt8(ascii: ".")] || component == Array("..".utf8) {
      throw Refusal(description: "the key has a component . or ..")
    }
    if component.contains(0) { throw Refusal(description: "the key has a NUL byte") }
    if !isForObjects, component.count > Self.maxComponentBytes {
      throw Refusal(description: "the key has a component over 255 bytes")
    }
  }

  private static func fill(_ parts: [Part], with key: [UInt8]) throws(Refusal) -> [UInt8] {
    var path: [UInt8] = []
    for part in parts {
      switch part {
      case .literal(let bytes): path += bytes
      case .key: path += key
      case .slice(let start, let length):
        guard start + length <= key.count else { throw Refusal(description: "the key is too short for the layout") }
        path += key[start..<start + length]
      }
    }
    return path
  }

  /// `cas/HASH` is `cas/HA/HASH` on disk. A key that already has the folder stays as it is.
  private static func bazel(_ components: [[UInt8]], contents: String, results: String) -> [[UInt8]] {
    let start = startOfBazel(in: components)
    var components = components
    if components.count == start + 2, components[start + 1].count > 2 {
      components.insert(Array(components[start + 1].prefix(2)), at: start + 1)
    }
    if components[start] == Array("cas".utf8) {
      components[start] = Array(contents.utf8)
    } else if components[start] == Array("ac".utf8) {
      components[start] = Array(results.utf8)
    }
    return components
  }

  /// The place of the folder `cas` or `ac` in a key or a path: after that of a digest function, if there is one.
  static func startOfBazel(in components: [[UInt8]]) -> Int {
    components.count > 2 && digestFolders.contains(components[0]) ? 1 : 0
  }

  /// `cas/HASH` is `cas/objects/HA/SH` on disk. The results of actions are among these blobs. Entries that only carry
  /// references (`HASH.refs-1`) have no file, and are looked for beside the blob's.
  private static func buildgrid(_ components: [[UInt8]]) throws(Refusal) -> [[UInt8]] {
    let folder = Array("cas".utf8)
    guard components.count == 2, components[0] == folder,
      BazelDigest.isHash(components[1].prefix { $0 != UInt8(ascii: ".") })
    else {
      throw Refusal(
        description: "buildgrid has files for cas/HASH only (start leasehold reapi with --results-in-cas for the rest)")
    }
    return [folder, Array("objects".utf8), Array(components[1].prefix(2)), Array(components[1].dropFirst(2))]
  }

  private static func nginx(_ key: Bytes, _ levels: [Int]) -> [[UInt8]] {
    let name = MD5.hexDigest(of: key.array)
    var components: [[UInt8]] = []
    var end = name.count
    for level in levels {
      components.append(Array(name[end - level..<end]))
      end -= level
    }
    return components + [name]
  }
}

/// Errors that keep a janitor from working. Each description is a single line.
package enum JanitorError: Error, Hashable, Sendable, CustomStringConvertible {
  case layout(String, String)
  case directory(String, String)
  case user(String)
  case socket(String, String)
  /// The user may not open the event socket.
  case notPermitted(String)
  case subscription(String)

  package var description: String {
    switch self {
    case .layout(let text, let reason): "layout '\(text)': \(reason)"
    case .directory(let path, let reason): "\(path): \(reason)"
    case .user(let reason): reason
    case .socket(let path, let reason): "\(path): \(reason)"
    case .notPermitted(let reason), .subscription(let reason): reason
    }
  }
}
