import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// Turns the kernel's events into reports, and sends them to the sidecar.
extension FolderMonitor {
  /// Larger requests do not fit into the processor's cache.
  private static let reportKeys = 1_024
  /// Somewhat less than a day, because nightly jobs do not start on the minute.
  private static let dayMilliseconds: Int64 = 20 * 3_600_000
  /// The pause before a directory is measured again: this multiple of the time it took, and at least a second.
  private static let measureShare: Int64 = 20
  /// The pause between two looks at the running jobs: at least this long, and this multiple of the time that one took.
  private static let jobPauseMilliseconds: Int64 = 2_000
  private static let jobRestShare: Int64 = 200

  /// Takes the kernel's events up to this moment.
  func catchUp() {
    guard let tracker = folder.tracker else { return }
    let isAuto = program.folder.sweeps == .auto
    tracker.filter.quietMilliseconds = quietMilliseconds
    tracker.filter.expectsTrashVisit = isAuto && folder.trash != nil
    tracker.filter.dayMilliseconds = isAuto ? min(ttlMilliseconds / 8, Self.dayMilliseconds) : 0
    tracker.catchUp()
    if tracker.hasOverflowed { host?.note(.overflow) }
    if tracker.hasOverflowed || tracker.hasLostFolders {
      isStale = true
      space.needsWalk = space.isDeciding
    }
    tracker.hasOverflowed = false
    tracker.hasLostFolders = false
    if exchange(&tracker.hasKeptArrivals, with: false) { keptGrowth.noteArrival() }
    folder.noteClosedArrivals()
    if hearsAllUses, lacksWatches { tell(status.trackingFault(trackingError)) }
  }

  /// A step may run for hours without touching a file, so the job itself counts as a use.
  func renewEntriesOfJobs(at now: Int64) {
    guard now >= nextJobLookAt, !folder.jobEntries.items.isEmpty, let tracker = folder.tracker else { return }
    let begun = monotonicMilliseconds()
    for path in folder.entriesOfRunningJobs(at: wallMilliseconds()).keys { tracker.noteUse(of: path) }
    let ended = monotonicMilliseconds()
    nextJobLookAt = ended + max(Self.jobPauseMilliseconds, Self.jobRestShare * (ended - begun))
  }

  /// Only the present state of an entry counts, so most temporary files are never registered.
  func collectChanges(at now: Int64) {
    guard let tracker = folder.tracker else { return }
    let first = changes.count
    for (path, change) in tracker.takeChanges() {
      guard let key = try? layout.key(at: path.array, in: root) else { continue }
      guard !change.contains(.regrouped) else {
        changes.append(JanitorNews(key, .absent))
        unmeasured[path.array] = nil
        continue
      }
      let file = change.contains(.compound) ? nil : try? root.status(path.array)
      if let file, file.isFile, change != .used {
        weigh(key, folder.arrival(at: path.array, file))
        changes.append(JanitorNews(key, .written, sizeBytes: Int64(file.st_size)))
      } else if change == .used || change.contains(.compound) {
        if change.isUse {
          changes.append(JanitorNews(key, .opened))
          folder.jobEntries.noteUse(of: path.array, at: wallMilliseconds())
        }
        let mayHaveChanged = change != .used || file == nil && folder.finder.tool(at: path.array) == nil
        if mayHaveChanged || mayHaveNewOwner(path), unmeasured[path.array] == nil { unmeasured[path.array] = now }
      } else if change.contains(.removed), root.lacks(path.array) {
        changes.append(JanitorNews(key, .removed))
        if !folder.kept.groups.isEmpty { folder.forget(path.array) }
      }
    }
    noteInLedger(changes[first...])
    if changes.count > first, let latest = changes.last?.key {
      host?.note(.uses(count: changes.count - first, latest: latest))
    }
    // A directory stays on the list until a measurement has come after its last write.
    for (path, notBefore) in unmeasured where notBefore <= now {
      let begun = monotonicMilliseconds()
      let idle = wallMilliseconds() - (tracker.lastUse(of: path) ?? 0)
      measure(path)
      let pause = max(Self.retryMilliseconds, Self.measureShare * (monotonicMilliseconds() - begun))
      unmeasured[path] = idle < pause ? now + pause : nil
    }
  }

  /// The kernel reports `chown` as a use.
  private func mayHaveNewOwner(_ path: Bytes) -> Bool {
    !folder.kept.bytesOfOtherUsers.isEmpty && folder.kept.bytesOfOtherUsers[path.array] != nil
  }

  /// Reports the size of an entry.
  func measure(_ path: FolderPath) {
    guard let key = try? layout.key(at: path, in: root) else { return }
    guard let entry = folder.finder.entry(path, isAlone: true) else {
      space.forget(key)
      folder.forget(path)
      return changes.append(JanitorNews(key, .removed))
    }
    guard entry.protection == nil else { return }
    weigh(key, entry)
    changes.append(JanitorNews(key, .found, sizeBytes: entry.sizeBytes))
  }

  /// Reports an entry that is back from the trash.
  func noteReturn(of path: FolderPath) {
    if let entry = folder.finder.entry(path, isAlone: true) { folder.noteReturn(of: entry) }
    measure(path)
  }

  func compactChanges() {
    guard changes.count > 2 * compactedCount + Self.reportKeys else { return }
    // One report of each kind for an entry is enough, and the outage may be long.
    var seen: Set<JanitorNews> = []
    changes = changes.reversed().filter { seen.insert(JanitorNews($0.key, $0.kind)).inserted }.reversed()
    changes.removeAll { space.unreported.contains($0.key) }
    compactedCount = changes.count
  }

  /// The deletions come first, so that the cluster never counts more than the limit.
  private func sendDeletionsForSpace() throws(IndexClient.Failure) {
    guard !space.unreported.isEmpty else { return }
    changes.removeAll { space.unreported.contains($0.key) }
    try space.reportDeletions(in: status.place)
  }

  func sendChanges() throws(IndexClient.Failure) {
    // The walk must not wait for the registration of what it finds.
    if running?.scan.isWalking == true, isShortWithoutOrder { return }
    try sendDeletionsForSpace()
    compactedCount = 0
    var sent = 0
    defer { changes.removeFirst(sent) }
    for part in changes.parts(of: Self.reportKeys) {
      try index.ask(.report(Array(part)))
      references.note(reported: part)
      sent += part.count
    }
  }
}
