import Primitives
import ToolProfiles

/// How a cache's folder is kept. These settings stand beside the cache's policy, but belong to the process that has the
/// folder. The HTTP API cannot change them.
package struct FolderSettings: Hashable, Sendable {
  /// What an entry is.
  package enum Unit: Hashable, Sendable {
    case file
    /// A directory this many levels below the root.
    case depth(Int)
    /// A directory that holds a file of this name.
    case marker(String)
    /// A build folder that a profile knows, in a tree of sources.
    case projects

    private static let maxDepth = 32

    package init?(_ text: String) {
      let value = String(text.drop { $0 != "=" }.dropFirst())
      if text == "file" || text == "projects" {
        self = text == "file" ? .file : .projects
      } else if text.hasPrefix("depth="), let depth = Int(value), (1...Self.maxDepth).contains(depth) {
        self = .depth(depth)
      } else if text.hasPrefix("marker="), !["", ".", ".."].contains(value), !value.contains("/") {
        self = .marker(value)
      } else {
        return nil
      }
    }

    package var text: String {
      switch self {
      case .file: "file"
      case .projects: "projects"
      case .depth(let depth): "depth=\(depth)"
      case .marker(let name): "marker=\(name)"
      }
    }
  }

  /// Whether the kernel reports use. With `auto`, nothing expires on a file system that other machines may use.
  package enum Kernel: String, Sendable { case auto, on, off }

  /// Whether an ordered read of the whole folder counts as use. With `auto`, it does if it may be a build.
  package enum Sweeps: String, Sendable { case auto, ignore, use }

  /// Whether profiles apply. With `auto`, an existing set-up deletes nothing that it would have kept without them.
  package enum Tools: String, Sendable { case auto, on, off }

  package struct Problem: Error, Hashable, Sendable {
    package var field: String
    package var detail: String

    package init(_ field: String, _ detail: String) { (self.field, self.detail) = (field, detail) }
  }

  package static let defaultGrace = Limits.defaultGrace
  package static let defaultHoldMilliseconds: Int64 = 600_000
  /// The value of `unit` that sets `takesEveryName`.
  package static let uploadsUnit = "uploads"

  package var root: String
  package var unit = Unit.file
  /// The user has given the unit, and so has said what the entries of an unknown folder are.
  package var hasExplicitUnit = false
  /// With `unit=uploads`: each file is an entry, and no name means anything.
  package var takesEveryName = false
  /// False where a folder of this name can only be an upload.
  package var mayHaveLostAndFound = true
  /// Whether a small folder with a digest as its name, or a loose unit, can be one entry: nothing reports its single files.
  package var mayGroupSmallFolders = false
  /// Nil where the present content decides, as for `clean`.
  package var judgement: FolderJudgement?
  /// If there are any, only the entries at and below these paths can go.
  package var onlyPaths: [FolderPath] = []
  /// The uses are what one command has opened.
  package var seesOnlyOpens = false
  /// Another process watches the folder, and would take each open for a use.
  package var opensNoEntries = false
  package var layout = "{key}"
  package var excluded: [String] = []
  package var included: [String] = []
  package var graceMilliseconds = DurationText.milliseconds(defaultGrace) ?? 0
  package var keepsFolders = false
  package var deletesCheckouts = false
  /// Whether the entries of a CI runner may go without `deletesCheckouts`. A process that stays sees the runner's jobs.
  package var cleansRunners = false
  /// See `holdMilliseconds(of:)`.
  package var holdMilliseconds: Int64?
  /// Nil if it follows from the TTL.
  package var adoptEveryMilliseconds: Int64?
  package var kernel = Kernel.auto
  package var sweeps = Sweeps.auto
  package var tools = Tools.auto
  /// The release whose rules the folder follows. `FolderSettings+Release.swift` says what that means.
  package var release = Release.current
  /// The sidecar knows what the narinfo files name. See `FolderRules.leavesToReferences`.
  package var hasNixReferences = false
  package var ignoresTimes = false
  /// Leaves out the folders below the root that have a trash, because their pins are not known here.
  package var sparesKeptFolders = false
  /// False for `clean` and `scan`, which know only the times of the files.
  package var hasLeases = true
  package var isDryRun = false
  /// Whether unknown files become entries. Only a separate janitor may go without, and deletes what was reported.
  package var adopts = true

  package init(root: String) { self.root = root }

  /// Whether the content of the folder has a say in what its entries are.
  package var needsJudgement: Bool { adopts && !takesEveryName && unit != .projects }

  /// The settings that a judgement depends on. With others, the folder is judged again.
  package var basisOfJudgement: String {
    "unit=\(hasExplicitUnit ? unit.text : ""),tools=\(tools == .off ? "off" : "on"),layout=\(layout)"
  }

  /// For this long after its last use, the entry is not deleted for space. Nil if that does not apply to it.
  package func holdMilliseconds(of entry: FolderEntry) -> Int64? {
    guard let membership = entry.membership, membership.mayBeOfJob else { return nil }
    let hasDefaultHold = membership.isOfRunner || deletesCheckouts
    return holdMilliseconds ?? (hasDefaultHold ? Self.defaultHoldMilliseconds : nil)
  }

  /// Whether `onlyPaths` covers this entry.
  package func selects(_ path: FolderPath) -> Bool { onlyPaths.isEmpty || onlyPaths.contains(where: path.isAtOrBelow) }

  /// Whether `onlyPaths` covers anything in this folder.
  func leads(through folder: FolderPath) -> Bool { selects(folder) || onlyPaths.contains { $0.isAtOrBelow(folder) } }

  /// Takes its own from a cache's settings, and ignores the others. A list grows by the new elements.
  package mutating func take(_ settings: [(key: String, value: String)]) throws(Problem) {
    var given: Set<String> = []
    for (name, value) in settings {
      guard let row = Self.rows.first(where: { $0.setting.name == name }) else { continue }
      guard given.insert(name).inserted || row.setting.kind == "list" else {
        throw Problem(name, "given twice; keep only one")
      }
      guard row.take(&self, value) else { throw Problem(name, "\"\(value)\" is not valid; write \(row.forms)") }
    }
    if given.contains("unit") { hasExplicitUnit = true }
    if unit == .projects, tools == .off {
      throw Problem("tools", "unit=projects needs the profiles of known tools: leave out tools=off")
    }
    if unit != .file, layout != "{key}" {
      throw Problem("layout", "directories have no layout: leave out layout, or use unit=file")
    }
  }
}
