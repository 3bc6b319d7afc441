import CommandSupport
import FolderCore
import Primitives

/// The command that cleans one row of `scan`, and nothing else.
struct CleanTarget {
  /// The TTL for downloads. Build results get the default of `--ttl`.
  static let downloadDays: Int64 = 30
  static let downloadFlags = ["--ttl", "\(downloadDays)d"]

  let root: String
  /// The path of the cache below the root; nil if the root is the cache.
  var only: String?
  var isBuildFolder = false
  /// Nothing shows that the row is a cache, so the command only looks.
  var isDryRun = false
  /// The flags of `scan` may name paths below another root.
  var takesFlags = true
  /// The absolute paths of the other rows inside this one.
  var excluded: [String] = []
  var holdsDownloads = false

  var place: String { only.map { "\(root)/\($0)" } ?? root }

  /// The arguments of `clean`. `flags` are those that `scan` was given.
  func words(with flags: [String]) -> [String] {
    var words = [root]
    // An option's value must not look like a flag.
    if let only { words += ["--only", only.hasPrefix("-") ? "./\(only)" : only] }
    if isBuildFolder { words += ["--unit", FolderSettings.Unit.projects.text] }
    words += excluded.flatMap { ["--exclude", $0] }
    if holdsDownloads { words += Self.downloadFlags }
    return words + (takesFlags ? flags : []) + (isDryRun ? ["--dry-run"] : [])
  }

  /// What `clean` makes of these arguments.
  func settings(_ options: CleaningOptions) throws(CommandFailure) -> FolderSettings {
    var settings = try options.settings(root: root)
    settings.onlyPaths = only.map { [FolderPath($0.utf8)] } ?? []
    if isBuildFolder { settings.unit = .projects }
    settings.excluded += excluded.compactMap { $0.path(below: root) }.map { "/" + $0 }
    return settings
  }
}
