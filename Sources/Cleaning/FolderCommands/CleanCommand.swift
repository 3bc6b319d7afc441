import ArgumentParser
import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls

package struct CleanCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "clean", abstract: "Delete what is unused in these folders, once.",
    usage: "\(Invocation.programName) clean <dir> ... | --all [--dry-run] [<options>] -- [<command> ...]",
    discussion: """
      The files' times decide what is unused. It deletes only what is known to be a cache, shows that first, and asks. A deletion \
      cannot be undone. The exit code is 5 if a limit was not reached, and 1 if something could not be read or deleted.

      With a command after --, it runs that command, and then deletes what the command has not used, without a question. The exit \
      code is the command's.
      """)

  @Argument(help: ArgumentHelp("The caches' folders.", valueName: "dir"))
  var folders: [String] = []
  @Flag(help: "Clean the caches of known tools that `scan` finds.")
  var all = false
  @Option(
    help: ArgumentHelp(
      "Delete what has been unused for this long (default: 7d, unless there is a limit or a command).",
      valueName: "duration"))
  var ttl: String?
  @OptionGroup var space: SpaceOptions
  @OptionGroup var rules: CleaningOptions
  @Option(help: ArgumentHelp("Delete nothing outside of this path in the folder (repeatable).", valueName: "path"))
  var only: [String] = []
  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false
  @Flag(help: "Show what would be deleted, and delete nothing.")
  var dryRun = false
  @Flag(help: "Show every entry, with the reason why it is deleted or kept.")
  var list = false
  @Flag(help: "Print JSON, one object for each folder.")
  var json = false
  /// A flag after `--` goes to the job.
  @Argument(parsing: .postTerminator, help: "A job whose uses decide, after --.")
  var command: [String] = []

  package init() {}

  package func validate() throws {
    if command.isEmpty, (try? Invocation.arguments())?.last == "--" {
      throw ValidationError("no command follows --: name one, or leave -- out to clean by the files' times")
    }
    if !command.isEmpty, space.maxSize != nil || space.minFree != nil {
      throw ValidationError(
        "with a command, its uses decide: give --max-size and --min-free to a separate `leasehold clean`")
    }
    if folders.isEmpty, !all { throw ValidationError("name a folder, or give --all for the caches of known tools") }
    let choosesEntries = !folders.isEmpty || !only.isEmpty || rules.folder.unit.given != nil
    if all, choosesEntries || !command.isEmpty {
      throw ValidationError("--all finds the caches by itself: leave out the folders, --only, --unit and the command")
    }
    if !only.isEmpty, folders.count > 1 {
      throw ValidationError("--only is a path in one folder: name only that folder")
    }
  }

  package func run() throws {
    let ttl = try Self.value("--ttl", ttl, "7d") { DurationText.milliseconds($0).flatMap { $0 > 0 ? $0 : nil } }
    guard command.isEmpty else { return try CleanJob(options: self, ttlMilliseconds: ttl).run() }
    let maxBytes = try Self.value("--max-size", space.maxSize, "100GB") { ByteSizeText.bytes($0) }
    let minFree = try Self.value("--min-free", space.minFree, "10% or 50GB", FreeSpaceFloor.init(text:))
    let defaultTTL = maxBytes == nil && minFree == nil ? Limits.defaultTTLMilliseconds : nil
    let limits = CleaningRun.Limits(ttlMilliseconds: ttl ?? defaultTTL, maxBytes: maxBytes, minFree: minFree)
    let cleaners = try all ? cleanersOfKnownCaches() : cleaners(of: folders)
    if cleaners.isEmpty { return Console.complain("No cache of a known tool was found.") }
    try CleanDialogue(options: self, run: CleaningRun(cleaners, limits)).run()
  }

  var form: ReportPrinter.Form { json ? .json : list ? .list : .summary }

  /// Checks all folders before anything is deleted.
  func cleaners(of folders: [String]) throws -> [FolderCleaner] {
    let roots = folders.map(resolvedPath)
    return try roots.indices.filter { roots.firstIndex(of: roots[$0]) == $0 }.map { index in
      let root = roots[index]
      if folders[index].isEmpty { throw CommandFailure("the name of a folder is empty", code: .usage) }
      if let outer = roots.first(where: { $0 != root && root.path(below: $0) != nil }) {
        throw CommandFailure("\(root) is inside \(outer): name only one of them", code: .usage)
      }
      if let reason = FolderKeeper.explanation(for: root) { throw CommandFailure(reason) }
      var settings = try rules.settings(root: root)
      settings.onlyPaths = try only.map { try Self.path($0, in: settings) }
      return try cleaner(settings)
    }
  }

  private func cleanersOfKnownCaches() throws -> [FolderCleaner] {
    var search = CacheSearch(rules, measuresUse: false)
    try search.addUsualPlaces()
    let targets = search.rows.filter { $0.tool != nil && $0.entries > 0 }.compactMap(\.target)
    return try targets.sorted { $0.place < $1.place }.map { try cleaner($0.settings(rules)) }
  }

  private func cleaner(_ settings: FolderSettings) throws -> FolderCleaner {
    var settings = settings
    settings.isDryRun = dryRun
    settings.seesOnlyOpens = !command.isEmpty
    let cleaner = try FolderCleaner(settings, progress: cleaningProgress)
    cleaner.detail = list ? .everything : json ? .decisions : .totals
    return cleaner
  }

  /// The value of `--only`, which is absolute or relative to the folder.
  private static func path(_ text: String, in settings: FolderSettings) throws(CommandFailure) -> FolderPath {
    let absolute = text.hasPrefix("/") ? text : "\(settings.root)/\(text)"
    guard !text.isEmpty, let path = settings.pathBelowRoot(absolute) else {
      throw CommandFailure("--only '\(text)' is not a path in \(settings.root)", code: .usage)
    }
    return FolderPath(path.utf8)
  }

  private static func value<Value>(_ flag: String, _ text: String?, _ example: String, _ parse: (String) -> Value?)
    throws -> Value?
  {
    guard let text else { return nil }
    guard let value = parse(text) else {
      throw CommandFailure("\(flag) '\(text)' is not valid (example: \(example))", code: .usage)
    }
    return value
  }
}
