import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import JanitorCore
import Primitives
import References
import SidecarCore
import Synchronization

/// Turns the kernel's events into reports, and sends them to the sidecar.
extension FolderMonitor {
  /// Somewhat less than a day, because nightly jobs do not start on the minute.
  private static let dayMilliseconds: Int64 = 20 * 3_600_000
  /// The pause before a directory is measured again: this multiple of the time it took, and at least a second.
  private static let measureShare: Int64 = 20
  /// The pause between two looks at the running jobs: at least this long, and this multiple of the time that one took.
  private static let jobPauseMilliseconds: Int64 = 2_000
  private static let jobRestShare: Int64 = 200

  /// Takes the kernel's events up to this moment.
  func catchUp() {
    followPolicyOfReferences()
    guard let tracker = folder.tracker else { return }
    let isAuto = program.folder.sweeps == .auto
    tracker.filter.quietMilliseconds = quietMilliseconds
    tracker.filter.expectsTrashVisit = isAuto && folder.trash != nil
    tracker.filter.dayMilliseconds = isAuto ? min(ttlMilliseconds / 8, Self.dayMilliseconds) : 0
    caughtUpAt = monotonicMilliseconds()
    caughtUpOpenings = host?.endedOpenings ?? 0
    tracker.catchUp()
    if tracker.hasOverflowed { host?.note(.overflow) }
    if tracker.hasOverflowed || tracker.hasLostFolders {
      isStale = true
      actions.isComplete = false
      space.take(.ledgerIsStale)
    }
    tracker.hasOverflowed = false
    tracker.hasLostFolders = false
    if exchange(&tracker.hasKeptArrivals, with: false) { keptGrowth.noteArrival() }
    folder.noteClosedArrivals()
    if hearsAllUses, lacksWatches { tell(status.trackingFault(trackingError)) }
  }

  /// A step may run for hours without touching a file, so the job itself counts as a use.
  func renewEntriesOfJobs() {
    guard !folder.jobEntries.items.isEmpty, afterJobLook.isOver, let tracker = folder.tracker else { return }
    let begun = Instant.now
    folder.jobEntries.limitUses(to: begun.wall.milliseconds)
    for path in folder.entriesOfRunningJobs(at: begun.wall.milliseconds).keys { tracker.noteUse(of: path) }
    afterJobLook = Pause(
      afterWorkSince: begun.steady, share: Self.jobRestShare, atLeastMilliseconds: Self.jobPauseMilliseconds)
  }

  /// Only the present state of an entry counts, so most temporary files are never registered.
  func collectChanges() {
    guard let tracker = folder.tracker else { return }
    let first = space.reports.news.count
    let changes = tracker.takeChanges()
    folder.forgetClaims(endedBy: changes)
    for (path, change) in changes {
      guard let key = try? layout.key(at: path.array, in: root) else { continue }
      defer { if tracker.wasRead(path.array) { noteRead(of: key) } }
      guard !change.contains(.regrouped) else {
        space.reports.news.append(JanitorNews(key, .absent))
        unmeasured[path.array] = nil
        continue
      }
      let file = change.contains(.compound) ? nil : try? root.status(path.array)
      if let file, file.isFile, change != .used {
        let entry = folder.arrival(at: path.array, file)
        actions.noteArrival(of: key)
        guard entry.protection == nil else {
          keptGrowth.noteArrival()
          continue
        }
        weigh(key, entry)
        space.reports.news.append(JanitorNews(key, .written, sizeBytes: Int64(file.st_size)))
      } else if change == .used || change.contains(.compound) {
        // A read from just before a cascade would register the action again, without its file.
        let hasEnded = file == nil && actions.isAction(key) && root.lacks(path.array)
        if change.isUse, !hasEnded {
          space.reports.news.append(JanitorNews(key, .opened))
          folder.jobEntries.noteUse(of: path.array, at: wallMilliseconds())
        }
        let mayHaveChanged = change != .used || file == nil && folder.finder.tool(at: path.array) == nil
        if mayHaveChanged || mayHaveNewOwner(path), unmeasured[path.array] == nil { unmeasured[path.array] = Pause() }
      } else if change.contains(.removed), root.lacks(path.array) {
        noteRemoval(of: key)
        folder.forget(path.array)
      }
    }
    tracker.forgetReads()
    let removals = references.removals.takeSettled(in: actions.files, at: caughtUpAt)
    space.reports.news += removals.deleted.map { JanitorNews($0, .removed) }
    for key in removals.others { actions.noteAbsence(of: key) }
    noteInLedger(space.reports.news[first...])
    if space.reports.news.count > first, let latest = space.reports.news.last?.key {
      host?.note(.uses(count: space.reports.news.count - first, latest: latest))
    }
    dropOpeningsOfSidecar(from: first, holdsUsesBack: tracker.filter.nextPassAt != nil)
    // A directory stays on the list until a measurement has come after its last write.
    for (path, last) in unmeasured where last.isOver {
      let begun = Instant.now
      let idle = begun.wall.milliseconds - (tracker.lastUse(of: path) ?? 0)
      measure(path)
      let pause = Pause(
        afterWorkSince: begun.steady, share: Self.measureShare, atLeastMilliseconds: Self.retryMilliseconds)
      unmeasured[path] = idle < pause.leftMilliseconds ? pause : nil
    }
  }

