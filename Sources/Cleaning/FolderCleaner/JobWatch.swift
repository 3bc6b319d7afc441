import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls

/// Sees which entries of a folder a command uses, so that the others can go afterwards.
package final class JobWatch {
  /// Why nothing may be deleted.
  package struct Failure: Error, CustomStringConvertible { package let description: String }

  private static let maxUsesBytes = 1 << 30

  package let cleaner: FolderCleaner
  /// The caches of which the command has used nothing.
  package private(set) var unusedCaches: [String] = []
  private let tracker: UseTracker
  /// Every file time from here on is the command's, and every earlier one is older.
  private let begunAt: Int64
  private var used: Set<UInt64> = []
  private var uses = JobUses()

  private var root: FolderRoot { cleaner.folder.root }
  private var usesFile: String { "\(root.path)/\(JobUses.fileName)" }

  /// The settings must count sweeps as use.
  package init(_ cleaner: FolderCleaner) throws(Failure) {
    let folder = cleaner.folder
    guard folder.root.mount.isLocal || folder.rules.settings.kernel == .on else {
      throw Failure(
        description: "it is on \(folder.root.mount.type), where the kernel may miss uses (--set kernel=on trusts it)")
    }
    do { tracker = try folder.beginTracking() } catch { throw Failure(description: "inotify cannot be used: \(error)") }
    for _ in folder.beginScan() {}
    folder.endScan()
    tracker.catchUp()
    (self.cleaner, begunAt) = (cleaner, wallMilliseconds() + 1)
    // Files get their times from a clock that lags by up to a tick.
    while Self.fileClockMilliseconds < begunAt { poll(nil, 0, 1) }
  }

  private static var fileClockMilliseconds: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME_COARSE, &time)
    return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
  }

  /// Must be called several times a second while the command runs.
  package func catchUp() {
    tracker.catchUp()
    for (key, change) in tracker.takeChanges() where change.isUse { used.insert(pathHash(key.array)) }
  }

  /// Chooses what is due, after the command has ended. With a TTL, what other jobs have used within it stays too.
  package func plan(ttlMilliseconds: Int64?) throws(Failure) {
    catchUp()
    if tracker.hasOverflowed {
      throw Failure(description: "the kernel has dropped events; raise fs.inotify.max_queued_events")
    }
    if tracker.unwatchedCount > 0 {
      throw Failure(description: "inotify has too few watches; raise fs.inotify.max_user_watches")
    }
    guard root.isCurrent else { throw Failure(description: "the command has replaced the folder") }
    cleaner.folder.endTracking()
    // A missing or damaged file says that everything was used now.
    let earlier =
      (try? WholeFile.read(usesFile, maxBytes: Self.maxUsesBytes).get()).flatMap(JobUses.init(decoding:)) ?? JobUses()
    let now = wallMilliseconds()
    var plan = JobPlan(begunAt: begunAt, now: now, ttlMilliseconds: ttlMilliseconds, earlierUses: earlier)
    for entry in FolderWalk(root, cleaner.folder.rules) where entry.protection == nil {
      plan.add(entry, wasOpened: used.contains(pathHash(entry.path)))
    }
    uses = plan.uses
    unusedCaches = plan.ignoredCaches.map(root.shown).sorted()
    cleaner.retention = root.retention(by: cleaner.folder.rules.settings, at: now)
    cleaner.retention.job = plan
  }

  /// Writes the last uses into the cache. Returns a description of the error, or nil.
  package func saveUses() -> String? { WholeFile.replace(usesFile, with: uses.encoded()) }
}
