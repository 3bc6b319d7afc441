/// Why an entry is asked about, and what the index of uses knows of it.
package struct Demand: Sendable {
  package enum Cause: Hashable, Sendable {
    case expired
    /// A size limit or the minimum free space.
    case space
    /// A person or a program has evicted it, or an entry that it refers to.
    case request
    /// Its file was reported as deleted, or has been replaced.
    case reportedGone
  }

  /// Nil if the entry is not due.
  package var cause: Cause?
  package var lastUseMilliseconds: Int64
  package var isPinned: Bool

  package init(_ cause: Cause?, lastUseMilliseconds: Int64, isPinned: Bool = false) {
    (self.cause, self.lastUseMilliseconds, self.isPinned) = (cause, lastUseMilliseconds, isPinned)
  }
}

/// All that decides whether an entry may go. Deletion, the preview, `why` and `doctor` use `verdict`, and nothing else.
package struct EntryFacts: Sendable {
  /// How much later than its last use a file's time may be. An event has whole seconds, file systems round times, and the
  /// clocks of nodes differ.
  package static let toleranceMilliseconds: Int64 = 2_000
  /// A time further ahead would be newer for ever. One that is less ahead may be that of a file server's clock.
  private static let maxAheadMilliseconds: Int64 = 600_000

  package var entry: FolderEntry
  package var demand: Demand
  package var nowMilliseconds: Int64
  /// The kernel has reported a use that was not passed on yet.
  package var hasUnreportedUse = false
  /// The last use that was passed on, if it is recent.
  package var reportedUseMilliseconds: Int64?
  /// It was touched by a program that may yet turn out to be a backup.
  package var isInOpenSweep = false
  /// The times that a backup or `chown -R` has set.
  package var sweptTimes: Set<FileTimes.Touch> = []
  package var ignoresTimes = false
  /// False under `noatime`.
  package var recordsReads = true
  package var isLinkedOutside = false
  /// A process has it open, mapped or locked, or works in it.
  package var isHeld = false
  package var isLockedByTool = false

  package init(_ entry: FolderEntry, _ demand: Demand, now: Int64) {
    (self.entry, self.demand, nowMilliseconds) = (entry, demand, now)
  }

  package var verdict: Verdict {
    if let protection = entry.protection { return .keep(.protected(protection)) }
    // The file exists, so the report was wrong, or this is a new one.
    if demand.cause == .reportedGone { return .keep(.written) }
    let isRequested = demand.cause == .request
    if demand.isPinned, !isRequested { return .keep(.pinned) }
    if let obstacle = entry.obstacle { return .keep(.undeletable(obstacle)) }
    if isKeptByLinks, !isRequested { return .keep(.linked) }
    if hasUnreportedUse || reportedUseMilliseconds.map(isNew) == true, !isRequested { return .keep(.opened) }
    if isNew(entry.times.written) { return .keep(.written) }
    if isInOpenSweep, !isRequested { return .wait(.openSweep) }
    if let touch = newTimes.first(where: { !sweptTimes.contains($0) }) { return .keep(.touched(touch)) }
    if isLockedByTool { return .wait(.toolLock) }
    // A process can go on reading a deleted file, but cannot go on working in a deleted directory.
    if isHeld, entry.isDirectory || !isRequested { return .wait(.held) }
    return demand.cause.map(Verdict.delete) ?? .keep(.notDue)
  }

  /// The access and change times that show a use unless a sweep has set them.
  package var newTimes: [FileTimes.Touch] {
    ignoresTimes || !isNew(entry.times.accessed) && !isNew(entry.times.changed)
      ? [] : FileTimes.Touch.allCases.filter { isNew(entry.times[$0]) }
  }

  /// Deleting such an entry frees nothing, and the kernel does not report a use through the other name. A directory may
  /// still expire if its times would show that use, because it goes whole. Single files would leave half a package.
  private var isKeptByLinks: Bool {
    isLinkedOutside && (demand.cause == .space || !ignoresTimes && !(entry.isDirectory && recordsReads))
  }

  private func isNew(_ time: Int64) -> Bool {
    time - Self.toleranceMilliseconds > demand.lastUseMilliseconds
      && time <= nowMilliseconds + Self.maxAheadMilliseconds
  }
}
