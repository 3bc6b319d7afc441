import SpaceRule

/// Why an entry is asked about, and what the index of uses knows of it.
package struct DeletionRequest: Sendable {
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
  /// The last use in the janitor's own ledger.
  package var ledgerUseMilliseconds: Int64?
  /// The ledger has only the uses that were reported, so a later read or write keeps the entry.
  package var mayLackUses = false
  /// Space is so short that a tool's lock keeps only what the tool may need.
  package var isBeyondHardMark = false
  /// It was used within the last minutes, and goes only to free bytes on the disk. So it stays if it would free none.
  package var sparesSharedBlocks: Bool = false

  package init(_ cause: Cause?, lastUseMilliseconds: Int64, isPinned: Bool = false) {
    self.cause = cause
    self.lastUseMilliseconds = lastUseMilliseconds
    self.isPinned = isPinned
  }
}

/// All that decides whether an entry that is due may go. Deletions, previews, `why` and `doctor` use `verdict`, and nothing else.
package struct EntryFacts: Sendable {
  /// How much later than its last use a file's time may be. An event has whole seconds, file systems round times, and the
  /// clocks of nodes differ.
  package static let toleranceMilliseconds: Int64 = 2_000
  /// A time further ahead would be newer for ever. One that is less ahead may be that of a file server's clock.
  private static let maxAheadMilliseconds: Int64 = 600_000

  private static let maxCacheInfoBytes: Int64 = 1_024

  package var entry: FolderEntry
  package var request: DeletionRequest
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
  /// A container mounts a part of it.
  package var isMounted = false
  /// A job of a CI runner works in it, or has asked for it.
  package var isInJob = false
  /// See `FolderSettings.holdMilliseconds(of:)`.
  package var isWithinHold = false
  /// The file system says that something else has most of its blocks too. It is asked only if the request spares those.
  package var hasSharedBlocks: Bool = false

  package init(_ entry: FolderEntry, _ request: DeletionRequest, now: Int64) {
    self.entry = entry
    self.request = request
    nowMilliseconds = now
  }

  package var verdict: Verdict {
    if let protection = entry.protection { return .keep(.protected(protection)) }
    // The file exists, so the report was wrong, or this is a new one.
    if request.cause == .reportedGone { return .keep(.written) }
    let isRequested = request.cause == .request
    if request.isPinned, !isRequested { return .keep(.pinned) }
    if isSignOfNixCache, !isRequested { return .keep(.signOfNixCache) }
    if let obstacle = entry.obstacle { return .keep(.undeletable(obstacle)) }
    if entry.isOfAnotherUser { return .keep(.ofAnotherUser) }
    if isWithinHold, request.cause == .space { return .keep(.withinHold) }
    if isKeptByLinks, !isRequested { return .keep(.linked) }
    let wasOpened = hasUnreportedUse || reportedUseMilliseconds.map(isNew) == true
    if wasOpened, !isRequested { return .keep(.opened) }
    if isNew(entry.times.written) || isUnreported(entry.times.written) { return .keep(.written) }
    if isInOpenSweep, !isRequested { return .wait(.openSweep) }
    if let touch = newTimes.first(where: { !sweptTimes.contains($0) }) { return .keep(.touched(touch)) }
    if isLockedByTool { return .wait(.toolLock) }
    // A process can go on reading a deleted file, but cannot go on working in a deleted directory.
    if isHeld, entry.isDirectory || !isRequested { return .wait(.held) }
    if isMounted { return .wait(.mounted) }
    if isInJob { return .wait(.inJob) }
    if hasSharedBlocks { return .keep(.sharedBlocks) }
    return request.cause.map(Verdict.delete) ?? .keep(.notDue)
  }

  /// A client must not be able to escape the limits by giving a large upload that name.
  private var isSignOfNixCache: Bool {
    guard entry.path.last == UInt8(ascii: "o"), entry.sizeBytes <= Self.maxCacheInfoBytes else { return false }
    return entry.path.lastName.elementsEqual("nix-cache-info".utf8)
  }

  /// The access and change times that show a use unless a sweep has set them.
  package var newTimes: [FileTimes.Touch] {
    let isRead = isNew(entry.times.accessed) || entry.times.isReadSinceChange && isUnreported(entry.times.accessed)
    let isChanged = isNew(entry.times.changed)
    guard isRead || isChanged, !ignoresTimes else { return [] }
    return FileTimes.Touch.allCases.filter { $0 == .access ? isRead : isChanged }
  }

  private func isUnreported(_ time: Int64) -> Bool {
    guard request.mayLackUses, let known = request.ledgerUseMilliseconds else { return false }
    return isNew(time, since: known)
  }

  /// Deleting such an entry frees nothing, and the kernel does not report a use through the other name. A directory may
  /// still expire if its times would show that use, because it goes whole. Single files would leave half a package.
  private var isKeptByLinks: Bool {
    guard isLinkedOutside else { return false }
    if request.cause == .space { return true }
    if ignoresTimes { return false }
    let timesShowUse = entry.isDirectory && recordsReads && !entry.times.hidesReads
    return !timesShowUse
  }

  private func isNew(_ time: Int64) -> Bool { isNew(time, since: request.lastUseMilliseconds) }

  private func isNew(_ time: Int64, since lastUse: Int64) -> Bool {
    let isAfterLastUse = time - Self.toleranceMilliseconds > lastUse
    guard isAfterLastUse else { return false }
    let concernsOrderOfUse = request.cause == .space || request.cause == nil
    if concernsOrderOfUse, entry.times.pastUse != nil { return !FutureTime.isAhead(time, of: nowMilliseconds) }
    return time <= nowMilliseconds + Self.maxAheadMilliseconds
  }
}
