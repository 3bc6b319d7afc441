import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import JanitorCore
import Primitives
import SidecarCore

/// The store of a janitor for a folder.
///
/// An eviction moves the file into the trash, and is answered with `ack`. The file is unlinked after the grace period. A
/// `cancel` within that period puts it back. After a crash between the move and the `ack`, the event is delivered again,
/// and the file is found in the trash.
///
/// The file may be absent because another program has deleted it, or because `--root` or `--layout` is wrong.
/// `RootEvidence` decides which it is. Until it can, the event waits without an answer (`Janitor+Doubts.swift`).
///
/// If the verdict keeps an entry, or its deletion fails, the janitor vetoes the eviction. A file without an entry would never
/// be deleted, and an eviction without an answer would hold up the others. If it is too late for a veto, the janitor
/// acknowledges the event, and the next hit creates a new entry.
package struct Janitor: JanitorStore {
  /// An event that has not been answered yet.
  enum Open {
    case eviction(EvictEvent)
    case cancel(of: UInt64, EntryName)
  }

  private static let lookAgainMilliseconds: Int64 = 500
  /// How long an eviction waits for a busy entry. It is shorter than the time after which the sidecar sends it again.
  private static let waitMilliseconds: ClosedRange<Int64> = 2_000...20_000

  /// Evictions wait this long for a tool's lock, so that the order of uses survives a long build. Others pass them.
  private static let lockWaitMilliseconds: Int64 = 600_000
  private static let maxLocked = 2_048
  /// No event tells that another program fills the disk.
  private static let diskPollMilliseconds: Int64 = 1_000
  /// A hit on an entry in the trash restores it within this time.
  private static let trashPollMilliseconds: Int64 = 2_000

  package let subscription = (suffix: "", inflight: 2 * Self.maxLocked)
  let options: JanitorProgram
  package internal(set) var totals = JanitorTotals()
  /// What the summary calls the things that were deleted.
  private var noun = "file"
  let folder: CacheFolder
  let monitor: FolderMonitor
  let report: (String) -> Void
  var evidence: RootEvidence
  /// Events whose files are absent, while nothing shows that the janitor looks in the right place.
  var open: [UInt64: Open] = [:]
  /// Evictions of entries that are busy, with the time of the first look.
  var busy: [UInt64: (event: EvictEvent, since: Int64, locked: Membership?)] = [:]
  /// Between two looks at the busy entries, two explanations of a wrong root, and two questions about the trash.
  private var looks = Interval()
  var explanations = Interval()
  var questionsForHits = Interval()
  /// A live entry whose file was not found.
  var missingKey: Bytes?
  var isSubscribed = false
  private var wasShort = false
  var trash = TrashQueue()
  var release = SpaceRelease()
  /// What could not be deleted from the trash, and when to try again.
  var undeleted: [(item: TrashQueue.Item, notBefore: Int64)] = []
  /// Nil in a dry run.
  var folders: EmptiedFolders?
  /// It takes the place of `folders` under `unit=uploads`.
  var uploadFolders: UploadFolders?
  /// The free space that the cache's policy asks for, as the sidecar has last said.
  var floorBytes: Int64 = 0
  /// More in the trash is due than the last round has deleted.
  var hasDueTrash = false
  var syncs = Interval()
  /// One entry for each set of locks that has kept an entry from going for space.
  var heldLocks: [Membership] = []
  /// The journal's epoch, which is part of the names in the trash.
  private var epoch: UInt32 = 0

  /// It only keeps the entries like the folder, until `beginDeleting`. `report` prints one line.
  package init(
    _ options: JanitorProgram, _ folder: CacheFolder, host: (any JanitorHost)? = nil, report: @escaping (String) -> Void
  ) throws(JanitorError) {
    self.options = options
    self.folder = folder
    self.report = report
    monitor = try FolderMonitor(options, folder, host: host, report: report)
    evidence = options.evidence
  }

  /// Takes over the files that earlier runs have left in the trash.
  package mutating func beginDeleting() throws(JanitorError) {
    guard !mayDelete else { return }
    do { try folder.beginDeleting() } catch { throw .directory(error.path, error.reason) }
    if let error = followRoot() { throw .directory(error.path, error.reason) }
  }

  var layout: JanitorLayout { monitor.layout }
  var mayDelete: Bool { folder.trash != nil }
  package var hasUrgentWork: Bool { hasDueTrash || monitor.hasUrgentWork }
  package var isHurried: Bool { monitor.isHurried }

  package var hasUnanswered: Bool { !open.isEmpty || !busy.isEmpty }
  package var unanswered: [UInt64] { open.keys.sorted() + busy.keys.sorted() }

  package var sleepMilliseconds: Int64? {
    guard let policy = monitor.policy, var time = monitor.idleMilliseconds else { return nil }
    if let oldest = trash.oldestMovedAt {
      time = min(time, oldest + options.folder.graceMilliseconds - wallMilliseconds())
    }
    if policy.freeSpace ?? policy.freeInodes != nil { time = min(time, Self.diskPollMilliseconds) }
    let hasSpaceToWatch = monitor.pollsForSpace || monitor.space.status.needsAttention
    let hasFoldersToRemove = folders?.isEmpty == false || uploadFolders?.isEmpty == false
    if trash.count > 0 || hasFoldersToRemove || hasSpaceToWatch {
      time = min(time, Self.trashPollMilliseconds)
    }
    return time
  }

  package var isCalm: Bool {
    guard let policy = monitor.policy, !isHurried, !hasUnanswered else { return false }
    return evidence.state != .misses && disk?.isShort(under: policy) != true
  }

  package mutating func take(floorBytes: Int64) { self.floorBytes = floorBytes }

  package mutating func keepHouse() {
    // The dry run of a separate janitor only shows the evictions.
    if options.isDryRun, monitor.host == nil { return }
    if let isRound = monitor.beginTick(trashBytes: trash.bytes) {
      if isRound { keepSpace() }
      monitor.talkToSidecar(sparing: trash, isRound: isRound)
    }
    guard mayDelete else { return }
    monitor.watchFilling()
    emptyTrash(now: wallMilliseconds())
    folder.restoreTrash()
  }

  /// Continues in another directory if that has taken the place of the opened one. Returns nil if the folder can be used.
  mutating func followRoot() -> FolderError? {
    do {
      try folder.reopenIfReplaced()
      guard let present = folder.trash, present !== folders?.trash else { return nil }
      (trash, folders) = (TrashQueue(), EmptiedFolders(in: present))
      let dropsFolders = !options.folder.keepsFolders && !layout.keepsFolders
      if options.folder.takesEveryName, dropsFolders { uploadFolders = UploadFolders(in: folder.root) }
      if options.takesLeftovers { try takeLeftovers(of: present) }
    } catch { return error }
    return nil
  }

  package mutating func begin(epoch: UInt32, isFirst: Bool) {
    self.epoch = epoch
    isSubscribed = true
    open = [:]
    busy = [:]
    if !isFirst { monitor.isStale = true }
  }

  package mutating func endSubscription() { isSubscribed = false }

  package mutating func evict(_ events: [EvictEvent], _ reply: inout JanitorReply, at now: Int64) {
    let trouble = followRoot()?.description
    monitor.catchUp()
    for event in events {
      if let trouble { fail(event, trouble, &reply) } else { remove(event, &reply, now) }
    }
    if !open.isEmpty, evidence.fits(at: now) { reconsider(&reply, now) }
  }

  package mutating func cancel(_ cancel: CancelledEviction, _ reply: inout JanitorReply, at now: Int64) {
    // If the root is missing, the attempt to restore fails, and says so.
    _ = followRoot()
    monitor.catchUp()
    restore(cancel.entry, of: cancel.evictionSequence, &reply, sequence: cancel.sequence, now)
  }

  /// Looks for the files again. Those that are found are deleted, and those that are still absent count as deleted.
  mutating func reconsider(_ reply: inout JanitorReply, _ now: Int64) {
    let all = open
    open = [:]
    for (sequence, event) in all.sorted(by: { $0.key < $1.key }) {
      switch event {
      case .eviction(let event): remove(event, &reply, now)
      case .cancel(let of, let entry): restore(entry, of: of, &reply, sequence: sequence, now)
      }
    }
  }

  private func trashName(_ sequence: UInt64) -> String { "\(String(epoch, radix: 16))-\(sequence)" }

  // MARK: One eviction

  mutating func remove(_ event: EvictEvent, _ reply: inout JanitorReply, _ now: Int64) {
    let (key, name) = (event.entry.key, trashName(event.sequence))
    let path: FolderPath
    do { path = try layout.path(of: key) } catch { return refuse(event, error.description, &reply) }
    let busySince = busy.removeValue(forKey: event.sequence)?.since ?? now
    if event.cause == .space, hasDeletedForSpace(key, at: path) {
      // The janitor has deleted it itself. The entry has ended now, so a hit or a veto means that the blob is wanted.
      trash.allowReturn(of: key)
      noteFound(key, &reply, now)
      return forget(event, &reply)
    }
    if folder.lacksDisk, folder.finder.entry(path) == nil, awaitsDisk(event, &reply, now) { return }
    defer { if monitor.actions.isAction(key), !folder.root.lacks(path) { monitor.actions.noteKept(key) } }
    let request = DeletionRequest(
      event.cause, lastUseMilliseconds: max(event.registeredAtMilliseconds, event.lastUseMilliseconds),
      isPinned: monitor.host?.link.rules().isPinned(key) == true)
    let canWait = event.cause != .space && !event.isDeletedByCache
    if canWait, folder.isBeingEmptied { return busy[event.sequence] = (event, now, nil) }
    if mayHaveMissedUse(before: event), folder.finder.entry(path) != nil {
      noteFound(key, &reply, now)
      totals.newer += 1
      say("left alone, it has expired while no use was seen: \(key)")
      return reply.say("keep", event.sequence)
    }
    if event.reason == .expired, let doubt = monitor.references.doubt(about: key), !folder.root.lacks(path) {
      totals.newer += 1
      say("left alone, \(doubt), and may need it: \(key)")
      return reply.say("keep", event.sequence)
    }
    // In a dry run, the referrers that would be deleted are still there.
    let heedsReferrers = [.expired, .space].contains(event.cause) && !options.isDryRun
    if heedsReferrers, let why = monitor.reasonOfReferences(toKeep: key, request) {
      if canWait, now - busySince < waitMilliseconds { return busy[event.sequence] = (event, busySince, nil) }
      totals.newer += 1
      report("left alone, \(why): \(key)")
      return reply.say("keep", event.sequence)
    }
    switch folder.remove(path, request, as: name) {
    case .moved(let entry):
      noteFound(key, &reply, now)
      noteMoved(entry, as: name, key: event.cause == .request ? nil : key)
      if event.cause == .request { trash.forget(key) }
      if event.cause == .space { monitor.space.note(.deletedForSpace(bytes: entry.ownBytes), about: key) }
      say("\(options.isDryRun ? "would delete" : "deleted") \(key) (\(entry.sizeBytes) bytes, \(event.reason.text))")
    case .unlinked(let entry):
      noteFound(key, &reply, now)
      noteUnlinked(entry)
      if event.cause == .space { monitor.space.note(.deletedForSpace(bytes: entry.ownBytes), about: key) }
      say(
        "deleted \(key) (\(entry.sizeBytes) bytes, \(event.reason.text)) without grace: it cannot be moved to the trash"
      )
    case .absent(isBlocked: true) where !options.folder.adopts:
      return refuse(event, "one of the folders in its path is a link or a file", &reply)
    case .absent where folder.trash?.has(name) == true: noteFound(key, &reply, now)
    case .absent where !options.isDryRun && evidence.verdict(onAbsent: event, at: now) == .undecided:
      return open[event.sequence] = .eviction(event)
    case .absent:
      totals.absent += 1
      say("absent \(key)")
    case .stays(let facts):
      if facts.verdict == .wait(.toolLock), now - busySince < Self.lockWaitMilliseconds, busy.count < Self.maxLocked {
        return busy[event.sequence] = (event, busySince, facts.entry.membership)
      }
      // An eviction for size does not wait: the next entry can go in its place.
      if case .wait = facts.verdict, event.reason != .size, now - busySince < waitMilliseconds {
        return busy[event.sequence] = (event, busySince, nil)
      }
      return leave(facts, event, &reply, now)
    }
    forget(event, &reply)
  }

  /// Takes the eviction of an entry whose file may be on the missing disk. Returns false if it counts as deleted.
  private mutating func awaitsDisk(_ event: EvictEvent, _ reply: inout JanitorReply, _ now: Int64) -> Bool {
    let key = event.entry.key
    switch event.cause {
    case .expired, .space:
      totals.newer += 1
      say("left alone, its disk is not mounted: \(key)")
      reply.say("keep", event.sequence)
    case .request: busy[event.sequence] = (event, now, nil)
    case .reportedGone: return false
    }
    return true
  }

  /// In a wrong root too, the ledger lacks the key and the file is absent. But nothing has been deleted there.
  private func hasDeletedForSpace(_ key: Bytes, at path: FolderPath) -> Bool {
    let isRightRoot = options.folder.adopts || totals.moved + totals.freed > 0
    return isRightRoot && monitor.space.isUnknown(key) && folder.root.lacks(path)
  }

  /// The cluster does not always wait for an attached sidecar that is stopped, and under `noatime` the reads of that time
  /// have left no trace.
  private func mayHaveMissedUse(before event: EvictEvent) -> Bool {
    guard event.reason == .expired, folder.root.mount.recording == .never else { return false }
    guard monitor.host?.isAttached == true else { return false }
    // The event's last use includes the window, and its idle time does not.
    let window = monitor.policy?.terms(for: event.entry.key).windowMilliseconds ?? 0
    let decidedAt = event.lastUseMilliseconds &- window &+ event.idleMilliseconds
    return decidedAt < monitor.space.begunAt.milliseconds
  }

  /// A backup has a file open only for a moment.
  private var waitMilliseconds: Int64 {
    let wanted = Self.waitMilliseconds.lowerBound + 2 * monitor.quietMilliseconds
    return options.isDryRun ? 0 : min(wanted, Self.waitMilliseconds.upperBound)
  }

  /// Tries the evictions of busy entries again.
  package mutating func work(_ reply: inout JanitorReply, at now: Int64) {
    let isShort = monitor.isShort
    // The sidecar hears of a new shortage at once.
    if exchange(&wasShort, with: isShort) != isShort { reply.wantsReport = isShort }
    guard !busy.isEmpty, !options.isDryRun, looks.restart(after: Self.lookAgainMilliseconds, at: now) else { return }
    guard followRoot() == nil else { return }
    monitor.catchUp()
    for (_, waiting) in busy.sorted(by: { $0.key < $1.key }) {
      if now - waiting.since < Self.lockWaitMilliseconds, waiting.locked.map(folder.isLocked) == true { continue }
      remove(waiting.event, &reply, now)
    }
  }

  private mutating func leave(_ facts: EntryFacts, _ event: EvictEvent, _ reply: inout JanitorReply, _ now: Int64) {
    let (key, reason) = (event.entry.key, facts.verdict.reason ?? .notDue)
    let (why, mark, _) = reason.explanation
    // Without adoption, these are signs of a wrong root or layout.
    if !options.folder.adopts, [.symbolicLink, .specialFile, .notAnEntry, .mount].contains(facts.entry.protection) {
      return refuse(event, why, &reply)
    }
    // The monitor sums up the reasons that may keep thousands of files.
    let isNamedByDoctor = mark ?? .well != .well
    let isNoLongerEntry = facts.entry.protection != nil && event.isDeletedByCache
    let isSummed = isNamedByDoctor || isNoLongerEntry
    let isRepeatedFailure = mark == .fault && !monitor.failedKeys.insert(key.hashValue).inserted
    if !isSummed || isVerbose, !isRepeatedFailure { report("left alone, \(why): \(key)") }
    if case .protected = reason { return forget(event, &reply) }
    if isRepeatedFailure {
      noteProof(key, &reply, now)
    } else {
      noteFound(key, &reply, now)
      if mark == .fault { totals.failed += 1 } else { totals.newer += 1 }
    }
    monitor.status.noteVerdict(isTouched: monitor.isSuspect(facts.verdict))
    if facts.entry.membership?.isBuildFolder != true { monitor.weigh(key, facts.entry) }
    // An entry whose references are gone cannot live on. Parked, it comes again at the next start.
    if mark == .fault, event.reason == .cascade { return reply.say("term", event.sequence, why: why) }
    reply.say("keep", event.sequence)
  }

  private func forget(_ event: EvictEvent, _ reply: inout JanitorReply) {
    monitor.host?.link.usage.withLock { $0.set(event.entry.key) }
    if !options.isDryRun { monitor.space.note(.gone, about: event.entry.key) }
    monitor.actions.forget(event.entry.key)
    if !monitor.failedKeys.isEmpty { monitor.failedKeys.remove(event.entry.key.hashValue) }
    reply.acknowledge([event.sequence])
  }

  mutating func noteUnlinked(_ entry: FolderEntry) {
    if entry.isDirectory { noun = "entry" }
    totals.freed += 1
    totals.freedBytes += entry.ownBytes
  }

  /// A hit on `key` brings the entry back.
  mutating func noteMoved(_ entry: FolderEntry, as name: String, key: Bytes?) {
    (totals.moved, totals.movedBytes) = (totals.moved + 1, totals.movedBytes + entry.sizeBytes)
    if entry.isDirectory { noun = "entry" }
    guard !options.isDryRun else { return }
    monitor.status.noteVerdict(isTouched: false)
    let now = wallMilliseconds()
    for (index, part) in CacheFolder.trashNames(of: entry, name).enumerated() {
      let (bytes, inodes) = index == 0 ? (entry.ownBytes, entry.inodes) : (0, 1)
      trash.add(
        .init(name: part, bytes: bytes, inodes: inodes, movedAtMilliseconds: now, key: part == name ? key : nil))
    }
    noteFolders(of: entry)
  }

  /// They are removed later, if they stay empty.
  mutating func noteFolders(of entry: FolderEntry) {
    guard !layout.keepsFolders else { return }
    uploadFolders?.note(deleted: entry, now: wallMilliseconds())
    for folder in folder.rules.droppableFolders(of: entry) { folders?.note(folder, now: wallMilliseconds()) }
  }

  private mutating func refuse(_ event: EvictEvent, _ why: String, _ reply: inout JanitorReply) {
    totals.refused += 1
    report("refused: \(event.entry.key): \(why)")
    reply.say("term", event.sequence, why: why)
  }

  private mutating func fail(_ event: EvictEvent, _ why: String, _ reply: inout JanitorReply) {
    totals.failed += 1
    report("not deleted, will be tried again: \(event.entry.key): \(why)")
    reply.say("nak", event.sequence, why: why)
  }

  private var isVerbose: Bool { options.isVerbose || options.isDryRun }

  func say(_ line: @autoclosure () -> String) { if isVerbose { report(line()) } }

  // MARK: One cancel

  private mutating func restore(
    _ entry: EntryName, of: UInt64, _ reply: inout JanitorReply, sequence: UInt64, _ now: Int64
  ) {
    // An event that was still waiting has not deleted anything.
    let wasOpen = open.removeValue(forKey: of) != nil || busy.removeValue(forKey: of) != nil
    guard !options.isDryRun, !wasOpen, let path = try? layout.path(of: entry.key)
    else { return reply.acknowledge([sequence]) }
    trash.allowReturn(of: entry.key)
    let ofOwnPlan = trash.name(of: entry.key).flatMap { $0.hasPrefix(Self.ownPlanPrefix) ? $0 : nil }
    let name = ofOwnPlan ?? trashName(of)
    let restoration: Trash.Restoration
    do { restoration = try restore(name, to: path, entry.key) } catch {
      // Its grace does not end while it is owed.
      trash.remove(name)
      totals.failed += 1
      report("not restored, will be tried again: \(entry.key): \(error)")
      return reply.say("nak", sequence, why: error.description)
    }
    switch restoration {
    case .restored: break
    case .notInTrash:
      if folder.finder.entry(path) == nil, !folder.lacksDisk {
        guard evidence.fits(at: now) else {
          open[sequence] = .cancel(of: of, entry)
          return
        }
        sayGone(entry, of, &reply)
      }
    case .replaced:
      trash.add(trash.remove(name) ?? TrashQueue.Item(name: name, bytes: 0, movedAtMilliseconds: wallMilliseconds()))
      trash.forget(entry.key)
      say("not restored, a newer file is there: \(entry.key)")
    }
    reply.acknowledge([sequence])
  }

  /// Reports that the blob of a revived entry has already been unlinked, because the cancel came after the grace
  /// period.
  private func sayGone(_ entry: EntryName, _ sequence: UInt64, _ reply: inout JanitorReply) {
    report("cancelled too late, the file is gone: \(entry.key)")
    reply.acknowledgeGone([sequence])
  }

  /// Sums up in one line what has been done so far.
  package var summary: String {
    var parts =
      options.isDryRun
      ? ["would delete \(Figures.count(totals.moved, noun)), \(Figures.bytes(totals.movedBytes))"]
      : [
        "freed \(Figures.bytes(totals.freedBytes - release.fruitlessBytes)) in \(Figures.count(totals.freed, noun))"
      ]
    if trash.count > 0 {
      parts.append("\(Figures.bytes(trash.bytes)) in \(Figures.count(trash.count, noun)) wait in the trash")
    }
    for (count, what) in [
      (totals.absent, "absent"), (open.count, "not acknowledged (no file of this cache is found)"),
      (totals.newer, "left alone"), (totals.restored, "restored"), (totals.refused, "refused"),
      (totals.failed, "failed"),
    ] where count > 0 {
      parts.append("\(count) \(what)")
    }
    return parts.joined(separator: ", ")
  }
}

extension EvictEvent {
  fileprivate var cause: DeletionRequest.Cause {
    isDeletedByCache ? .reportedGone : reason == .expired ? .expired : reason == .size ? .space : .request
  }
}
