import ArgumentParser
import FolderCleaner
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import SidecarCore

/// The signal handlers stop the cleaning through it.
let cleaningProgress = CleaningProgress()

struct CleanCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "clean", abstract: "Delete what is unused in these folders, once.",
    discussion: """
      The files' times decide what is unused. It shows what it would delete, and asks. A deletion cannot be undone. The exit \
      code is 5 if a limit was not reached, and 1 if something could not be read or deleted.

      With a command after --, it runs that command, and then deletes what the command has not used, without a question. The exit \
      code is the command's.
      """)

  @Argument(help: ArgumentHelp("The caches' folders.", valueName: "dir"))
  var folders: [String]
  @Option(
    help: ArgumentHelp(
      "Delete what has been unused for this long (default: 7d, unless there is a limit or a command).",
      valueName: "duration"))
  var ttl: String?
  @Option(
    help: ArgumentHelp("Delete the least recently used until each folder has at most this size.", valueName: "size"))
  var maxSize: String?
  @Option(help: ArgumentHelp("The same until this much of the disk is free: 10% or 50GB.", valueName: "size"))
  var minFree: String?
  @OptionGroup var rules: FolderOptions
  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false
  @Flag(help: "Show what would go, and delete nothing.")
  var dryRun = false
  @Flag(help: "Print JSON, one object for each folder.")
  var json = false
  /// The usage line has this order, and a flag after `--` would go to the job.
  @Argument(parsing: .postTerminator, help: "A job whose uses decide, after --.")
  var command: [String] = []

  func validate() throws {
    if command.isEmpty, (try? Leasehold.arguments())?.last == "--" {
      throw ValidationError("no command follows --: name one, or leave -- out to clean by the files' times")
    }
    if !command.isEmpty, maxSize != nil || minFree != nil {
      throw ValidationError(
        "with a command, its uses decide: give --max-size and --min-free to a separate `leasehold clean`")
    }
  }

  func run() throws {
    let ttl = try Self.value("--ttl", ttl, "7d") { DurationText.milliseconds($0).flatMap { $0 > 0 ? $0 : nil } }
    guard command.isEmpty else { return try CleanJob(options: self, ttlMilliseconds: ttl).run() }
    let floor = try Self.value("--min-free", minFree, "10% or 50GB", FreeSpaceFloor.init(text:))
    let limits = CleaningLimits(
      ttlMilliseconds: ttl ?? (maxSize == nil && floor == nil ? CachePolicy.defaultTTLMilliseconds : nil),
      maxBytes: try Self.value("--max-size", maxSize, "100GB") { ByteSizeText.bytes($0) }, minFreeBytes: floor?.bytes)
    let cleaners = try cleaners(of: folders)
    for cleaner in cleaners where !cleaner.seesReads {
      Console.complain(
        "\(cleaner.folder.root.path) is mounted with noatime, so its times do not show what is used. Nothing goes for its age, and a "
          + "limit takes the oldest files. --ignore-atime goes by the last write, and `leasehold watch` sees every use."
      )
    }
    let report = CleanReport(isJSON: json, write: Console.say)
    ProgressLine.show { limits.plan(cleaners) }
    if dryRun || !yes {
      ProgressLine.show { for cleaner in cleaners { cleaner.preview() } }
      let asks = !dryRun && cleaners.contains { $0.totals.going.entries > 0 || $0.totals.debrisCount > 0 }
      if dryRun || asks {
        (asks && json ? CleanReport(isJSON: false, write: Console.complain) : report).show(cleaners, isDone: false)
      }
      if dryRun { return }
      guard asks else { return try finish(cleaners, limits, report, isFruitless: false) }
      guard Console.asks("Delete them for good?") else {
        throw CommandFailure("nothing was deleted; answer y, or give --yes to delete without the question")
      }
    }
    Self.stopAtSignals()
    let isFruitless = ProgressLine.show { limits.delete(cleaners) }
    try finish(cleaners, limits, report, isFruitless: isFruitless)
  }

  /// The signals that stop the cleaning. Under `nohup`, a logout does not.
  static let stoppingSignals: [Int32] = {
    var action = sigaction()
    sigaction(SIGHUP, nil, &action)
    return [SIGINT, SIGTERM] + (action.__sigaction_handler.sa_handler == nil ? [SIGHUP] : [])
  }()

  /// The entry that is being deleted goes whole.
  static func stopAtSignals() {
    for number in stoppingSignals {
      signal(number) { _ in cleaningProgress.isStopped.store(true, ordering: .relaxed) }
    }
  }

  private func finish(_ cleaners: [FolderCleaner], _ limits: CleaningLimits, _ report: CleanReport, isFruitless: Bool)
    throws
  {
    report.show(cleaners, isDone: true)
    if cleaningProgress.isStopped.load(ordering: .relaxed) {
      Console.complain("interrupted: the caches are valid, and another run continues")
      throw ExitCode(128 + SIGINT)
    }
    let rest = "the rest is in use, protected or linked from elsewhere"
    for cleaner in cleaners {
      let (root, shortage) = (cleaner.folder.root.path, limits.shortage(of: cleaner))
      if cleaner.remainingBytes > limits.maxBytes ?? .max {
        throw CommandFailure(
          "\(root) still has \(Figures.bytes(cleaner.remainingBytes)): \(rest)", code: .limitNotReached)
      }
      let cause =
        isFruitless
        ? "the deletions have freed little: look for snapshots and links" : "other files fill it, or \(rest)"
      if shortage > 0 {
        throw CommandFailure("the disk of \(root) lacks \(Figures.bytes(shortage)); \(cause)", code: .limitNotReached)
      }
    }
    if cleaners.contains(where: { $0.totals.kept.groups.keys.contains { $0.explanation.mark == .fault } }) {
      throw ExitCode.failure
    }
  }

  /// Checks all folders before anything is deleted.
  func cleaners(of folders: [String]) throws -> [FolderCleaner] {
    let roots = folders.map(resolvedPath)
    return try roots.indices.filter { roots.firstIndex(of: roots[$0]) == $0 }.map { index in
      let root = roots[index]
      if folders[index].isEmpty { throw CommandFailure("the name of a folder is empty", code: .usage) }
      if let outer = roots.first(where: { $0 != root && root.path(below: $0) != nil }) {
        throw CommandFailure("\(root) is inside \(outer): name only one of them", code: .usage)
      }
      if let reason = Self.keeper(of: root) { throw CommandFailure(reason) }
      var settings = try rules.settings(root: root)
      (settings.isDryRun, settings.sweeps) = (dryRun, .use)
      settings.excluded += LocalWatch.all.compactMap { $0.root?.path(below: root).map { "/" + $0 } }
      return try FolderCleaner(settings, progress: cleaningProgress)
    }
  }

  /// Says why another process is in charge of this folder; nil if none is.
  static func keeper(of root: String) -> String? {
    let advice = "which knows its pins, uses and subscribers. `leasehold set ttl=…` or `size=…` makes it delete more"
    if let watch = LocalWatch.all.first(where: { $0.root.flatMap(root.path(below:)) != nil }) {
      return
        "\(root) is kept by `leasehold watch`, \(advice). If that has ended for good, run `leasehold watch --uninstall \(watch.root ?? root)`"
    }
    let kept = sequence(first: Array(root.utf8), next: \.parentPath).prefix { !$0.isEmpty }.map(\.pathText).first(
      where: RootGuard.hasBeenKept)
    return kept.map {
      "\(root) is kept by a janitor, \(advice). If that has ended for good, remove \($0)/\(FolderRules.trashName)"
    }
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
