import ArgumentParser
import FolderCore
import FolderIO

/// What an entry is, for `clean` and `scan`.
struct FolderOptions: ParsableArguments {
  private static let names = [
    "exclude", "include", "tools", "delete-checkouts", "keep-folders", "ignore-times", "kernel",
  ]

  @Option(
    help: "What an entry is: a file, a directory at depth=N or with marker=NAME, or the build folders of projects.")
  var unit = "file"
  @Option(
    help: ArgumentHelp("Never delete this path, or files and folders of this name (repeatable).", valueName: "glob"))
  var exclude: [String] = []
  @Flag(help: "The last write counts as the last use. Reads do not count.")
  var ignoreAtime = false
  @Option(help: ArgumentHelp("Another setting of a folder, such as tools=off (repeatable).", valueName: "name=value"))
  var set: [String] = []

  /// The flags that are not the defaults.
  var words: [String] {
    (unit == "file" ? [] : ["--unit", unit]) + exclude.flatMap { ["--exclude", $0] } + set.flatMap { ["--set", $0] }
      + (ignoreAtime ? ["--ignore-atime"] : [])
  }

  func settings(root: String) throws -> FolderSettings {
    let given = set.map { (key: String($0.prefix { $0 != "=" }), value: String($0.drop { $0 != "=" }.dropFirst())) }
    if let wrong = given.first(where: { !Self.names.contains($0.key) }) {
      throw CommandFailure(
        "--set \(wrong.key) is not known here; known are \(Self.names.joined(separator: ", "))", code: .usage)
    }
    var settings = FolderSettings(root: root)
    (settings.excluded, settings.ignoresTimes) = (exclude, ignoreAtime)
    do { try settings.take([("unit", unit)] + given) } catch {
      throw CommandFailure("\(error.field): \(error.detail)", code: .usage)
    }
    settings.anchorExcludedPaths()
    return settings
  }
}
