import ArgumentParser
import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO

/// A value that knows whether the user has typed it.
package struct Defaulted: ExpressibleByArgument, Sendable {
  package let given: String?
  package let defaultValueDescription: String

  package init(standard: String) {
    given = nil
    defaultValueDescription = standard
  }

  package init(argument: String) {
    given = argument
    defaultValueDescription = argument
  }
}

/// What the entries of a folder are, for `scan`, `clean`, `watch`, `janitor` and `import`.
package struct FolderOptions: ParsableArguments, Sendable {
  @Option(help: ArgumentHelp(FolderSettings.help(of: "unit")))
  package var unit = Defaulted(standard: FolderSettings.Unit.file.text)
  @Option(
    help: ArgumentHelp("Never delete this path, or files and folders of this name (repeatable).", valueName: "glob"))
  package var exclude: [String] = []
  @Option(
    help: ArgumentHelp(
      "Also delete files with this name, even if they look like settings or temporary files (repeatable).",
      valueName: "glob"))
  package var include: [String] = []
  @Flag(
    name: .customLong("ignore-times"),
    help: "Treat a file's last write as its last use. Access times, change times and hard links are ignored.")
  package var ignoresTimes = false

  package init() {}

  /// The flags that the user has given, each with its value.
  package var flagGroups: [[String]] {
    var flags = unit.given.map { [["--unit", $0]] } ?? []
    flags += exclude.map { ["--exclude", $0] }
    flags += include.map { ["--include", $0] }
    return flags + (ignoresTimes ? [["--ignore-times"]] : [])
  }

  /// A warning for each `--exclude` that has protected nothing in any of these folders.
  package func warningsOfIdlePatterns(in folders: [(settings: FolderSettings, matched: Set<String>)]) -> [String] {
    let idle = exclude.filter { text in
      folders.allSatisfy { $0.matched.isDisjoint(with: $0.settings.patterns(ofExclusion: text)) }
    }
    return (folders.isEmpty ? [] : idle).map {
      """
      Warning: --exclude \($0.shellWord) matches nothing that could be deleted. A name such as `app` matches at \
      any depth, and a path such as `src/app` is relative to the cache's folder.
      """
    }
  }

  package func warningsOfIdlePatterns(after cleaners: [FolderCleaner]) -> [String] {
    warningsOfIdlePatterns(in: cleaners.map { ($0.folder.rules.settings, $0.report.matchedPatterns) })
  }

  /// Sets what the flags say. `others` are further settings by name.
  package func apply(to settings: inout FolderSettings, with others: [(key: String, value: String)] = [])
    throws(FolderSettings.Problem)
  {
    applyPatternsAndTimes(to: &settings)
    try settings.take((unit.given.map { [("unit", $0)] } ?? []) + others)
  }

  /// The same without the unit.
  package func applyPatternsAndTimes(to settings: inout FolderSettings) {
    settings.excluded += exclude
    settings.included += include
    settings.ignoresTimes = ignoresTimes
  }
}

/// The limits of space, for `clean` and `watch`.
package struct SpaceOptions: ParsableArguments, Sendable {
  @Option(
    help: ArgumentHelp(
      "If a folder is larger than this size, such as 100GB, delete its least recently used entries.", valueName: "size")
  )
  package var maxSize: String?
  @Option(
    help: ArgumentHelp(
      "Delete the least recently used entries while the disk has less free space than this, such as 10% or 50GB.",
      valueName: "size"))
  package var minFree: String?
  @Option(
    help: ArgumentHelp(
      "Delete the least recently used entries while the disk has fewer free inodes than this, such as 5%.",
      valueName: "percent"))
  package var minFreeInodes: String?

  var hasLimit: Bool { maxSize != nil || minFree != nil || minFreeInodes != nil }

  package init() {}
}

/// `FolderOptions` and `--set`, for `scan` and `clean`.
struct CleaningOptions: ParsableArguments {
  private static let names = [
    "exclude", "include", "tools", "delete-checkouts", "keep-folders", "ignore-times", "kernel",
  ]

  @OptionGroup var folder: FolderOptions
  @Option(help: ArgumentHelp("Another setting of a folder, such as tools=off (repeatable).", valueName: "name=value"))
  var set: [String] = []

  /// The flags that the user has given, each with its value.
  var flagGroups: [[String]] { folder.flagGroups + set.map { ["--set", $0] } }
  var words: [String] { Array(flagGroups.joined()) }

  /// The flags that decide what the entries are, each as one word.
  var flagsOfEntries: [String] {
    let values =
      [folder.unit.given.map { "--unit=\($0)" }].compactMap(\.self) + folder.include.map { "--include=\($0)" }
    return values + set.map { "--set=\($0)" } + (folder.ignoresTimes ? ["--ignore-times"] : [])
  }

  /// The folders of the user's watches are excluded, because only those know their pins.
  func settings(root: String) throws(CommandFailure) -> FolderSettings {
    let given = set.map { (key: String($0.prefix { $0 != "=" }), value: String($0.drop { $0 != "=" }.dropFirst())) }
    if let wrong = given.first(where: { !Self.names.contains($0.key) }) {
      throw CommandFailure(
        "--set \(wrong.key) is not known here; known are \(Self.names.joined(separator: ", "))", code: .usage)
    }
    var settings = FolderSettings(root: root)
    do { try folder.apply(to: &settings, with: given) } catch {
      throw CommandFailure("\(error.field): \(error.detail)", code: .usage)
    }
    settings.anchorExcludedPaths()
    settings.sweeps = .use
    settings.mayGroupSmallFolders = true
    settings.excluded += FolderKeeper.watchedFolders(below: root).map { "/" + $0 }
    return settings
  }
}
