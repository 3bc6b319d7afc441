import CFolders
import FolderCore
import Glibc
import Primitives
import SystemCalls

/// A folder that is being cleaned, on one thread. It gathers the facts about an entry, and deletes by their verdict alone.
package final class CacheFolder {
  package enum Removal {
    /// It is in the trash, unless this is a dry run.
    case moved(FolderEntry)
    case unlinked(FolderEntry)
    case stays(EntryFacts)
    /// `isBlocked`: a folder on its way is a link or a file.
    case absent(isBlocked: Bool)
  }

  /// The kernel dates files by a clock that lags by up to this much.
  private static let clockTickMilliseconds: Int64 = 10

  package private(set) var rules: FolderRules
  package private(set) var root: FolderRoot
  package private(set) var trash: Trash?
  package private(set) var tracker: UseTracker?
  /// Both are those of the last scan. Deletions bring `kept` up to date.
  package private(set) var links = LinkTable()
  package private(set) var kept = KeptPaths()
  package var jobEntries = JobEntries()
  /// Nil where no entries depend on the folder, as under `clean`.
  package var home: HomeDisk?
  /// Whether anything but the files' times reports use. If not, no read is taken for a backup.
  package var isReported = true
  /// Whether the size limit counts lengths, as it did in an earlier release. Blocks could evict most of such a cache at once.
  package var countsLengths = false
  /// Whether a pin covers a part of an entry.
  package var hasPin: (FolderEntry) -> Bool = { _ in false }
  /// Whether the janitor may have read this file for its references. That sets the access time of another user's file.
  package var isReadForReferences: (FolderPath) -> Bool = { _ in false }
  /// Whether a container mounts a part of the directory at this absolute path.
  package var isMountedByContainer: (String) -> Bool = { _ in false }
  /// Says why another directory that has taken the root's path must not be cleaned; nil if it may.
  package var objection: (FolderRoot) -> FolderError? = { _ in nil }
  /// False for `clean`, which goes by the present content.
  var isJudgedOnce = false
  private(set) var judgementFile: JudgementFile?
  private var isJudgementStored = true
  /// False for `clean`, which deletes in place.
  private var wantsTrashFolder = false
  private var scan: (links: LinkTable, kept: KeptPaths)?
  var openFiles = OpenFiles()
  /// The locks that have last kept an entry.
  private(set) var takenLocks: [FolderPath] = []
  private var pastSweeps = PastSweeps()
  /// Why the last attempt to delete has failed, by the hash of the path.
  private var failures: [UInt64: String] = [:]
  package private(set) var finder: EntryFinder

  /// Changes nothing in the folder.
  package init(_ settings: FolderSettings, judgementFile: JudgementFile? = nil) throws(FolderError) {
    let opened = try Self.open(settings, judgementFile)
    var settings = settings
    settings.judgement = opened.judgement
    settings.mayHaveLostAndFound = Self.mayHaveLostAndFound(opened.root, settings)
    rules = FolderRules(settings)
    root = opened.root
    finder = EntryFinder(root, rules)
    self.judgementFile = judgementFile
    objection = { [first = root.pathWithoutLinks] in Self.objection(to: $0, inPlaceOf: first) }
  }

  /// Among uploads, that name is a client's, except at the top of a disk.
  private static func mayHaveLostAndFound(_ root: FolderRoot, _ settings: FolderSettings) -> Bool {
    !settings.takesEveryName || leasehold_is_mount(root.descriptor, ".") != 0
  }

  /// Whether the root is a bare mount point.
  package var lacksDisk: Bool { home?.isMissing == true }

  /// A user who may write beside the root must not be able to send the janitor into another folder.
  private static func objection(to root: FolderRoot, inPlaceOf first: String?) -> FolderError? {
    if let present = root.pathWithoutLinks, present == first { return nil }
    return FolderError(
      path: root.path, reason: "it now leads to \(resolvedPath(root.path)), so nothing is deleted",
      remedy: "put the folder back, or restart Leasehold if the cache has moved there")
  }

  /// For one thread of a pass. It deletes without a trash folder.
  package init(_ root: FolderRoot, _ rules: FolderRules, links: LinkTable, deletes: Bool) {
    self.root = root
    self.rules = rules
    self.links = links
    finder = EntryFinder(root, rules)
    trash = deletes ? Trash(withoutFolderIn: root) : nil
    isReported = false
  }

  func adopt(_ judgement: FolderJudgement?, isStored: Bool) {
    var settings = rules.settings
    settings.judgement = judgement
    settings.mayHaveLostAndFound = Self.mayHaveLostAndFound(root, settings)
    rules = FolderRules(settings)
    finder = EntryFinder(root, rules)
    tracker?.rules = rules
    isJudgementStored = isStored
  }

  /// Writes a judgement that is new. Returns why that has failed, or nil.
  package func storeJudgement() -> String? {
    // The judgement of a missing disk is needed again.
    guard !isJudgementStored, !lacksDisk, let judgement = rules.settings.judgement else { return nil }
    let failure = judgementFile?.store(judgement)
    isJudgementStored = failure == nil
    return failure
  }

  /// Nothing is deleted before this call. It makes the trash, which also marks the folder as kept.
  package func beginDeleting() throws(FolderError) {
    guard !rules.settings.isDryRun else { return }
    wantsTrashFolder = true
    trash = try Trash(in: root)
    try makeTrashFolder()
  }

  private func makeTrashFolder() throws(FolderError) {
    try trash?.makeFolder()
    // A separate janitor does not know which release has set the folder up.
    if judgementFile != nil { trash?.mark(with: rules.settings.release) }
    if home?.needsBareMark == true { trash?.mark(isBare: true) }
  }

  /// Makes a trash that another program has removed again, once the folder is in use and nobody is emptying it.
  package func restoreTrash() {
    guard let trash, !trash.hasFolder, let tracker, tracker.extent.files > 0, tracker.isCalm else { return }
    // The next deletion tries again, and reports its own failure.
    do { try makeTrashFolder() } catch { return }
  }

  /// Whether another program is deleting the files. A deletion or a new name in the trash could make that program fail.
  package var isBeingEmptied: Bool { tracker?.isBeingEmptied == true }

  /// The next scan watches the folders.
  @discardableResult
  package func beginTracking(waking wakeup: Wakeup? = nil) throws(SystemError) -> UseTracker {
    if let tracker { return tracker }
    let new = try UseTracker(root, rules, wakeup: wakeup)
    tracker = new
    return new
  }

  package func endTracking() {
    tracker = nil
    root.own.withLock { $0.opens = nil }
  }

  /// Opens the root or the trash again if another directory has taken its path.
  package func reopenIfReplaced() throws(FolderError) {
    if !root.isCurrent {
      let replacement = try Self.open(rules.settings, judgementFile)
      if let error = objection(replacement.root) { throw error }
      let isReadOnly = replacement.root.refusal(toClean: [])?.code == EROFS
      if isReadOnly, !rules.settings.isDryRun, let closure = replacement.root.closure { throw closure }
      let former = rules.settings.judgement
      root = replacement.root
      home?.follow(root)
      failures = [:]
      tracker = nil
      links = LinkTable()
      jobEntries = JobEntries()
      adopt(replacement.judgement, isStored: true)
      if isJudgedOnce, rules.settings.needsJudgement, replacement.judgement == nil { judgeReplacement(after: former) }
    }
    if let trash, trash.root !== root || !trash.isCurrent { self.trash = try Trash(in: root) }
  }

  package var lastSweep: SweepFilter.Sweep? {
    (pastSweeps.sweeps + (tracker?.filter.sweeps.suffix(1) ?? [])).max { $0.until < $1.until }
  }

  // MARK: Scans

  /// Pass each entry of the walk to `scanned`, and then call `endScan`.
  package func beginScan() -> FolderWalk {
    scan = (LinkTable(), KeptPaths())
    tracker?.beginWalk()
    let walk = FolderWalk(root, rules)
    walk.tracker = tracker
    return walk
  }

  package func scanned(_ facts: EntryFacts) {
    if facts.entry.protection == nil { scan?.links.add(facts.entry, after: links) }
    scan?.kept.note(facts.entry, facts.verdict.reason)
  }

  package func endScan() {
    tracker?.endWalk()
    if let scan = scan.take() { (links, kept) = scan }
    for (path, item) in jobEntries.items where item.entry.parts.allSatisfy({ root.lacks($0.path) }) { forget(path) }
  }

  package func claimNewFiles(of entry: FolderEntry) { links.claimNewFiles(of: entry) }

  /// Call it before these entries are measured. They come in no order, and a new one may have the inode of one that has gone.
  package func forgetClaims(endedBy changes: [Bytes: UseTracker.Change]) {
    guard links.hasClaims else { return }
    for (path, change) in changes {
      let mayBeReplaced = change.contains(.written) && !change.contains(.compound)
      if change.contains(.removed) || mayBeReplaced { links.forgetClaims(of: path.array) }
    }
  }

  /// Takes an entry that has been measured, between the scans too.
  package func note(measured entry: FolderEntry) {
    if entry.protection == nil, rules.settings.holdMilliseconds(of: entry) != nil {
      jobEntries.weigh(entry, bytes: links.diskBytes(of: entry))
    }
    guard entry.isOfAnotherUser || !kept.bytesOfOtherUsers.isEmpty && kept.bytesOfOtherUsers[entry.path] != nil else {
      return
    }
    note(entry, staysBecause: entry.isOfAnotherUser ? .ofAnotherUser : nil)
  }

  /// Takes what has arrived in folders that cannot be cleaned, so that `doctor` need not wait for a scan.
  package func noteClosedArrivals() {
    guard let tracker, !tracker.closedArrivals.isEmpty else { return }
    for (path, reason) in exchange(&tracker.closedArrivals, with: [:]) { note(FolderEntry(path), staysBecause: reason) }
  }

  /// The entry of a file that the kernel has reported as written.
  package func arrival(at path: FolderPath, _ status: stat) -> FolderEntry {
    var entry = root.entry(path, status)
    entry.protection = rules.protection(ofLaterFile: path, isExecutable: status.isExecutable)
    entry.obstacle = tracker?.obstacle(beside: path)
    guard let obstacle = entry.obstacle else { return entry }
    note(FolderEntry(path.parentPath), staysBecause: nil)
    note(entry, staysBecause: .undeletable(obstacle))
    return entry
  }

  /// Takes an entry that has gone.
  package func forget(_ path: FolderPath) {
    jobEntries.remove(path)
    links.forgetClaims(of: path)
    note(FolderEntry(path), staysBecause: nil)
  }

  private func note(_ entry: FolderEntry, staysBecause reason: KeepReason?) {
    kept.note(entry, reason)
    scan?.kept.note(entry, reason)
  }

  // MARK: Shared files

  private func noteDeletion(of entry: FolderEntry) {
    if entry.membership?.unit?.mayKeepFoldersBelow == true { tracker?.hasLostFolders = true }
    links.noteDeletion(of: entry)
    scan?.links.noteDeletion(of: entry)
  }

  /// Call it when this entry is back from the trash.
  package func noteReturn(of entry: FolderEntry) {
    links.noteReturn(of: entry)
    scan?.links.noteReturn(of: entry)
  }

  /// The entries whose share of the disk has changed, because another entry with the same files was deleted or restored.
  package func takeEntriesWithNewShares() -> [FolderEntry] {
    links.takeEntriesWithNewShares().compactMap { finder.entry($0, isAlone: true) }
  }

  // MARK: One entry

  /// Looking at the processes is expensive. It is done only if `checksProcesses` is set, and nothing else keeps the entry.
  package func facts(about entry: FolderEntry, _ request: DeletionRequest, checksProcesses: Bool) -> EntryFacts {
    var facts = EntryFacts(entry, request, now: wallMilliseconds())
    guard entry.protection == nil else { return facts }
    if request.cause != nil, mayHavePinElsewhere(entry), hasPin(entry) { facts.request.isPinned = true }
    if !failures.isEmpty { facts.entry.obstacle = entry.obstacle ?? failures[pathHash(entry.path)] }
    (facts.ignoresTimes, facts.recordsReads) = (rules.settings.ignoresTimes, root.mount.recording != .never)
    facts.isLinkedOutside = entry.hasLinks && links.isLinkedOutside(entry)
    facts.isWithinHold = request.cause == .space && isWithinHold(entry, at: facts.nowMilliseconds)
    for touch in facts.newTimes {
      // The events that explain a new time may still be in the kernel's queue.
      tracker?.catchUp()
      if isSwept(touch, of: entry) { facts.sweptTimes.insert(touch) }
    }
    if checksProcesses, facts.verdict.reason ?? .notDue == .notDue {
      facts.isMounted = isMounted(entry)
      facts.isHeld = !facts.isMounted && isHeld(entry)
      facts.isInJob = !facts.isMounted && isInJob(entry, at: facts.nowMilliseconds)
    }
    if request.sparesSharedBlocks, facts.verdict.reason == nil { facts.hasSharedBlocks = hasSharedBlocks(entry) }
    tracker?.complete(&facts)
    return facts
  }

  /// Whether a pin on another path than its key may cover the entry: on a part of it, or on the small folder that it was in.
  private func mayHavePinElsewhere(_ entry: FolderEntry) -> Bool {
    entry.membership != nil || rules.smallFolder(around: entry.path) != nil
  }

  package var hasFailedDeletions: Bool { !failures.isEmpty }

  /// Whether a size limit need not try this entry, however long it has been unused.
  package func isStuck(_ entry: FolderEntry) -> Bool {
    var facts = EntryFacts(entry, DeletionRequest(.space, lastUseMilliseconds: .max), now: 0)
    // A new link, as into a job's environment, may be gone when the entry's turn comes.
    facts.isLinkedOutside = entry.hasLinks && links.knows(entry) && links.isLinkedOutside(entry)
    facts.request.isPinned = mayHavePinElsewhere(entry) && hasPin(entry)
    return facts.verdict != .delete(.space)
  }

  private func isSwept(_ touch: FileTimes.Touch, of entry: FolderEntry) -> Bool {
    let time = entry.times[touch]
    let wouldBeReported = tracker?.completeSince.map { time >= $0 - Self.clockTickMilliseconds } == true
    if touch == .access, wouldBeReported, !entry.hasLinks, isReadForReferences(entry.path) { return true }
    guard rules.settings.sweeps != .use else { return false }
    if tracker?.filter.sweeps.contains(where: { $0.explains(touch, at: time) }) == true { return true }
    // The kernel would have reported a sweep, so this time comes from a use through another hard link.
    if let since = tracker?.completeSince, time > since { return false }
    return (isReported || tracker != nil)
      && pastSweeps.explain(touch, at: time, of: entry.path(touchedBy: touch), in: root)
  }

  /// A file that was opened after the table was read has a new time or a report. A new working directory has neither.
  private func isHeld(_ entry: FolderEntry) -> Bool {
    let isWorkplace = entry.membership.map { $0.mayBeOfJob || $0.isBuildFolder } == true
    openFiles.refresh(isUrgent: isWorkplace && trash != nil)
    if openFiles.hasProgram(needing: entry, in: root) { return true }
    let files = openFiles
    guard entry.membership != nil else {
      return (try? root.status(entry.path)).map { files.contains(entry.path, $0, in: root) } ?? false
    }
    var isHeld = false
    _ = finder.entry(entry.path) { [root] in isHeld = isHeld || files.contains($0, $1, in: root) }
    return isHeld
  }

  /// Whether the tool holds a lock of this entry. An error shows when the entry is deleted.
  package func isLocked(_ entry: Membership) -> Bool {
    do { return try ToolLocks(entry.locks, in: root) == nil } catch { return false }
  }

  /// A build folder goes with the units that are still in it, so each of these is measured again as a whole.
  package func wholeBuildFolders(among entries: [DueEntry]) -> [DueEntry] {
    entries.filter(\.entry.isScatteredBuildFolder).compactMap { one in
      finder.entry(one.entry.path).map { DueEntry($0, one.due) }
    }
  }

  /// The files that refer to this entry, and are deleted with it.
  package func pointers(to entry: FolderEntry) throws(SystemError) -> [FolderPath] { try finder.pointers(to: entry) }

  /// The names of an entry's parts in the trash. Only an entry that is one path and needs no lock is found under `name` itself, and
  /// a hit restores it: a tool may have fetched a part of any other again.
  package static func trashNames(of entry: FolderEntry, _ name: String) -> [String] {
    guard let own = entry.membership, own.unit?.standsAlone == false else { return [name] }
    if own.isBuildFolder, entry.parts.first?.path == entry.path { return [name] }
    return entry.parts.map { "\(name).\(String(pathHash($0.path), radix: 16))" }
  }

  package func remove(_ debris: Debris) {
    do { _ = try debris.remove(from: root) } catch { kept.note(debris.path, .undeletableDebris(error.description)) }
  }

  /// Moves an entry into the trash under `name`, if the verdict permits it.
  package func remove(_ path: FolderPath, _ request: DeletionRequest, as name: String) -> Removal {
    var facts = EntryFacts(FolderEntry(path), request, now: wallMilliseconds())
    failures[pathHash(path)] = nil
    var removal: Removal
    do { removal = try remove(&facts, as: name) } catch {
      removal = .absent(isBlocked: error.code != ENOENT)
      if !error.isAbsence || !root.lacks(path) {
        (facts.entry.obstacle, failures[pathHash(path)]) = (error.description, error.description)
        removal = .stays(facts)
      }
    }
    if case .stays = removal { note(facts.entry, staysBecause: facts.verdict.reason) } else { forget(path) }
    return removal
  }

  private func remove(_ facts: inout EntryFacts, as name: String) throws(SystemError) -> Removal {
    guard let entry = finder.entry(facts.entry.path) else {
      _ = try root.place(facts.entry.path)
      return .absent(isBlocked: false)
    }
    facts = self.facts(about: entry, facts.request, checksProcesses: true)
    let isPlainFile = entry.membership == nil && entry.protection == nil
    let goesByPastUse = facts.request.cause == .space && entry.times.pastUse != nil
    if isPlainFile, !goesByPastUse, entry.times.written > facts.nowMilliseconds {
      // The clock was set back. The file counts as written now, and gets the current time if that is permitted.
      let place = try root.place(entry.path)
      if trash != nil {
        withExtendedLifetime(place) { _ = utimensat(place.folder, place.name, nil, AT_SYMLINK_NOFOLLOW) }
      }
      (facts.entry.times.modified, facts.request.lastUseMilliseconds) = (facts.nowMilliseconds, 0)
    }
    guard case .delete = facts.verdict else { return .stays(facts) }
    guard let trash else { return .moved(entry) }
    let pointers = try finder.pointers(to: entry)
    if pointers.contains(where: { rules.isExcluded($0, isFolder: false) }) { facts.entry.protection = .excluded }
    let locks = try ToolLocks(entry.membership?.locks ?? [], in: root)
    defer { extendLifetime(locks) }
    // The look at the processes takes long, and a tool may have used the entry until its locks were taken.
    tracker?.catchUp()
    tracker?.complete(&facts)
    complete(&facts, withPointers: pointers)
    facts.isLockedByTool = locks == nil && !mayPassLocks(facts, pointers: pointers)
    if facts.isLockedByTool { takenLocks = entry.membership?.locks ?? [] }
    guard case .delete = facts.verdict else { return .stays(facts) }
    for pointer in pointers where !root.lacks(pointer) {
      tracker?.willMove(pointer)
      let place = try root.place(pointer)
      defer { extendLifetime(place) }
      try trash.unlink(place.name, in: place.folder, stat(place.name, in: place.folder))
      if !rules.droppableFolders(of: entry).isEmpty { EmptiedFolders.remove(pointer.parentPath, in: root) }
    }
    guard let moving = withPartsToMove(entry) else { return .absent(isBlocked: false) }
    return try move(moving, to: trash, as: name, &facts)
  }

  /// See `Unit.isEmptiedUnlessHas`. Nil if another program has just emptied such a folder.
  private func withPartsToMove(_ entry: FolderEntry) -> FolderEntry? {
    guard let sign = entry.membership?.unit?.isEmptiedUnlessHas, !root.has(sign, in: entry.path) else { return entry }
    var emptied = entry
    let paths = root.names(in: entry.path).map(entry.path.appending)
    emptied.parts = paths.filter { (try? root.status($0))?.isFolder == true }.map { (0, $0) }
    return emptied.parts.isEmpty ? nil : emptied
  }

  private func move(_ entry: FolderEntry, to trash: Trash, as name: String, _ facts: inout EntryFacts)
    throws(SystemError) -> Removal
  {
    if wantsTrashFolder, !trash.hasFolder {
      do { try makeTrashFolder() } catch {
        facts.entry.obstacle = error.description
        return .stays(facts)
      }
    }
    closeJudgement()
    var isInTrash = false
    let parts = zip(Self.trashNames(of: entry, name), entry.membership == nil ? [entry.path] : entry.parts.map(\.path))
    if rules.settings.graceMilliseconds > 0 {
      trash.index?.add(TrashRecord(entry, parts: Array(parts), returnsAtHit: facts.request.cause != .request))
    }
    for (name, path) in parts {
      tracker?.willMove(path)
      let move = try trash.move(
        root.place(path), to: name, modified: entry.membership == nil ? entry.times.modified : nil)
      if move == .replaced { facts.request.cause = .reportedGone }
      guard move != .replaced else { return .stays(facts) }
      isInTrash = isInTrash || move == .moved
    }
    noteDeletion(of: entry)
    return isInTrash ? .moved(entry) : .unlinked(entry)
  }
}