  private func mayEndActions(_ key: Bytes) -> Bool {
    guard references.hasActions || !actions.changed.isEmpty, case .blob? = ReferenceRole(key) else { return false }
    return true
  }

  private func noteRemoval(of key: Bytes) {
    guard mayEndActions(key) else {
      actions.forget(key)
      return space.reports.news.append(JanitorNews(key, .removed))
    }
    space.note(.gone, about: key)
    references.removals.note(key, at: monotonicMilliseconds())
  }

  /// The kernel reports `chown` as a use.
  private func mayHaveNewOwner(_ path: Bytes) -> Bool {
    !folder.kept.bytesOfOtherUsers.isEmpty && folder.kept.bytesOfOtherUsers[path.array] != nil
  }

  /// Reports the size of an entry.
  func measure(_ path: FolderPath) {
    guard let key = try? layout.key(at: path, in: root) else { return }
    guard let entry = folder.finder.entry(path, isAlone: true) else {
      space.note(.gone, about: key)
      folder.forget(path)
      // Its folder may only have moved. The kernel reports a deletion by itself.
      if mayEndActions(key) { return }
      return space.reports.news.append(JanitorNews(key, .removed))
    }
    guard entry.protection == nil else { return }
    weigh(key, entry)
    space.reports.news.append(JanitorNews(key, .found, sizeBytes: entry.sizeBytes))
  }

  /// Reports an entry that is back from the trash.
  func noteReturn(of path: FolderPath) {
    if let entry = folder.finder.entry(path, isAlone: true) { folder.noteReturn(of: entry) }
    measure(path)
  }

  /// Sends the requests that still lack their answers, or else the news that have gathered since.
  func sendReports() throws(IndexClient.Failure) {
    // The walk must not wait for the registration of what it finds.
    if running?.isWalking == true, space.status.isShortWithoutOrder { return }
    space.reports.seal(in: status.place)
    while let request = space.reports.nextRequest {
      do throws(IndexClient.Failure) { try index.poll(request, &sentReport) } catch {
        guard case .refused(let reason) = error else { throw error }
        noteRefusedReport(reason)
        continue
      }
      space.reports.noteAnswer()
      if case .report(let news) = request { references.note(reported: news[...]) }
    }
  }

  func sendAllReports() throws(IndexClient.Failure) {
    if space.reports.nextRequest != nil { try sendReports() }
    try sendReports()
  }

  private func noteRefusedReport(_ reason: String) {
    guard let key = space.reports.noteRefusal() else { return }
    status.sayOnce(
      "the sidecar has refused the report about \(key): \(reason); the other reports go on", topic: "refused report")
  }
}
