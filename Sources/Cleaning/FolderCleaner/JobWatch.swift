import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls

/// Sees which entries of a folder a job uses, so that the others can be deleted afterwards.
package final class JobWatch {
  /// Why nothing may be deleted.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
  }

  package let cleaner: FolderCleaner
  private let tracker: UseTracker
  private var record: JobRecord

  /// The settings must count sweeps as use.
  package init(_ cleaner: FolderCleaner) throws(Failure) {
    let folder = cleaner.folder
    guard folder.root.mount.isLocal || folder.rules.settings.kernel == .on else {
      throw Failure("it is on \(folder.root.mount.type), where the kernel may miss uses (--set kernel=on trusts it)")
    }
    do { tracker = try folder.beginTracking() } catch { throw Failure("inotify cannot be used: \(error)") }
    for _ in folder.beginScan() {}
    folder.endScan()
    tracker.catchUp()
    self.cleaner = cleaner
    record = JobRecord(begunAtMilliseconds: wallMilliseconds() + 1)
    // Files get their times from a clock that lags by up to a tick.
    while Self.fileClockMilliseconds < record.begunAtMilliseconds { poll(nil, 0, 1) }
  }

  private static var fileClockMilliseconds: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME_COARSE, &time)
    return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
  }

  /// Must be called several times a second while the job runs.
  package func catchUp() {
    tracker.catchUp()
    for (key, change) in tracker.takeChanges() where change.isUse { record.usedKeys.insert(pathHash(key.array)) }
  }

  /// Call it when the job has ended. It throws if a use may be missing.
  package func finish() throws(Failure) -> JobRecord {
    catchUp()
    if tracker.hasOverflowed { throw Failure("the kernel has dropped events; raise fs.inotify.max_queued_events") }
    if tracker.unwatchedCount > 0 { throw Failure("inotify has too few watches; raise fs.inotify.max_user_watches") }
    guard cleaner.folder.root.isCurrent else { throw Failure("the job has replaced the folder") }
    cleaner.folder.endTracking()
    return record
  }
}
