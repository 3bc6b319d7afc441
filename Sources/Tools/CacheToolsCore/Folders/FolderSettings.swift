import Primitives
import SidecarCore

/// How a cache's folder is kept. These settings stand beside the cache's policy, but belong to the process that has the
/// folder. They are never stored, and the HTTP API cannot change them.
package struct FolderSettings: Hashable, Sendable {
  /// What an entry is.
  package enum Unit: Hashable, Sendable {
    case file
    /// A directory this many levels below the root.
    case depth(Int)
    /// A directory that holds a file of this name.
    case marker(String)

    package static let maxDepth = 32
    package static let forms = "file, depth=N or marker=NAME (examples: depth=1, marker=CACHEDIR.TAG)"

    package init?(_ text: String) {
      let value = String(text.drop { $0 != "=" }.dropFirst())
      if text == "file" {
        self = .file
      } else if text.hasPrefix("depth="), let depth = Int(value), (1...Self.maxDepth).contains(depth) {
        self = .depth(depth)
      } else if text.hasPrefix("marker="), !["", ".", ".."].contains(value), !value.contains("/") {
        self = .marker(value)
      } else {
        return nil
      }
    }
  }

  /// Whether the kernel reports use.
  package enum Kernel: String, Hashable, Sendable {
    /// Yes, but the cache counts as deaf on a file system that other machines may use.
    case auto
    case on
    case off
  }

  package struct Problem: Error, Hashable, Sendable {
    package var field: String
    package var detail: String

    package init(_ field: String, _ detail: String) { (self.field, self.detail) = (field, detail) }
  }

  package static let names = [
    "root", "unit", "layout", "exclude", "grace", "keep-folders", "adopt-every", "kernel", "sweeps", "ignore-times",
    "dry-run",
  ]

  package var root: String
  package var unit = Unit.file
  package var layout = "{key}"
  package var excluded: [String] = []
  package var graceMilliseconds: Int64 = 120_000
  /// Keeps folders that become empty, for a cache that does not create them itself.
  package var keepsFolders = false
  /// Nil if it follows from the TTL.
  package var adoptEveryMilliseconds: Int64?
  package var kernel = Kernel.auto
  package var ignoresSweeps = true
  package var ignoresTimes = false
  package var isDryRun = false

  package init(root: String) { self.root = root }

  /// Takes its own from a cache's settings, and ignores the others. Nil if there are none.
  package init?(among settings: [CachePolicy.Setting]) throws(Problem) {
    let own = settings.filter { Self.names.contains($0.key) }
    guard let first = own.first else { return nil }
    guard let root = own.first(where: { $0.key == "root" })?.value, !root.isEmpty else {
      throw Problem(first.key, "needs the cache's folder: give root")
    }
    self.root = Self.path(root[...])
    var given: Set<String> = []
    for (name, value) in own {
      guard given.insert(name).inserted else { throw Problem(name, "given twice; keep one") }
      try take(name, value)
    }
    if unit != .file, layout != "{key}" { throw Problem("layout", "directories have no layout: leave it out") }
  }

  private mutating func take(_ name: String, _ value: String) throws(Problem) {
    func valid<Value>(_ parsed: Value?, _ forms: String) throws(Problem) -> Value {
      guard let parsed else { throw Problem(name, "\"\(value)\" is not valid; write \(forms)") }
      return parsed
    }
    switch name {
    case "unit": unit = try valid(Unit(value), Unit.forms)
    case "layout": layout = value
    case "exclude": excluded = value.split(separator: "+").map(Self.path)
    case "grace": graceMilliseconds = try valid(DurationText.milliseconds(value), "a duration such as 30s or 2m")
    case "keep-folders": keepsFolders = try valid(Bool(value), "true or false")
    case "adopt-every": adoptEveryMilliseconds = try valid(Self.interval(value), "a duration from 1s on, such as 6h")
    case "kernel": kernel = try valid(Kernel(rawValue: value), "auto, on or off")
    case "sweeps": ignoresSweeps = try valid(["ignore": true, "use": false][value], "ignore or use")
    case "ignore-times": ignoresTimes = try valid(Bool(value), "true or false")
    case "dry-run": isDryRun = try valid(Bool(value), "true or false")
    default: break
    }
  }

  /// The value of `adopt-every`.
  package static func interval(_ text: String) -> Int64? {
    DurationText.milliseconds(text).flatMap { (1_000...CachePolicy.maxTTLMilliseconds).contains($0) ? $0 : nil }
  }

  /// In a path, the separators of the flag are percent-encoded.
  private static func path(_ text: Substring) -> String {
    String(text.replacing("%2C", with: ",").replacing("%2B", with: "+").replacing("%25", with: "%"))
  }
}
