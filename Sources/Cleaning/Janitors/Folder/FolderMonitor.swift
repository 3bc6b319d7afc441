import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import JanitorCore
import Primitives
import SidecarCore
import Synchronization

/// Keeps the sidecar's entries like the folder: it passes on what the kernel reports, and runs the scans. It works on the
/// janitor's thread, between evictions, so each decision knows the latest uses. This file has its rounds; the uses, the
/// ledger, the scans, the references, the debris and a missing disk have a file each.
package final class FolderMonitor {
  /// What the sidecar was last told about the kernel's reports.
  private enum Hearing: Equatable {
    case notBegun
    case complete
    case faulty(HearingFault)
  }

  static let roundMilliseconds: Int64 = 200
  static let retryMilliseconds: Int64 = 1_000
  private static let refusalMilliseconds: Int64 = 30_000
  /// The sidecar forgets a report that is not repeated in time.
  private static let longestSleepMilliseconds = DiskBook.freshMilliseconds * 2 / 3
  private static let reportDelayMilliseconds: Int64 = 3_000
  /// A sweep may pause for an eighth of the TTL, within these bounds.
  private static let quietMilliseconds: ClosedRange<Int64> = 500...600_000

  let program: JanitorProgram
  let folder: CacheFolder
  let layout: JanitorLayout
  let index: IndexClient
  let host: (any JanitorHost)?
  let space: SpaceKeeper
  /// Whether the kernel reports the files.
  let hearsKernel: Bool
  /// Otherwise they are listed for the ledger.
  var listing: FolderWalk?
  let references: RootReferences
  /// How the next scan dates the files that have no entry. Where nobody can agree to their deletion, they count as new.
  var age = FileTimes.Age.byArrival
  var hasOwner = false
  /// Whether the first scan has to find out what would be deleted at once.
  var wantsPreview = false
  /// False until the owner has agreed. Such evictions would outlast a "no".
  var mayEvictForSpace = true {
    didSet { host?.link.usage.withLock { $0.isMeasured = mayEvictForSpace && result != nil } }
  }
  /// Another scan is wanted as soon as may be.
  var isStale = true
  /// Only a scan finds out whether a new hard link is inside the folder.
  var hasNewLinks = false
  /// Only a scan finds the size of what is kept.
  var keptGrowth = KeptGrowth()
  /// What the last scan has found to be older than the TTL.
  var debris: [Debris] = []
  /// The hashes of the keys whose deletion has failed. Each is logged and counted once.
  var failedKeys: Set<Int> = []
  var status: FolderStatus
  /// The result of the last whole scan.
  var result: FolderScan.Result?
  var root: FolderRoot
  var running: FolderScan?
  var lastScan: (endedAt: Int64, tookMilliseconds: Int64)?
  /// Directories whose size has changed, with the pause before each is measured again.
  var unmeasured: [FolderPath: Pause] = [:]
  private var afterFailure = Pause()
  private var postponedSince: Int64?
  var afterJobLook = Pause()
  var afterUnstoredReads = Pause()
  var sentReport: StoreRequest?
  /// The monotonic time up to which the kernel's events have been taken.
  var caughtUpAt: Int64 = 0
  /// The host's `endedOpenings` at that time.
  var caughtUpOpenings = 0
  var sentHitQuestion: StoreRequest?
  /// The wall time up to which the hits on incomplete actions are known.
  var hitsKnownUntil = wallMilliseconds()
  private var sentCensus: StoreRequest?
  private var awaitsAnswer = false
  private var roundAt = Int64.min / 2
  /// The last tick was a whole round.
  private var isUpToDate = false
  private var hearing = Hearing.notBegun
  /// Unlike `hearing`, it is not about a missing disk.
  private(set) var hearsAllUses = false
  var trackingError: SystemError?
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
    status.isOfServer = program.folder.takesEveryName
    index = IndexClient(socketPath: program.eventSocketPath, cache: program.cache, host: host)
    hearsKernel = program.folder.kernel == .on || program.folder.kernel == .auto && root.mount.isLocal
    var setup = JanitorSetup(root: program.folder.root, hearing: hearsKernel ? .kernel : .sidecar)
    setup.isHosted = host != nil
    setup.isDryRun = program.isDryRun
    setup.deletionsPerRound = JanitorRequest.maxKeys / 2
    space = SpaceKeeper(setup, of: program.cache, index: index, report: report)
    references = RootReferences(index, root, layout, evicts: program.folder.adopts)
    folder.isReadForReferences = { [references] in references.known.mayBeRead(Bytes($0)) }
    space.completeStandings = { [unowned self] in addReferrers(to: &$0) }
    holdEntriesWithoutDisk()
    recordReadsOfSidecar()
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

  var ttlMilliseconds: Int64 { index.policy?.ttlMilliseconds ?? CachePolicy.defaultTTLMilliseconds }
  var lacksWatches: Bool { trackingError != nil || folder.tracker?.unwatchedCount ?? 0 > 0 }

  var quietMilliseconds: Int64 {
    min(max(ttlMilliseconds / 8, Self.quietMilliseconds.lowerBound), Self.quietMilliseconds.upperBound)
  }

  /// Whether the next tick should follow at once.
  var hasUrgentWork: Bool {
    let hasUrgentScan = running?.isUrgent == true && afterFailure.isOver
    let hasUrgentRound = space.status.hasUrgentWork && root.isCurrent
    return hasUrgentScan || awaitsAnswer || hasUrgentRound
  }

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
    max(0, space.totalBytes - space.freeBytes) - link.usedBytes
  }

  /// How long the next tick can wait unless the link's wake-up comes; nil while there is work.
  var idleMilliseconds: Int64? {
    guard running == nil, space.reports.isEmpty, unmeasured.isEmpty, folder.tracker?.hasChanges != true, isUpToDate
    else {
      return nil
    }
    if references.hasWork || !hearsKernel && !actions.missing.byAction.isEmpty { return nil }
    let pass = folder.tracker?.filter.nextPassAt.map { $0 - wallMilliseconds() }
    let nextWorkAt = min(nextScanAt, actions.missing.nextLookAt ?? .max)
    // The kernel reports no mount.
    let longest = folder.lacksDisk ? Self.retryMilliseconds : Self.longestSleepMilliseconds
    return min(nextWorkAt - monotonicMilliseconds(), pass ?? .max, longest)
  }

  /// Takes the kernel's events and the sidecar's questions. Returns whether a whole round is due; nil if nothing is.
  func beginTick(trashBytes: Int64) -> Bool? {
    let now = monotonicMilliseconds()
    let isRound = space.status.hasUrgentWork || now - roundAt >= roundMilliseconds
    isUpToDate = isRound
    guard isRound || hasUrgentWork else { return nil }
    if isRound { roundAt = now }
    awaitsAnswer = false
    catchUp()
    for question in host?.link.takeQuestions() ?? [] {
      question.answer.yield(status.explain(question, layout) + references.sentences(about: question.key))
    }
    guard followRoot() else { return nil }
    host?.link.answerQuestionsAboutDisk { folder.account(of: $0, status.holders, trashBytes: trashBytes) }
    if isRound { followDisk() }
    if isRound, afterUnstoredReads.isOver { storeOwnReads() }
    if isRound { renewEntriesOfJobs() }
    if isRound, status.agreeCommand != nil { followAgreement() }
    return isRound
  }

  private func followAgreement() {
    do {
      guard try folder.takeAgreement() else { return }
      status.agreeCommand = nil
      restartScan()
    } catch { status.sayOnce("\(error)") }
  }

  private var roundMilliseconds: Int64 { isHurried ? FillRate.hurriedMilliseconds : Self.roundMilliseconds }

  /// The reports and the scan can wait a while for the deletions on a disk that is short.
  private func postponesReports(at now: Int64) -> Bool {
    let since = postponedSince.take() ?? now
    guard space.status.isMakingRoom, now - since < Self.reportDelayMilliseconds else { return false }
    postponedSince = since
    return true
  }

  /// It waits for answers no longer than until the next round. An entry whose file is in `trash` is not forgotten.
  func talkToSidecar(sparing trash: TrashQueue, isRound: Bool) {
    let now = monotonicMilliseconds()
    if isRound, space.status.isCutOff {
      status.sayFaults(space.status.notices)
      space.reports.compact()
    }
    guard !postponesReports(at: now), afterFailure.isOver, host?.isCutOff != true else { return }
    if isRound { weighNewShares() }
    if isRound, folder.trash != nil { storeJudgement() }
    if !debris.isEmpty, folder.trash != nil { removeDebris(sparing: trash) }
    index.patienceMilliseconds = roundMilliseconds
    do throws(IndexClient.Failure) {
      if isRound { try sendStatus(at: now) }
      followPolicyOfReferences()
      if isRound, !space.status.isDeciding { collectChanges() }
      // The scan gets its turn between two sets of reports, however many news come.
      try sendReports()
      try scan(trash, at: now)
      try readReferences()
    } catch .pending {
      awaitsAnswer = true
    } catch .refused(let reason), .unknownCache(let reason) {
      if program.folder.adopts {
        status.sayOnce("the folder cannot be compared with the registered entries: \(reason)")
      }
      afterFailure = Pause(milliseconds: Self.refusalMilliseconds)
    } catch {
      // The janitor's own connection reports a sidecar that is away, and the sidecar a store that is.
      afterFailure = Pause(milliseconds: Self.retryMilliseconds)
    }
  }

  /// Nothing waits for its answer.
  func sendStatus(at now: Int64) throws(IndexClient.Failure) {
    let next =
      sentCensus?.request ?? status.censusToSend(host?.link, space.status, references, at: now).map { .census($0) }
    guard case .census(let census) = next else { return }
    do { try index.poll(.census(census), &sentCensus) } catch .pending { return }
    status.noteSent(census, at: now)
  }

  /// Call it only when deletions are permitted: a dry run and a refused start must leave no judgement behind.
  func storeJudgement() {
    guard let failure = folder.storeJudgement() else { return }
    status.sayOnce("cannot write \(failure); if that lasts, the next start judges the folder again", topic: "judgement")
  }

  /// Reports the last uses, if the sidecar still answers.
  func finish() {
    running = nil
    catchUp()
    collectChanges()
    index.patienceMilliseconds = .max
    do {
      try sendAllReports()
      if references.hasFreshActions { try readReferences() }
    } catch {
      status.sayOnce("the last uses were not reported: \(error)")
    }
    host?.recordReads(with: nil)
    storeOwnReads()
  }

  /// The keys among these that have live entries; nil if the sidecar does not say.
  func living(among keys: [Bytes]) -> [Bytes]? {
    guard afterFailure.isOver, space.status.slowStore.isOver else { return nil }
    return (try? space.ask(.living(keys)) { true })?.entries.map(\.key)
  }

  /// Whether an unrecognised backup may be what keeps this entry. A change that the kernel has not reported is a new link.
  func isSuspect(_ verdict: Verdict) -> Bool {
    verdict == .keep(.touched(.access)) || verdict == .keep(.touched(.change)) && folder.tracker == nil
  }

  /// Returns false while the folder is missing.
  private func followRoot() -> Bool {
    do { try folder.reopenIfReplaced() } catch {
      restartScan()
      let remedy = error.remedy ?? DiskRemedy.text(for: error.reason) ?? "create the folder again, or mount its disk"
      tell(.folder(reason: error.description, remedy: remedy))
      return false
    }
    holdEntriesWithoutDisk()
    guard root !== folder.root else { return true }
    let isOtherDisk = root.mount.identity != folder.root.mount.identity && !RootGuard.hasBeenKept(root.path)
    if result != nil { age = isOtherDisk && !hasOwner ? .new : .byArrival }
    if folder.home?.hasArrived == true, RootGuard.hasBeenKept(root.path) { age = .new }
    if folder.lacksDisk {
      unmeasured = [:]
      if let diskFault { tell(diskFault) }
    }
    debris = []
    root = folder.root
    recordReadsOfSidecar()
    followPolicyOfReferences()
    lastScan = nil
    restartScan()
    space.take(.folderReplaced)
    return true
  }

  func tell(_ trackingFault: HearingFault?) {
    hearsAllUses = trackingFault == nil
    let fault = trackingFault ?? diskFault
    let new = fault.map(Hearing.faulty) ?? .complete
    if hearing != new { host?.note(.state(fault)) }
    hearing = new
  }
}

extension CacheRules {
  func hasPin(atOrBelow path: Bytes) -> Bool {
    let folder = path + "/"
    return isPinned(path) || pins.all.contains { $0.bytes.hasPrefix(folder) }
      || policy.rules.contains { $0.isPinned && $0.prefix.hasPrefix(folder) }
  }
}
