import FolderCleaner
import FolderCommands
import FolderCore
import HostSupport
import Janitors
import Primitives
import SidecarCore
import TextFormats

/// Deletes what is due in new folders as `leasehold clean` does, before any data is written. Only what stays gets a lease.
enum FirstPass {
  /// Whether nothing needs these deletions as events, and the files' times can decide alone.
  static func applies(to folder: WatchedFolder) -> Bool {
    let policy = folder.setup.policy
    guard folder.isNew, let settings = folder.setup.folder, !settings.isDryRun, settings.layout == "{key}" else {
      return false
    }
    return policy.subscribers == [JanitorProgram.subscriber(of: policy.name)] && policy.rules.isEmpty
      && !policy.refs.readsFiles
      && policy.share == nil && policy.emitRate == nil && policy.lateMilliseconds == 0
      && (policy.size?.minAgeMilliseconds ?? policy.freeSpace?.minAgeMilliseconds ?? 0) == 0
  }

  static func limits(of policy: CachePolicy) -> CleaningRun.Limits {
    CleaningRun.Limits(
      ttlMilliseconds: max(policy.ttlMilliseconds, Limits.minAdoptedLeaseMilliseconds),
      maxBytes: policy.size?.highBytes,
      minFree: policy.freeSpace)
  }

  /// All folders have the same policy. Returns a sentence for `why` about each in which something was deleted, by root.
  static func run(_ folders: [WatchedFolder], asks: Bool, patterns: PatternCheck) throws -> [String: (
    sentence: String, fruitlessBytes: Int64
  )] {
    guard let policy = folders.first?.setup.policy else { return [:] }
    // Where uses may come from other machines, the watch says so and lets nothing expire.
    let cleaners = try folders.compactMap(\.setup.folder).map { try FolderCleaner($0, progress: cleaningProgress) }
      .filter { $0.folder.root.mount.isLocal || $0.folder.rules.settings.kernel == .on }
    let cleaning = CleaningRun(cleaners, limits(of: policy))
    var affected: [FolderCleaner] { cleaners.filter { $0.report.deleted.entries > 0 } }
    func show(isDone: Bool) {
      for preview in affected.map({ FolderPreview($0, policy, isDone: isDone) }) {
        for line in [preview.summary] + preview.lines { Console.say(line) }
      }
      if !affected.isEmpty { for shortfall in cleaning.shortfalls { Console.say(shortfall.sentence) } }
      for cleaner in cleaners { patterns.add(cleaner.folder.rules.settings, matched: cleaner.report.matchedPatterns) }
    }
    if asks {
      ProgressLine.show { cleaning.preview(awaitsApproval: true) }
      if affected.isEmpty { return [:] }
      show(isDone: false)
      Console.say("These first deletions cannot be undone. With --grace, the entries are moved to the trash first.")
      guard WatchConsole.ask(WatchConsole.question) else { throw WatchConsole.refusal }
      cleaning.approve()
    }
    CleaningSignals.handle()
    ProgressLine.show { cleaning.delete() }
    if asks { ReportPrinter(.headline, write: Console.say).show(affected, isDone: true) } else { show(isDone: true) }
    var results: [String: (sentence: String, fruitlessBytes: Int64)] = [:]
    for cleaner in affected {
      let fruitlessBytes = cleaning.hasFreedLittle ? cleaner.report.deleted.bytes : 0
      results[cleaner.folder.root.path] = (sentence(cleaner.report, policy), fruitlessBytes)
    }
    return results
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
