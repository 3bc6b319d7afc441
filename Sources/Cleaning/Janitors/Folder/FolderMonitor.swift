import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// Keeps the sidecar's entries like the folder: it passes on what the kernel reports, and runs the scans. It works on the
/// janitor's thread, between evictions, so each decision knows the latest uses.
package final class FolderMonitor {
  private static let roundMilliseconds: Int64 = 200
  private static let sliceMilliseconds: Int64 = 100
  private static let retryMilliseconds: Int64 = 1_000
  private static let refusalMilliseconds: Int64 = 30_000
  /// The sidecar forgets a report that is not repeated in time.
  private static let longestSleepMilliseconds = DiskBook.freshMilliseconds * 2 / 3
  /// Larger requests do not fit into the processor's cache.
  private static let reportKeys = 1_024
  /// Between two scans of a folder whose uses the kernel does not report.
  private static let untrackedIntervalMilliseconds: Int64 = 6 * 3_600_000
  /// The pause before an early scan, as a multiple of the time that the last one took: after lost events, and after new links.
  private static let (restShare, linkRestShare): (Int64, Int64) = (10, 100)
  /// How long a disk that is short waits for the uses that only the store knows.
  private static let orderPatienceMilliseconds: Int64 = 5_000
  private static let reportDelayMilliseconds: Int64 = 3_000
  private static let watchRetryMilliseconds: Int64 = 10_000
  /// A sweep may pause for an eighth of the TTL, within these bounds.
  private static let quietMilliseconds: ClosedRange<Int64> = 500...600_000
  /// Somewhat less than a day, because nightly jobs do not start on the minute.
  private static let dayMilliseconds: Int64 = 20 * 3_600_000
  /// The pause before a directory is measured again: this multiple of the time it took, and at least a second.
  private static let measureShare: Int64 = 20
  /// The pause between two looks at the running jobs: at least this long, and this multiple of the time that one took.
  private static let jobPauseMilliseconds: Int64 = 2_000
  private static let jobRestShare: Int64 = 200

  let program: JanitorProgram
  let folder: CacheFolder
  let layout: JanitorLayout
  let index: IndexClient
  let host: (any JanitorHost)?
  let space: SpaceKeeper
  /// Nil if the kernel reports the files.
  private var walker: LedgerWalker?
  /// Whether the last scan has found the folder to be the cache's, and has adopted its files.
  private var hasAdopted: Bool?
  var firstAge = FileTimes.Age.byArrival
  /// The same for the later scans. Where nobody can agree to the deletions on another disk, its files count as new.
  private(set) var laterAge = FileTimes.Age.byArrival
  var hasOwner = false
  /// Whether the first scan has to find out what would be deleted at once.
  var wantsPreview = false
  /// What the first scan has found for that preview.
  var forecast: LeaseForecast?
  /// False until the owner has agreed. Such evictions would outlast a "no".
  var mayEvictForSpace = true {
    didSet { host?.link.usage.withLock { $0.isMeasured = mayEvictForSpace && result != nil } }
  }
  /// What the sidecar has not been told yet.
  var changes: [JanitorNews] = []
  /// Another scan is wanted as soon as may be.
  var isStale = true
  /// Only a scan finds out whether a new hard link is inside the folder.
  var hasNewLinks = false
  /// Only a scan finds the size of what is kept.
  private var keptGrowth = KeptGrowth()
  /// What the last scan has found to be older than the TTL.
  var debris: [Debris] = []
  var status: FolderStatus
  private(set) var result: FolderScan.Result?
  private var lastBegin: KnownKeys.Moment?
  private var root: FolderRoot
  /// An urgent scan runs at full speed, any other takes a tenth of the time.
  private var running: (scan: FolderScan, isUrgent: Bool, begunAt: Int64)?
  private var lastScan: (endedAt: Int64, tookMilliseconds: Int64)?
  /// Directories whose size has changed, and when each may be measured again.
  private var unmeasured: [FolderPath: Int64] = [:]
  private var notBefore = Int64.min
  /// These are for the time without a cluster.
  private var nextLoneWalkAt = Int64.min
  private var hasEarlyLedger = false
  private var compactedCount = 0
  private var talkedAt = Int64.min / 2
  private var nextJobLookAt = Int64.min
  private var roundAt = Int64.min / 2
  /// The last call of `tick` was a whole round.
  private var isUpToDate = false
  private var fault: HearingFault??
  private var trackingError: SystemError?
  private var fillRate = FillRate()

  init(
    _ program: JanitorProgram, _ folder: CacheFolder, host: (any JanitorHost)? = nil, report: @escaping (String) -> Void
  )
    throws(JanitorError)
  {
    self.program = program
    self.folder = folder
    self.host = host
    root = folder.root
    layout = try JanitorLayout(program.folder.layout)
    status = FolderStatus(folder, program, report: report)
    index = IndexClient(socketPath: program.eventSocketPath, cache: program.cache)
    index.host = host
    let hearsKernel = program.folder.kernel == .on || program.folder.kernel == .auto && root.mount.isLocal
    space = SpaceKeeper(
      cache: program.cache, root: program.folder.root, hearing: hearsKernel ? .kernel : .sidecar,
      knowsAllEntries: hearsKernel && program.folder.adopts && !layout.needsFileHeads,
      isDryRun: program.isDryRun, host: host, ask: index.ask)
    walker = hearsKernel ? nil : LedgerWalker(folder, layout, space)
    guard let link = host?.link else { return }
    folder.hasPin = { [unowned folder] entry in
      let rules = link.rules()
      guard entry.membership != nil else {
        return folder.rules.smallFolder(around: entry.path).map { rules.isPinned(Bytes($0)) } == true
      }
      // The pin of a build folder covers the units in it.
      return entry.parts.contains { rules.hasPin(atOrBelow: Bytes($0.path)) }
        || entry.tool?.whole.map { rules.isPinned(Bytes($0.key)) } == true
    }
  }

  /// Nil until a sidecar in another process has answered.
  var policy: CachePolicy? { host?.link.rules().policy ?? index.policy }

  /// Under `noatime`, only the cluster knows the uses before the start, so it is asked first if there is time.
  var hasOrderOfUse: Bool { result != nil || space.isCutOff || hasEarlyLedger }
  var hearsAllUses: Bool { fault == .some(nil) }
  /// What counts towards the size limit; nil if a separate janitor does not know that.
  var countedBytes: Int64? { host?.link.countedBytes ?? space.update { $0.ledger.totalBytes } }
  /// Whether the scans and the kernel's events fill the ledger.
  var feedsLedger: Bool { space.isDeciding && walker == nil }

  private var ttlMilliseconds: Int64 { index.policy?.ttlMilliseconds ?? CachePolicy.defaultTTLMilliseconds }
  private var lacksWatches: Bool { trackingError != nil || folder.tracker?.unwatchedCount ?? 0 > 0 }

  var quietMilliseconds: Int64 {
    min(max(ttlMilliseconds / 8, Self.quietMilliseconds.lowerBound), Self.quietMilliseconds.upperBound)
  }

  /// Whether `tick` should be called again at once.
  var hasUrgentWork: Bool { running?.isUrgent == true && monotonicMilliseconds() >= notBefore }

  var isHurried: Bool { fillRate.isHurried(at: monotonicMilliseconds()) }

  /// Looks how fast the disk fills, if a limit can do anything about that.
  func watchFilling() {
    guard let policy, policy.ownSize != nil || policy.freeSpace != nil, let space = root.space else {
      return
    }
    fillRate.measured(freeBytes: space.freeBytes, at: monotonicMilliseconds())
    guard let link = host?.link else { return }
    link.isHurried.store(isHurried, ordering: .relaxed)
    keptGrowth.measured(otherBytes: otherBytes(space, link), limitBytes: policy.ownSize?.highBytes ?? space.totalBytes)
  }

  /// What fills the disk apart from the entries.
  private func otherBytes(_ space: statvfs, _ link: JanitorLink) -> Int64 {
    space.totalBytes - space.freeBytes - link.usedBytes
  }

  /// How long `tick` can wait unless the link's wake-up comes; nil while there is work.
  var idleMilliseconds: Int64? {
    guard running == nil, changes.isEmpty, unmeasured.isEmpty, folder.tracker?.hasChanges != true, isUpToDate else {
      return nil
    }
    let pass = folder.tracker?.filter.nextPassAt.map { $0 - wallMilliseconds() }
    return min(nextScanAt - monotonicMilliseconds(), pass ?? .max, Self.longestSleepMilliseconds)
  }

  /// Must be called several times a second, or after `idleMilliseconds`. An entry whose file waits in `trash` is restored, and not forgotten.
  /// `keepSpace` runs in each round. `isForced` begins a round at once.
  func tick(
    trash: TrashQueue = TrashQueue(), at now: Int64 = monotonicMilliseconds(), isForced: Bool = false,
    keepSpace: () -> Void = {}
  ) {
    let isRound = isForced || now - roundAt >= (isHurried ? FillRate.hurriedMilliseconds : Self.roundMilliseconds)
    isUpToDate = isRound
    guard isRound || hasUrgentWork else { return }
    if isRound { roundAt = now }
    catchUp()
    for question in host?.link.takeQuestions() ?? [] { question.answer.yield(status.explain(question, layout)) }
    guard followRoot() else { return }
    host?.link.answerQuestionsAboutDisk { folder.account(of: $0, status.holders, trashBytes: trash.bytes) }
    if isRound {
      renewEntriesOfJobs(at: now)
      updateLedger(at: now)
      keepSpace()
      if space.isCutOff { status.sayFaults(space.faults) }
    }
    // The reports can wait for the end of a plan on a disk that is short.
    if isForced, now - talkedAt < Self.reportDelayMilliseconds, isShort { return }
    talkedAt = now
    guard now >= notBefore, host?.isCutOff != true else { return }
    if isRound { weighNewShares() }
    if isRound, folder.trash != nil { storeJudgement() }
    if !debris.isEmpty, folder.trash != nil { removeDebris(sparing: trash) }
    withoutActuallyEscaping(keepSpace) { keepSpace in
      index.meanwhile = { self.keepSpaceWhileWaiting(keepSpace) }
      defer { index.meanwhile = nil }
      talkToSidecar(trash, isRound: isRound, at: now)
    }
  }

  /// A slow store must not let the disk fill. This only appends to `changes`, whose beginning may be on its way.
  private func keepSpaceWhileWaiting(_ keepSpace: () -> Void) {
    guard feedsLedger, hasOrderOfUse, root.isCurrent else { return }
    catchUp()
    collectChanges(at: monotonicMilliseconds())
    keepSpace()
  }

  private func talkToSidecar(_ trash: TrashQueue, isRound: Bool, at now: Int64) {
    do throws(IndexClient.Failure) {
      if isRound { try status.send(to: index, host?.link, space, at: now) }
      if isRound, !space.isDeciding { collectChanges(at: now) }
      try sendChanges()
      try scan(trash, at: now)
    } catch .refused(let reason), .unknownCache(let reason) {
      if program.folder.adopts {
        status.sayOnce("the folder cannot be compared with the registered entries: \(reason)")
      }
      notBefore = now + Self.refusalMilliseconds
    } catch {
      // The janitor's own connection reports a sidecar that is away, and the sidecar a store that is.
      notBefore = now + Self.retryMilliseconds
    }
  }

  /// Call it only when deletions are permitted: a dry run and a refused start must leave no judgement behind.
  func storeJudgement() {
    guard let failure = folder.storeJudgement() else { return }
    status.sayOnce("cannot write \(failure); if that lasts, the next start judges the folder again", topic: "judgement")
  }

  /// A link stays while its target can be restored. Only a janitor in the sidecar's process knows the pins.
  private func removeDebris(sparing trash: TrashQueue) {
    let rules = host?.link.rules()
    for one in exchange(&debris, with: []) where rules?.hasPin(atOrBelow: Bytes(one.path)) == false {
      if one.target.flatMap({ trash.name(of: Bytes($0)) }) == nil { folder.remove(one) }
    }
  }

  /// Returns whether the file has gone.
  func remove(abandoned entry: FolderEntry) -> Bool {
    guard host?.link.rules().isPinned(Bytes(entry.path)) == false, folder.remove(abandoned: entry) else { return false }
    status.sayOnce(
      "deleted \(root.shown(entry.path)): temporary files go when nothing has used them for the TTL", topic: "abandoned"
    )
    return true
  }

  /// Reports the last uses, if the sidecar still answers.
  func finish() {
    running = nil
    catchUp()
    collectChanges(at: monotonicMilliseconds())
    do { try sendChanges() } catch { status.sayOnce("the last uses were not reported: \(error)") }
  }

  /// Takes the kernel's events up to this moment.
  func catchUp() {
    guard let tracker = folder.tracker else { return }
    let isAuto = program.folder.sweeps == .auto
    (tracker.filter.quietMilliseconds, tracker.filter.expectsTrashVisit) = (
      quietMilliseconds, isAuto && folder.trash != nil
    )
    tracker.filter.dayMilliseconds = isAuto ? min(ttlMilliseconds / 8, Self.dayMilliseconds) : 0
    tracker.catchUp()
    if tracker.hasOverflowed { host?.note(.overflow) }
    if tracker.hasOverflowed || tracker.hasLostFolders {
      isStale = true
      space.needsWalk = space.isDeciding
    }
    (tracker.hasOverflowed, tracker.hasLostFolders) = (false, false)
    if exchange(&tracker.hasKeptArrivals, with: false) { keptGrowth.noteArrival() }
    if fault == .some(nil), lacksWatches { tell(status.trackingFault(trackingError)) }
  }

  /// The keys among these that have live entries; nil if the sidecar does not say.
  func living(among keys: [Bytes]) -> [Bytes]? {
    monotonicMilliseconds() < notBefore ? nil : (try? index.ask(.living(keys)))?.entries.map(\.key)
  }

  /// Whether an unrecognised backup may be what keeps this entry. A change that the kernel has not reported is a new link.
  func isSuspect(_ verdict: Verdict) -> Bool {
    verdict == .keep(.touched(.access)) || verdict == .keep(.touched(.change)) && folder.tracker == nil
  }

  /// Returns false while the folder is missing.
  private func followRoot() -> Bool {
    do { try folder.reopenIfReplaced() } catch {
      (running, isStale) = (nil, true)
      tell(.folder(reason: error.description, remedy: error.remedy ?? "create the folder again, or mount its disk"))
      return false
    }
    guard root !== folder.root else { return true }
    let isOtherDisk = root.mount.identity != folder.root.mount.identity && !RootGuard.hasBeenKept(root.path)
    laterAge = isOtherDisk && !hasOwner ? .new : .byArrival
    root = folder.root
    running = nil
    lastScan = nil
    isStale = true
    space.needsWalk = space.isDeciding
    return true
  }

  private func tell(_ new: HearingFault?) {
    if fault != .some(new) { host?.note(.state(new)) }
    fault = .some(new)
  }

  // MARK: Uses and sizes

  /// A step may run for hours without touching a file, so the job itself counts as a use.
  private func renewEntriesOfJobs(at now: Int64) {
    guard now >= nextJobLookAt, !folder.jobEntries.items.isEmpty, let tracker = folder.tracker else { return }
    let begun = monotonicMilliseconds()
    for path in folder.entriesOfRunningJobs(at: wallMilliseconds()).keys { tracker.noteUse(of: path) }
    let ended = monotonicMilliseconds()
    nextJobLookAt = ended + max(Self.jobPauseMilliseconds, Self.jobRestShare * (ended - begun))
  }

  /// It needs no cluster.
  private func updateLedger(at now: Int64) {
    if space.followSidecar(disk: folder.disk, policy: index.policy), walker == nil {
      running = nil
      isStale = true
    }
    guard space.isDeciding, let policy else { return }
    followUnitOfSize(under: policy)
    collectChanges(at: now)
    if isShortWithoutOrder, !space.needsWalk, !hasNewLinks { hasEarlyLedger = true }
    if mustMakeRoomFirst { walkAlone() }
    let isHostedWithoutCluster = space.isCutOff && host != nil
    let adopts = hasAdopted ?? (isHostedWithoutCluster && program.folder.adopts)
    if hasOrderOfUse { walker?.walkIfDue(under: policy, adopts: adopts) }
    guard space.isCutOff else { return }
    if walker == nil, space.needsWalk, now >= nextLoneWalkAt { walkAlone() }
    guard changes.count > 2 * compactedCount + Self.reportKeys else { return }
    // One report of each kind for an entry is enough, and the outage may be long.
    var seen: Set<JanitorNews> = []
    changes = changes.reversed().filter { seen.insert(JanitorNews($0.key, $0.kind)).inserted }.reversed()
    changes.removeAll { space.unreported.contains($0.key) }
    compactedCount = changes.count
  }

  private func followUnitOfSize(under policy: CachePolicy) {
    let isBesideStore = host?.isAttached == false
    let countsLengths = isBesideStore ? countsLengths(policy) : program.folder.predatesJudgements
    if exchange(&folder.countsLengths, with: countsLengths) != countsLengths { isStale = true }
  }

  /// A disk that is short cannot wait until the first scan has been compared with the store.
  private var mustMakeRoomFirst: Bool {
    guard isShortWithoutOrder, running?.scan.isWalking != true else { return false }
    let timesShowUse = root.mount.recording != .never
    let hasWaited = wallMilliseconds() - space.begunAtMilliseconds >= Self.orderPatienceMilliseconds
    return timesShowUse || hasWaited
  }

  var isShort: Bool { policy.flatMap { folder.disk?.isShort(under: $0) } == true }
  private var isShortWithoutOrder: Bool { !hasOrderOfUse && feedsLedger && folder.trash != nil && isShort }

  /// Watches the folders and fills the ledger, as a scan does when the cluster answers.
  private func walkAlone() {
    let begun = monotonicMilliseconds()
    running = nil
    isStale = true
    beginTracking()
    space.update { $0.ledger.beginWalk() }
    for entry in folder.beginScan() {
      folder.scanned(EntryFacts(entry, DeletionRequest(nil, lastUseMilliseconds: .max), now: wallMilliseconds()))
      if entry.protection == nil, let key = try? layout.key(at: entry.path, in: root) { weigh(key, entry) }
    }
    folder.endScan()
    space.endWalk()
    hasEarlyLedger = true
    let ended = monotonicMilliseconds()
    nextLoneWalkAt = ended + Self.restShare * (ended - begun)
  }

  /// The deletions come first, so that the cluster never counts more than the limit.
  private func sendDeletionsForSpace() throws(IndexClient.Failure) {
    guard !space.unreported.isEmpty else { return }
    changes.removeAll { space.unreported.contains($0.key) }
    try space.reportDeletions(in: status.place)
  }

  private func sendChanges() throws(IndexClient.Failure) {
    // The walk must not wait for the registration of what it finds.
    if running?.scan.isWalking == true, isShortWithoutOrder { return }
    try sendDeletionsForSpace()
    compactedCount = 0
    var sent = 0
    defer { changes.removeFirst(sent) }
    for part in changes.parts(of: Self.reportKeys) {
      try index.ask(.report(Array(part)))
      sent += part.count
    }
  }

  /// Only the present state of an entry counts, so most temporary files are never registered.
  private func collectChanges(at now: Int64) {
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
        weigh(key, root.entry(path.array, file))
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
      }
    }
    noteInLedger(changes[first...])
    if changes.count > first, let latest = changes.last?.key {
      host?.note(.uses(count: changes.count - first, latest: latest))
    }
    // A directory stays on the list until a measurement has come after its last write.
    for (path, notBefore) in unmeasured where notBefore <= now {
      let (begun, idle) = (monotonicMilliseconds(), wallMilliseconds() - (tracker.lastUse(of: path) ?? 0))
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

  /// Tells the size limits what an entry takes on the disk. Call it before its length is reported.
  func weigh(_ key: Bytes, _ entry: FolderEntry) {
    if !folder.links.knows(entry) { hasNewLinks = true }
    let (bytes, isStuck) = (folder.links.diskBytes(of: entry), folder.isStuck(entry))
    host?.link.usage.withLock { usage in
      usage.set(key, sizeBytes: entry.sizeBytes, diskBytes: bytes, isStuck: isStuck)
      if let hold = folder.rules.settings.holdMilliseconds(of: entry) { usage.hold(key, forMilliseconds: hold) }
    }
    folder.note(measured: entry)
    guard feedsLedger else { return }
    guard entry.protection == nil else { return space.forget(key) }
    space.weigh(key, folder.weight(of: entry), firstUse: entry.lastUseByTimes, laterUse: entry.times.written)
  }

  private func noteInLedger(_ news: ArraySlice<JanitorNews>) {
    let now = wallMilliseconds()
    space.update { store in
      for one in news where one.kind == .opened || one.kind == .written { store.ledger.noteUse(of: one.key, at: now) }
      for one in news where one.kind == .removed || one.kind == .absent { store.ledger.remove(one.key) }
    }
  }

  /// Reports an entry that is back from the trash.
  func noteReturn(of path: FolderPath) {
    if let entry = folder.finder.entry(path, isAlone: true) { folder.noteReturn(of: entry) }
    measure(path)
  }

  /// The sidecar hears nothing of this, so no lease is renewed.
  private func weighNewShares() {
    for entry in folder.takeEntriesWithNewShares() where entry.protection == nil {
      guard let key = try? layout.key(at: entry.path, in: root) else { continue }
      let bytes = folder.links.diskBytes(of: entry)
      host?.link.usage.withLock { $0.correct(key, sizeBytes: entry.sizeBytes, diskBytes: bytes) }
    }
  }

  func countsLengths(_ policy: CachePolicy) -> Bool {
    host?.link.usage.withLock { $0.countsLengths(under: policy.ownSize) } == true
  }

  /// The inodes of an average entry; nil for directories of which none has been seen yet.
  var inodesPerEntry: Int64? {
    guard folder.rules.hasDirectories else { return result.map { max(1, $0.inodes / max(1, $0.entries)) } ?? 1 }
    if let tracker = folder.tracker, tracker.extent.entries > 0 {
      return Int64((tracker.extent.files + tracker.folderCount) / tracker.extent.entries)
    }
    return result.flatMap { $0.entries > 0 ? $0.inodes / $0.entries : nil }
  }

  // MARK: Scans

  private var nextScanAt: Int64 {
    guard let (endedAt, took) = lastScan, result != nil else { return 0 }
    let longest =
      program.folder.adopts && folder.tracker == nil ? Self.untrackedIntervalMilliseconds : FileTimes.dayMilliseconds
    let rest = Self.restShare * took
    return endedAt
      + min(
        program.folder.adoptEveryMilliseconds ?? min(ttlMilliseconds / 2, longest), isStale ? rest : .max,
        lacksWatches ? max(rest, Self.watchRetryMilliseconds) : .max, hasNewLinks ? Self.linkRestShare * took : .max,
        keptGrowth.pauseMilliseconds(afterScanOf: took) ?? .max)
  }

  private func beginTracking() {
    trackingError = nil
    do throws(SystemError) {
      if program.folder.kernel != .off { try folder.beginTracking(waking: host?.link.wakeup) }
    } catch {
      trackingError = error
    }
  }

  private func scan(_ trash: TrashQueue, at now: Int64) throws(IndexClient.Failure) {
    folder.isReported = index.isReported
    if running == nil, now >= nextScanAt {
      beginTracking()
      let blockBytes = min(Int64(root.space?.f_frsize ?? 1), DiskUsage.maxBlockBytes)
      host?.link.usage.withLock { $0.blockBytes = max(1, blockBytes) }
      let hasHeardAll = !isStale && !lacksWatches && folder.tracker != nil && program.folder.adopts && layout == .plain
      let scan = FolderScan(for: self, after: hasHeardAll ? lastBegin : nil)
      running = (scan, program.folder.adopts && (isStale || result == nil), now)
      (isStale, hasNewLinks) = (false, false)
      keptGrowth.beginScan()
    }
    guard let (scan, isUrgent, begunAt) = running else { return }
    let end = monotonicMilliseconds() + (isUrgent ? Self.roundMilliseconds : Self.sliceMilliseconds)
    repeat { try scan.step() } while !scan.isDone && monotonicMilliseconds() < end
    if trash.count > 0 { changes.removeAll { $0.kind == .absent && trash.name(of: $0.key) != nil } }
    // Keys that come in order are cheaper to store, and fill the pages of the store's index.
    changes.sort { $0.key < $1.key }
    try sendChanges()
    guard scan.isDone else { return }
    // The first scan has only collected the hard links. The next one can judge by them.
    let isPreliminary = lastScan == nil && hasNewLinks
    (running, lastScan) = (nil, (monotonicMilliseconds(), monotonicMilliseconds() - begunAt))
    if isPreliminary {
      isStale = true
      return
    }
    if scan.hasCaughtUp { host?.note(.caughtUp) }
    result = scan.result
    if let found = scan.forecast { forecast = found }
    laterAge = .byArrival
    lastBegin = scan.begin
    status.note(scan.result, adopts: scan.adopts)
    hasAdopted = scan.adopts
    host?.link.usage.withLock {
      ($0.isMeasured, $0.extraBytes) = (mayEvictForSpace, scan.result.usedBytes &- scan.result.bytes)
      $0.keptBytes = scan.result.arrivedKeptBytes
    }
    host?.note(.scanned)
    tell(status.trackingFault(trackingError))
    try status.send(to: index, host?.link, space, at: now)
  }
}

extension CacheRules {
  fileprivate func hasPin(atOrBelow path: Bytes) -> Bool {
    let folder = path + "/"
    return isPinned(path) || pins.all.contains { $0.bytes.hasPrefix(folder) }
      || policy.rules.contains { $0.isPinned && $0.prefix.hasPrefix(folder) }
  }
}
