import CommandSupport
import FolderCleaner
import FolderCommands
import FolderCore
import FolderIO
import HostSupport
import Janitors
import LeaseholdServiceSupport
import Primitives
import References
import SidecarCore
import TextFormats

/// Deletes what is due in new folders as `leasehold clean` does, before any data is written. Only what stays gets a lease.
enum FirstPass {
  enum Mode {
    case dryRun
    case asks
    case deletes
  }

  /// What the pass has done in one folder.
  struct Result {
    /// For `why`.
    let sentence: String
    /// It shows the folder before the deletions, after which a few strays might look like a project.
    let judgement: FolderJudgement?
  }

  /// Whether nothing needs these deletions as events, and the files' times can decide alone.
  static func applies(to folder: WatchedFolder) -> Bool {
    let policy = folder.setup.policy
    guard folder.isNew, folder.setup.folder?.layout == "{key}" else { return false }
    let hasOtherSubscribers = policy.subscribers.contains { $0 != JanitorProgram.subscriber(of: policy.name) }
    return !hasOtherSubscribers && policy.rules.isEmpty && !policy.refs.readsFiles
      && policy.share == nil && policy.emitRate == nil && policy.lateMilliseconds == 0
      && (policy.size?.minAgeMilliseconds ?? policy.freeSpace?.minAgeMilliseconds ?? 0) == 0
  }

  static func limits(of policy: CachePolicy) -> CleaningRun.Limits {
    CleaningRun.Limits(
      ttlMilliseconds: max(policy.ttlMilliseconds, Limits.minAdoptedLeaseMilliseconds),
      maxBytes: policy.size?.highBytes,
      minFree: policy.freeSpace)
  }

  struct Outcome {
    /// The folders whose deletions were shown, so that the watch has no preview to add.
    var shownRoots: Set<String> = []
    /// For each folder in which something was deleted, by root.
    var results: [String: Result] = [:]
  }

  /// All folders have the same policy. `sparesRunners` leaves their entries to the watch, which knows the containers' mounts.
  static func run(_ folders: [WatchedFolder], _ mode: Mode, sparesRunners: Bool, patterns: PatternCheck) throws
    -> Outcome
  {
    guard let policy = folders.first?.setup.policy else { return Outcome() }
    var settings = folders.compactMap(\.setup.folder)
    for index in settings.indices where sparesRunners { settings[index].cleansRunners = false }
    // A server may rely on each folder that is there at the first start.
    for index in settings.indices where settings[index].takesEveryName { settings[index].keepsFolders = true }
    // Where uses may come from other machines, the watch says so and lets nothing expire.
    let cleaners = try settings.map { try FolderCleaner($0, progress: cleaningProgress) }
      .filter { $0.folder.root.mount.isLocal || $0.folder.rules.settings.kernel == .on }
    for cleaner in cleaners { cleaner.unzip = ActionWalk.gunzip }
    let cleaning = CleaningRun(cleaners, limits(of: policy))
    var affected: [FolderCleaner] { cleaners.filter { $0.report.deleted.entries > 0 } }
    let steps = Dictionary(uniqueKeysWithValues: folders.map { ($0.root, $0.remedyStep) })
    let step: @Sendable (Remedy, String) -> String = { remedy, root in steps[root]?(remedy) ?? "" }
    func show(isDone: Bool) {
      for cleaner in affected {
        let root = cleaner.folder.root.path
        let preview = FolderPreview(cleaner, policy, isDone: isDone) { step($0, root) }
        for line in [preview.summary] + preview.lines { Console.say(line) }
      }
      if !affected.isEmpty { for shortfall in cleaning.shortfalls { Console.say(shortfall.sentence) } }
      for cleaner in cleaners { patterns.add(cleaner.folder.rules.settings, matched: cleaner.report.matchedPatterns) }
    }
    var shownRoots: Set<String> { Set(affected.map(\.folder.root.path)) }
    if mode != .deletes {
      ProgressLine.show { cleaning.preview(awaitsApproval: mode == .asks) }
      if affected.isEmpty { return Outcome() }
      show(isDone: false)
      guard mode == .asks else {
        Console.say(
          "That is what a first start does, without a trash. A start after this dry run keeps the leases of the dry "
            + "run, so it deletes some of these entries later, and shows its own preview.")
        return Outcome(shownRoots: shownRoots)
      }
      Console.say("These first deletions cannot be undone. With --grace, the entries are moved to the trash first.")
      guard WatchQuestion.ask(WatchQuestion.aboutFolders) else { throw WatchConsole.refusal }
      cleaning.approve()
    }
    for cleaner in cleaners { cleaner.judges = cleaner.folder.rules.settings.needsJudgement }
    CleaningSignals.handle()
    ProgressLine.show { cleaning.delete() }
    if mode == .asks {
      ReportPrinter(.headline, step: step, write: Console.say).show(affected, isDone: true)
    } else {
      show(isDone: true)
    }
    var results: [String: Result] = [:]
    for cleaner in affected {
      let root = cleaner.folder.root.path
      results[root] = Result(sentence: sentence(cleaner.report, policy), judgement: cleaner.judgement)
    }
    return Outcome(shownRoots: shownRoots, results: results)
  }

  private static func sentence(_ report: CleaningReport, _ policy: CachePolicy) -> String {
    let time = TimestampText.text(milliseconds: wallMilliseconds())
    let ttl = DurationText.text(milliseconds: policy.ttlMilliseconds)
    let forSpace = report.deleted.entries - report.expired.entries
    return """
      The first pass deleted \(report.deleted.text("entry")) at \(time): \(Figures.count(report.expired.entries)) \
      unused for \(ttl), and \(Figures.count(forSpace)) for space. Their names were not recorded. If this file \
      existed then, it was one of them.
      """
  }
}
