import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls

/// Sees which entries of a folder a command uses, so that the others can go afterwards.
package final class JobWatch {
  /// Why nothing may be deleted.
  package struct Doubt: Error, CustomStringConvertible { package let description: String }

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
  package init(_ cleaner: FolderCleaner) throws(Doubt) {
    let folder = cleaner.folder
    guard folder.root.mount.isLocal || folder.rules.settings.kernel == .on else {
      throw Doubt(
        description: "it is on \(folder.root.mount.type), where the kernel may miss uses (--set kernel=on trusts it)")
    }
    do { tracker = try folder.beginTracking() } catch { throw Doubt(description: "inotify cannot be used: \(error)") }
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
  package func plan(ttlMilliseconds: Int64?) throws(Doubt) {
    catchUp()
    if tracker.hasOverflowed {
      throw Doubt(description: "the kernel has dropped events; raise fs.inotify.max_queued_events")
    }
    if tracker.unwatchedCount > 0 {
      throw Doubt(description: "inotify has too few watches; raise fs.inotify.max_user_watches")
    }
    guard root.isCurrent else { throw Doubt(description: "the command has replaced the folder") }
    cleaner.folder.endTracking()
    // A missing or damaged file says that everything was used now.
    let earlier =
      (try? WholeFile.read(usesFile, maxBytes: Self.maxUsesBytes).get()).flatMap(JobUses.init(decoding:)) ?? JobUses()
    let now = wallMilliseconds()
    var caches: [FolderPath: (isUsed: Bool, due: [UInt64])] = [:]
    for entry in FolderWalk(root, cleaner.folder.rules) where entry.protection == nil {
      // A tool reads the stamps of its build folder without building, so only the units in it show a use.
      if entry.membership?.isBuildFolder == true, entry.membership?.isScattered == true { continue }
      let (name, cache) = (pathHash(entry.path), cache(of: entry))
      // The kernel does not report a new hard link.
      let isUsed = used.contains(name) || max(entry.times.changed, entry.times.accessed) >= begunAt
      let lastUse = isUsed ? now : min(now, earlier.times[name] ?? now)
      uses.times[name] = lastUse
      if caches[cache] == nil { caches[cache] = (false, []) }
      if isUsed { caches[cache]?.isUsed = true }
      if !isUsed, lastUse <= now - (ttlMilliseconds ?? 0) { caches[cache]?.due.append(name) }
    }
    unusedCaches = caches.filter { !$0.value.isUsed }.keys.map(root.shown).sorted()
    cleaner.choice = .init(unused: (Set(caches.values.filter(\.isUsed).flatMap(\.due)), begunAt))
  }

  /// In `~/.cache`, the folder of an unknown program is a cache of its own.
  private func cache(of entry: FolderEntry) -> FolderPath {
    entry.tool?.path ?? (entry.isDirectory && !cleaner.folder.rules.hasDirectories ? entry.path : [])
  }

  /// Writes the last uses into the cache. Returns a description of the error, or nil.
  package func saveUses() -> String? { WholeFile.replace(usesFile, with: uses.encoded()) }
}
