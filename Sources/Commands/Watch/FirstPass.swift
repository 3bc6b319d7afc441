import FolderCleaner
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

  /// All folders have the same policy. Returns a sentence for `why` about each in which something was deleted, by root.
  static func run(_ folders: [WatchedFolder], asks: Bool) throws -> [String: (sentence: String, fruitlessBytes: Int64)]
  {
    guard let policy = folders.first?.setup.policy else { return [:] }
    // Where uses may come from other machines, the watch says so and lets nothing expire.
    let cleaners = try folders.compactMap(\.setup.folder).map { try FolderCleaner($0, progress: cleaningProgress) }
      .filter { $0.folder.root.mount.isLocal || $0.folder.rules.settings.kernel == .on }
    let limits = CleaningLimits(
      ttlMilliseconds: max(policy.ttlMilliseconds, Limits.minAdoptedLeaseMilliseconds),
      maxBytes: policy.size?.highBytes,
      minFreeBytes: policy.freeSpace?.bytes)
    var affected: [FolderCleaner] { cleaners.filter { $0.totals.going.entries > 0 } }
    func show(isDone: Bool) {
      for preview in affected.map({ FolderPreview($0, policy, isDone: isDone) }) {
        for line in [preview.summary] + preview.lines { Console.say(line) }
      }
    }
    ProgressLine.show { limits.plan(cleaners) }
    if asks {
      ProgressLine.show { for cleaner in cleaners { cleaner.preview() } }
      if affected.isEmpty { return [:] }
      show(isDone: false)
      Console.say("These first deletions cannot be undone. With --grace, they go through the trash.")
      Console.say(WatchConsole.question)
      guard WatchConsole.awaitAnswer() else { throw WatchConsole.refusal }
    }
    CleanCommand.stopAtSignals()
    let isFruitless = ProgressLine.show { limits.delete(cleaners) }
    if asks { CleanReport(isJSON: false, write: Console.say).show(affected, isDone: true) } else { show(isDone: true) }
    return Dictionary(
      uniqueKeysWithValues: affected.map {
        ($0.folder.root.path, (sentence($0.totals, policy), isFruitless ? $0.totals.going.bytes : 0))
      })
  }

  private static func sentence(_ totals: CleaningTotals, _ policy: CachePolicy) -> String {
    let (time, ttl) = (
      TimestampText.text(milliseconds: wallMilliseconds()), DurationText.text(milliseconds: policy.ttlMilliseconds)
    )
    return
      "The first pass deleted \(Figures.count(totals.going.entries, "entry")) (\(Figures.bytes(totals.going.bytes))) at \(time): "
      + "\(Figures.count(totals.expired.entries)) unused for \(ttl), and \(Figures.count(totals.going.entries - totals.expired.entries)) for space. "
      + "It kept no names. If this file existed then, it was one of them."
  }
}
