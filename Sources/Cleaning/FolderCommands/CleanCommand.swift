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
      The files' timestamps decide what is unused. `clean` deletes only what is known to be a cache. It first \
      shows what it would delete, and asks for confirmation. A deletion cannot be undone. The exit code is 5 if a \
      limit was not reached, and 1 if something could not be read or deleted.

      With a command after --, `clean` runs that command, and then deletes what no such job has used within the TTL, \
      without asking. With --ttl 0, it deletes all that this job has not used. It exits with the command's exit \
      code. For a job of many steps, give --begin before the steps and --end after them.
      """)

  @Argument(help: ArgumentHelp("The caches' folders.", valueName: "dir"))
  var arguments: [String] = []
  @Flag(help: "Clean the caches of known tools that `scan` finds.")
  var all = false
  @Option(
    help: ArgumentHelp(
      "Delete what has been unused for this long (default: 7d, unless there is a limit). A job may give 0.",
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
  @Flag(name: [.short, .long], help: "Print only questions, warnings and errors.")
  var quiet = false
  @Flag(help: "Record in the background what the next steps of a job use.")
  var begin = false
  @Flag(help: "End the job that --begin has recorded, and delete what is unused, without asking.")
  var end = false
  @Option(
    help: ArgumentHelp("With --begin: stop recording if no --end has come after this time.", valueName: "duration"))
  var timeout = Defaulted(standard: "6h")
  /// `--begin` starts the `JobRecorder` with it.
  @Flag(help: .private)
  var record = false
  // ArgumentParser's debug build refuses a second list, so there the job's words follow the folders in the first.
  #if DEBUG
    var folders: [String] { arguments.dropLast(command.count) }
  #else
    @Argument(
      parsing: .postTerminator,
      help: ArgumentHelp(
        "The command to run, after --. The entries that it opens count as used.", valueName: "command"))
    var commandWords: [String] = []
    var folders: [String] { arguments }
  #endif

  /// The threads of a walk reserve this much.
  static let addressSpaceMiB = 512
  static let minOpenFiles = 32

  package init() {}

  /// The job's words as they were given, which need not be UTF-8.
  var command: [[UInt8]] { Invocation.wrappedWords }

  private var isJob: Bool { !command.isEmpty || begin || end || record }

  package func validate() throws {
    if command.isEmpty, (try? Invocation.arguments())?.last == "--" {
      throw ValidationError("no command follows --: name one, or leave -- out to clean by the files' times")
    }
    if [!command.isEmpty, begin, end].count(where: \.self) > 1 {
      throw ValidationError("give only one of --begin, --end and a command")
    }
    if timeout.given != nil, !begin { throw ValidationError("--timeout can only be used with --begin: leave it out") }
    if isJob, space.hasLimit {
      throw ValidationError(
        """
        with a job, only what the job uses decides what is kept: give --max-size, --min-free and \
        --min-free-inodes to a separate `leasehold clean`
        """)
    }
    if folders.isEmpty, !all { throw ValidationError("name a folder, or give --all for the caches of known tools") }
    let choosesEntries = !folders.isEmpty || !only.isEmpty || rules.folder.unit.given != nil
    if all, choosesEntries || isJob {
      throw ValidationError("--all finds the caches by itself: leave out the folders, --only, --unit and the job")
    }
    if !only.isEmpty, folders.count > 1 {
      throw ValidationError("--only is a path in one folder: name only that folder")
    }
  }

  package func run() throws {
    guard !isJob else { return try runJob() }
    let ttl = try Self.value("--ttl", self.ttl, "7d", Self.positiveDuration)
    try Self.checkProcessLimits()
    let maxBytes = try Self.value("--max-size", space.maxSize, "100GB") { ByteSizeText.bytes($0) }
    let wholeNumber: String = "a percentage must be a whole number"
    let minFree = try Self.value("--min-free", space.minFree, "10% or 50GB; \(wholeNumber)", FreeSpaceFloor.init(text:))
    let defaultTTL = space.hasLimit ? nil : Limits.defaultTTLMilliseconds
    var limits = CleaningRun.Limits(ttlMilliseconds: ttl ?? defaultTTL, maxBytes: maxBytes, minFree: minFree)
    limits.minFreeInodes = try Self.value("--min-free-inodes", space.minFreeInodes, "5%; \(wholeNumber)") { text in
      text.hasSuffix("%") ? FreeSpaceFloor(text: text) : nil
    }
    limits.sparesHiddenReads = true
    if folders.contains("") { throw CommandFailure("the name of a folder is empty", code: .usage) }
    let missing = roots.filter { realPath($0) == nil }
    let present = missing == roots ? roots : roots.filter { !missing.contains($0) }
    let cleaners = try all ? cleanersOfKnownCaches() : cleaners(of: present)
    if cleaners.isEmpty { return Console.complain("No cache of a known tool was found.") }
    for root in missing { Console.complain("Error: \(root.printable) cannot be found; the other folders are cleaned") }
    try CleanDialogue(options: self, run: CleaningRun(FolderCleaner.joined(cleaners, typedPaths: folders), limits))
      .run()
    if !missing.isEmpty { throw ExitCode.failure }
  }

  private func runJob() throws {
    // A mistake in the flags is not a problem of one folder.
    _ = try jobTTLMilliseconds()
    _ = try rules.settings(root: "/")
    let job = CleanJob(options: self)
    if begin { return try job.begin() }
    if end { return job.end() }
    guard record else { return try job.wrapCommand() }
    var recorder = JobRecorder(self)
    try recorder.run()
  }

  static func checkProcessLimits() throws(CommandFailure) {
    try ProcessLimits.require(addressSpaceMiB: addressSpaceMiB)
    try ProcessLimits.require(openFiles: minOpenFiles)
  }

  var form: ReportPrinter.Form { json ? .json : list ? .list : quiet ? .faults : .summary }

  /// The folders without links in their paths, and each only once.
  var roots: [String] {
    folders.filter { !$0.isEmpty }.map(resolvedPath).reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
  }

  /// This command with a remedy. It leaves out `--yes`, so that the user sees the preview.
  var remedyStep: @Sendable (Remedy, _ root: String) -> String {
    let values = [
      ("--ttl", ttl), ("--max-size", space.maxSize), ("--min-free", space.minFree),
      ("--min-free-inodes", space.minFreeInodes),
    ]
    let limits = values.compactMap { flag, value in value.map { [flag, $0] } }
    let flags = limits + rules.flagGroups + only.map { ["--only", $0] }
    let jobWords = command.isEmpty ? [] : ["--"] + command.map(\.pathText)
    let jobFlags = isJob && command.isEmpty ? [["--begin"]] : []
    return { remedy, root in
      let line = RemedyCommand("clean", root: root, flags: flags + jobFlags).text(of: remedy)
      return ([line] + jobWords.map(\.shellWord)).joined(separator: " ")
    }
  }

  /// The flags that `--begin` keeps for `--end`.
  var flagsOfRecorder: [String] {
    let values = rules.folder.exclude.map { "--exclude=\($0)" } + only.map { "--only=\($0)" }
    return rules.flagsOfEntries + values + (ttl.map { ["--ttl=\($0)"] } ?? []) + (dryRun ? ["--dry-run"] : [])
  }

  /// Nil for `--ttl 0`: only the uses of this job count, and none are saved.
  func jobTTLMilliseconds() throws -> Int64? {
    let given: Int64? = try Self.value("--ttl", ttl, "7d") { $0 == "0" ? 0 : DurationText.milliseconds($0) }
    return given == 0 ? nil : given ?? Limits.defaultTTLMilliseconds
  }

  func timeoutMilliseconds() throws -> Int64 {
    try Self.value("--timeout", timeout.defaultValueDescription, "6h", Self.positiveDuration) ?? 0
  }

  private static func positiveDuration(_ text: String) -> Int64? {
    DurationText.milliseconds(text).flatMap { $0 > 0 ? $0 : nil }
  }

  /// Checks all folders before anything is deleted.
  private func cleaners(of roots: [String]) throws -> [FolderCleaner] {
    try roots.map { root in
      try Self.refuseNesting(of: root, in: roots)
      return try cleaner(of: root)
    }
  }

  static func refuseNesting(of root: String, in roots: [String]) throws(CommandFailure) {
    guard let outer = roots.first(where: { $0 != root && root.path(below: $0) != nil }) else { return }
    throw CommandFailure("\(root) is inside \(outer): name only one of them", code: .usage)
  }

  func cleaner(of root: String) throws -> FolderCleaner {
    if isJob { try Self.checkProcessLimits() }
    if let keeper = FolderKeeper(of: root) { throw CommandFailure(keeper.refusal(toClean: root)) }
    var settings = try rules.settings(root: root)
    settings.onlyPaths = try only.map { try Self.path($0, in: settings) }
    return try cleaner(settings)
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
    settings.seesOnlyOpens = isJob
    let cleaner = try FolderCleaner(settings, progress: cleaningProgress)
    if !isJob, !settings.ignoresTimes { cleaner.tracedReads = dryRun ? .preview : .whenDue }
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
