import AdapterCore
import DeliveryCore
import EngineAPI
import FolderIO
import Glibc
import HostSupport
import JanitorCore
import Janitors
import Primitives
import SidecarCore
import SpaceRule

/// Keeps the sidecar's entries like the engine's images. It works on the janitor's thread, so each decision knows the latest uses.
/// While it has no connection, the sidecar counts a gap.
final class EngineMonitor {
  /// A connection to the engine, from its greeting to its first failure.
  struct Session {
    let client: EngineClient
    let events: EngineEvents
    let store: EngineClient.Store
    /// Nil while it is not known.
    var disk: EngineDisk?
    /// Nil once the old events have arrived.
    var replay: EventReplay?
    /// The wall time of the last event that the stream has brought.
    var streamedUntil: Int64 = 0
  }

  enum Failure: Error {
    case engine(EngineFailure)
    case sidecar(IndexClient.Failure)
  }

  private static let retryMilliseconds: Int64 = 2_000
  private static let roundMilliseconds: Int64 = 200
  /// The pause after the lists were read, as a multiple of the time that it took.
  private static let restShare: Int64 = 4
  private static let volumePauseMilliseconds: Int64 = 5_000
  /// How long removals wait for the engine to measure what it has.
  static let measurementSeconds: Int64 = 20
  /// Holds end in batches, so each may last longer by this part.
  private static let holdShare: Int64 = 10
  private static let rescanMilliseconds: ClosedRange<Int64> = 1_000...3_600_000
  /// The sidecar forgets a census that is not repeated in time.
  private static let censusMilliseconds = DiskBook.freshMilliseconds / 2
  /// What podman's lists of images and layers may take.
  private static let listBytes: (base: Int64, perImage: Int64) = (8 << 10, 2 << 10)

  let address: EngineAddress
  let host: any JanitorHost
  let control: JanitorProgram.Control
  var ledger: EngineLedger
  private(set) var session: Session?
  var status: EngineStatus
  let space: SpaceKeeper
  private(set) lazy var holders = EngineHolders(self)
  /// The build cache that has been unused for this long has to be pruned; nil if no prune is due.
  var pruneAgeMilliseconds: Int64?
  /// False until the owner has agreed. Such evictions would outlast a "no".
  var mayEvictForSpace = false
  /// What is wrong with the command that has started the janitor.
  var faultsOfSetUp: [JanitorCensus.Notice] = []
  /// What the engine has refused to remove, with its reason. The next rescan forgets it.
  var refusals: [EngineLedger.Thing: String] = [:] {
    didSet { marksDueAt = 0 }
  }
  private var failedRemovals = FailedRemovals()
  /// Why the engine has not told the sizes of its volumes or containers at the last rescan.
  private var measureFailure: String?
  private var imageReader = ImageReader()
  private var podmanLog = PodmanLog()
  private var volumeBytes: [String: Int64] = [:]
  private var afterVolumes = Pause()
  private var waitingEvents: [EngineEvent] = []
  /// The images that got their first leases from this process.
  private var adoptedImages: Set<String> = []
  /// The entries that no limit may take now.
  private(set) var stuckKeys: Set<String> = []
  /// Changes whenever the entries, their uses or `stuckKeys` may have changed.
  private(set) var marksVersion = 0
  /// The revision of the rules whose pins `stuckKeys` has.
  private var markedRevision: Int64?
  private var markedPinCount = 0
  private var hasMarkedAll = false
  /// Wall times.
  private var heardUntil: Int64?
  private var tickedAt = wallMilliseconds()
  private var marksDueAt: Int64 = 0
  private var afterFailure = Pause()
  private var afterLists = Pause()
  /// Times on the monotonic clock.
  private var lastRescan: (endedAt: Int64, tookMilliseconds: Int64)?
  private var censusSent: (census: JanitorCensus, at: Int64)?

  init(_ address: EngineAddress, _ settings: EngineSettings, host: any JanitorHost, _ control: JanitorProgram.Control) {
    self.address = address
    self.host = host
    self.control = control
    ledger = EngineLedger(settings) { fnmatch($0, $1, 0) == 0 }
    status = EngineStatus(address, settings)
    var setup = JanitorSetup(root: address.description, hearing: .engine(sinceMilliseconds: wallMilliseconds()))
    setup.isDryRun = settings.isDryRun
    let cache = host.link.rules().policy.name
    space = SpaceKeeper(
      setup, of: cache, index: IndexClient(socketPath: "", cache: cache, host: host), report: control.report)
  }

  /// See `JanitorCensus.place`.
  private var place: String {
    session?.disk?.mount?.place(of: address.description) ?? "\(address) on \(machineName())"
  }

  /// A disk that is not known has no size, and so is never short.
  func measureDisk() -> JanitorReport.Disk {
    session?.disk?.measure() ?? JanitorReport.Disk(id: address.description, freeBytes: 0, totalBytes: 0, trashBytes: 0)
  }

  /// podman writes its lists anew for each removal. If that fails, it has forgotten the image, and keeps the layers.
  var lacksRoomToRemove: Bool {
    guard session?.client.isPodman == true, let bytes = session?.disk?.writableBytes else { return false }
    return bytes < Self.listBytes.base + Self.listBytes.perImage * Int64(ledger.family.images.count)
  }

  func wantPrune(ageMilliseconds: Int64) { pruneAgeMilliseconds = min(pruneAgeMilliseconds ?? .max, ageMilliseconds) }

  /// The build cache shares layers with images, and the disk gains nothing while either has them.
  func wantPrune(afterRemovalOfIdleMilliseconds idle: Int64) {
    wantPrune(ageMilliseconds: max(idle - BuildCacheKeeper.slackMilliseconds, ledger.settings.holdMilliseconds))
  }

  var policy: CachePolicy { host.link.rules().policy }
  /// Whether every use up to the last `catchUp` is known.
  var isHearing: Bool { session != nil && session?.replay == nil }

  /// It follows the TTL, which `leasehold set` may change.
  private var rescanAt: Int64 {
    guard let lastRescan else { return 0 }
    let bounds = Self.rescanMilliseconds
    let interval = min(max(policy.ttlMilliseconds / 2, bounds.lowerBound), bounds.upperBound)
    return lastRescan.endedAt + max(interval, Self.restShare * lastRescan.tookMilliseconds)
  }

  /// How long `tick` can wait unless the link's wake-up comes.
  var idleMilliseconds: Int64 {
    guard afterFailure.isOver else { return max(1, afterFailure.leftMilliseconds) }
    guard isHearing, !isWithoutStore else { return Self.roundMilliseconds }
    let now = monotonicMilliseconds()
    let lists = waitingEvents.isEmpty ? .max : afterLists.leftMilliseconds
    let census = (censusSent?.at ?? now) + Self.censusMilliseconds
    return max(1, min(lists, min(rescanAt, census) - now, marksDueAt - wallMilliseconds()))
  }

  /// After the clock was set back, the engine would send no event from before the beginning of the stream.
  private func followClock() {
    let now = wallMilliseconds()
    guard FutureTime.isAhead(exchange(&tickedAt, with: now), of: now) else { return }
    disconnect()
    ledger.setBack(to: now)
    marksDueAt = 0
  }

  func tick() {
    followClock()
    let questions = host.link.takeQuestions()
    if afterFailure.isOver {
      attempt { () throws(Failure) in
        if session == nil { try connect() }
        if questions.isEmpty { try catchUp(isUrgent: false) } else { try catchUpForQuestion() }
        if host.isCutOff { lastRescan = nil }
        if isHearing, !isWithoutStore, monotonicMilliseconds() >= rescanAt { try rescan() }
        markStuckEntries()
        if let session { podmanLog.retryAfterFailure(with: session.client) }
        if !host.isCutOff { try sendCensus() }
      }
    }
    failedRemovals.forgetSettled(in: ledger, at: wallMilliseconds())
    for line in status.takeNewFaults(among: faults) { control.report(line) }
    for question in questions { question.answer.yield(explain(question.key.text ?? "")) }
    host.link.answerQuestionsAboutDisk { _ in holders.account() }
  }

  /// Returns false after a failure. That of the engine ends the session, and begins a gap.
  @discardableResult
  func attempt(_ work: () throws(Failure) -> Void) -> Bool {
    do {
      try work()
      return true
    } catch {
      afterFailure = Pause(milliseconds: Self.retryMilliseconds)
      host.runningJobs.noteAbsence(of: address.description)
      // The sidecar itself reports a store that is away.
      guard case .engine(let failure) = error else { return false }
      disconnect()
      if failure != .stopped { host.note(.state(.folder(reason: failure.description, remedy: failure.remedy))) }
      return false
    }
  }

  func ask<Answer>(_ call: (EngineClient) throws -> Answer) throws(Failure) -> Answer {
    guard let client = session?.client else { throw .engine(.ended) }
    do { return try call(client) } catch { throw .engine(error as? EngineFailure ?? .nonsense("\(error)")) }
  }

  /// Nothing is removed during the wait, so a slow store counts as unreachable while removals are needed.
  @discardableResult
  func askSidecar(_ request: JanitorRequest) throws(Failure) -> JanitorAnswer {
    do { return try space.ask(request) { needsRemovals } } catch { throw .sidecar(error) }
  }

  private var isWithoutStore: Bool { host.isCutOff || !space.status.slowStore.isOver }

  private var needsRemovals: Bool {
    var disk = measureDisk()
    disk.freeBytes -= session?.disk?.mount?.maxHiddenBytes ?? 0
    return disk.isShort(under: policy) || space.status.isAboveHardMark
  }

  /// Reports the last uses, as far as the lists that are known explain them.
  func finish() {
    attempt { () throws(Failure) in
      waitingEvents += (try? session?.events.take()) ?? []
      ledger.take(exchange(&waitingEvents, with: []), at: wallMilliseconds())
      try sendNews()
    }
    disconnect()
  }

  // MARK: The connection

  private func connect() throws(Failure) {
    // The rescan after the outage compares with the store.
    let stored = host.isCutOff ? [] : try storedEntries()
    let now = wallMilliseconds()
    let newestUse = stored.map { $0.usedUntilMilliseconds - policy.windowMilliseconds }.max()
    let heardUntil = heardUntil ?? newestUse
    // The store lacks the uses within the window after a renewal.
    let storedUntil = newestUse.map { $0 - policy.windowMilliseconds }
    let recordedUntil = self.heardUntil ?? storedUntil
    // Without the store, only the engine's memory tells of any earlier use.
    let startWithoutRecord = host.isCutOff ? 0 : now
    let knownUntil = recordedUntil ?? startWithoutRecord
    // The uses within the hold are needed again, because only this process knows them.
    let since = min(max(knownUntil, now - policy.ttlMilliseconds), now - ledger.settings.holdMilliseconds)
    do throws(EngineFailure) {
      let client = try EngineClient(address, isStopped: control.isStopped)
      let store = try client.store()
      session = Session(
        client: client, events: try EngineEvents(client, sinceMilliseconds: since, waking: host.link.wakeup),
        store: store,
        replay: EventReplay(heardUntil: client.isPodman ? nil : heardUntil, at: wallMilliseconds()))
      ledger.hearsMounts = !client.isPodman
    } catch { throw .engine(error) }
    ledger.beginHearing(at: now)
    try compare(with: stored.isEmpty ? try adopt() : stored)
  }

  /// Gives the images their leases from the list alone, because reading their layers takes a call for each. The comparison that
  /// follows finds the bases and corrects the sizes, before anything can expire. Returns the new entries.
  private func adopt() throws(Failure) -> [JanitorAnswer.Entry] {
    let images = try ask { try $0.images() }
    ledger.reconcile(with: [:])
    ledger.take([], images: images, at: wallMilliseconds())
    adoptedImages = Set(images.map(\.id))
    try sendNews()
    return ledger.entries.map { JanitorAnswer.Entry(Bytes($0.key), isLive: true, sizeBytes: $0.value.sizeBytes) }
  }

  private func disconnect() {
    ledger.take(exchange(&waitingEvents, with: []), at: wallMilliseconds())
    session.take()?.events.end()
    host.link.usage.withLock { $0.isMeasured = false }
  }

  private func storedEntries() throws(Failure) -> [JanitorAnswer.Entry] {
    var page = try askSidecar(.entries(after: Bytes()))
    var entries = page.entries
    while !page.next.isEmpty {
      page = try askSidecar(.entries(after: page.next))
      entries += page.entries
    }
    return entries
  }

  /// By key: the last uses by which a preview orders the entries for space, as wall times.
  func usesForSpace() throws(Failure) -> [Bytes: Int64] {
    let stored = try storedEntries().map { ($0.key, $0.usedUntilMilliseconds - policy.windowMilliseconds) }
    return ledger.lastKnownUses(ofImages: adoptedImages, at: wallMilliseconds()).merging(stored) { known, _ in known }
  }

  // MARK: Events and lists

  /// Takes the events up to this moment. Unless it is urgent, a busy engine is not asked for its lists all the time.
  func catchUp(isUrgent: Bool) throws(Failure) {
    guard let source = session?.events else { throw .engine(.ended) }
    let now = wallMilliseconds()
    var events = try ask { _ in try source.take() }
    // The events from before the clock was set back would count as new uses at each start.
    if session?.replay != nil { events.removeAll { FutureTime.isAhead($0.atMilliseconds, of: now) } }
    session?.replay?.take(events, at: now)
    if let last = events.last { session?.streamedUntil = last.atMilliseconds }
    waitingEvents += events.filter { $0.subject != .other && !failedRemovals.isEcho($0) }
    let endedReplay = session?.replay.flatMap { $0.isOver(at: now) ? $0 : nil }
    // The janitor's own removals change nothing that it does not know.
    let isNeededNow = isUrgent && waitingEvents.contains { $0.subject != .removal } || endedReplay != nil
    if !waitingEvents.isEmpty, isNeededNow || !isUrgent && afterLists.isOver { try readLists() }
    if let lostUntil = endedReplay?.lostUntil {
      ledger.noteLoss(until: lostUntil, at: now)
      control.report(
        """
        the engine has forgotten some of its events, so every image counts as used at the time of the oldest \
        remaining event
        """)
    }
    try sendNews()
    if endedReplay != nil {
      session?.replay = nil
      host.note(.state(nil))
    }
    if isHearing { heardUntil = now }
  }

  /// The same before a decision about a removal. podman changes its manifest lists without an event, and would remove their
  /// parts.
  func catchUpForRemoval() throws(Failure) {
    try catchUp(isUrgent: true)
    guard try ask({ try imageReader.haveListsChanged($0) }) else { return }
    try readLists(all: true)
    try sendNews()
  }

  /// Reports every use from before the question. `leasehold evict` relies on that, because a later report would undo it.
  private func catchUpForQuestion() throws(Failure) {
    let streamedUntil = session?.streamedUntil ?? 0
    // A failure stays in this copy, so that the next removal still reads the log.
    var log = podmanLog
    waitingEvents += loggedEvents(in: &log).filter { $0.subject != .other && $0.atMilliseconds > streamedUntil }
    try catchUp(isUrgent: true)
  }

  /// Whether an event that `catchUp` has not taken yet is a use of one of these. It reads no lists.
  func hasNewUse(of things: [EngineLedger.Thing]) -> Bool {
    guard let session else { return false }
    let events = loggedEvents(in: &podmanLog) + session.events.waiting.filter { !failedRemovals.isEcho($0) }
    return !ledger.things(newlyUsedIn: events).isDisjoint(with: things)
  }

  /// podman's latest events, which its stream may not have brought yet.
  private func loggedEvents(in log: inout PodmanLog) -> [EngineEvent] {
    guard let session else { return [] }
    return log.latestEvents(of: session.client).filter {
      !FutureTime.isAhead($0.atMilliseconds, of: wallMilliseconds()) && !failedRemovals.isEcho($0)
    }
  }

  func noteFailedRemoval(of things: [EngineLedger.Thing], _ error: EngineFailure, begunAt: Int64) {
    let span = begunAt...max(begunAt, wallMilliseconds())
    let failure = FailedRemovals.Failure(reason: error.description, remedy: error.remedy, span: span)
    for thing in things { failedRemovals.note(failure, of: thing) }
    marksDueAt = 0
    markStuckEntries()
  }

  /// Reads what the waiting events may have changed, or with `all` everything.
  private func readLists(all: Bool = false) throws(Failure) {
    let begun = Instant.steadyNow
    let containers = try ask { try $0.containers() }
    host.runningJobs.note(mounts: ForeignPaths.resolved(containers.flatMap(\.hostPaths)), of: address.description)
    let hasUnknownImage = containers.contains { $0.image.map { ledger.family.images[$0] == nil } == true }
    let isOnlyOfContainers = waitingEvents.allSatisfy { if case .container = $0.subject { true } else { false } }
    let hasOtherImages = all || hasUnknownImage || !isOnlyOfContainers
    let isContainerd = session?.store.isContainerd == true
    let reading = hasOtherImages ? try ask { try imageReader.read($0, withPlatforms: isContainerd) } : nil
    let images = reading?.images
    if let images, all || session?.disk == nil { findDisk(of: images) }
    let names = images == nil || ledger.settings.volumes.isEmpty ? nil : try ask { try $0.volumeNames() }
    let volumes = names.map { Dictionary($0.map { ($0, volumeBytes[$0] ?? 0) }, uniquingKeysWith: max) }
    let now = wallMilliseconds()
    ledger.mountMemoryMilliseconds = policy.ttlMilliseconds
    ledger.take(exchange(&waitingEvents, with: []), images: images, containers: containers, volumes: volumes, at: now)
    ledger.note(reading?.tagged.filter { !FutureTime.isAhead($0.value, of: now) } ?? [:], at: now)
    marksDueAt = 0
    afterLists = Pause(afterWorkSince: begun, share: Self.restShare, atLeastMilliseconds: Self.roundMilliseconds)
  }

  private func findDisk(of images: [EngineImage]) {
    guard let session else { return }
    let path = ledger.settings.diskPath ?? StoreSearch(session.client, session.store).folder(having: images)
    self.session?.disk = path.flatMap(EngineDisk.init)
  }

  private func compare(with stored: [JanitorAnswer.Entry]) throws(Failure) {
    let sizes = stored.compactMap { entry in entry.key.text.map { ($0, entry.sizeBytes) } }
    let known = Dictionary(sizes, uniquingKeysWith: max)
    ledger.reconcile(with: known)
    try readLists(all: true)
    ledger.renewHeld(obstacles(isForSpace: false))
    try sendNews()
    status.noteComparison(of: ledger, known: known.keys.count { ledger.entries[$0] != nil })
    host.note(.scanned)
  }

  /// A volume that is new since the last rescan has no size, and a plan for space needs one. If the engine does not measure
  /// in time, the plan goes by the former sizes.
  func measureVolumesForPlan() throws(Failure) {
    guard !ledger.settings.volumes.isEmpty, afterVolumes.isOver, let client = session?.client else { return }
    let begun = Instant.steadyNow
    defer {
      afterVolumes = Pause(
        afterWorkSince: begun, share: Self.restShare, atLeastMilliseconds: Self.volumePauseMilliseconds)
    }
    do { noteSizes(ofVolumesIn: try client.waiting(atMostSeconds: Self.measurementSeconds).usage()) } catch {
      measureFailure = error.description
      return
    }
    try readLists(all: true)
    try sendNews()
    space.take(.ledgerIsStale)
  }

  private func noteSizes(ofVolumesIn usage: EngineUsage) {
    volumeBytes = Dictionary(usage.volumes.map { ($0.name, $0.bytes) }, uniquingKeysWith: max)
  }

  /// Also does what takes the engine long: it measures volumes and containers.
  private func rescan() throws(Failure) {
    let begun = monotonicMilliseconds()
    measureFailure = nil
    if !ledger.settings.volumes.isEmpty, let usage = try measure({ try $0.usage() }) {
      noteSizes(ofVolumesIn: usage)
    }
    refusals = [:]
    try compare(with: try storedEntries())
    status.stoppedContainers = nil
    let hasStoppedContainers = ledger.containers.contains { !$0.isRunning && !$0.isExternal }
    if hasStoppedContainers, let containers = try measure({ try $0.measuredContainers() }) {
      status.noteStopped(containers, of: ledger, disk: session?.disk?.measure(), policy)
    }
    wantPrune(ageMilliseconds: policy.ttlMilliseconds)
    let end = monotonicMilliseconds()
    lastRescan = (end, end - begun)
  }

  /// Nil if the engine cannot measure something, or takes long while removals are needed.
  private func measure<Answer>(_ call: (EngineClient) throws -> Answer) throws(Failure) -> Answer? {
    let end = monotonicMilliseconds() + Self.measurementSeconds * 1_000
    let isOverdue = { [self] in monotonicMilliseconds() >= end && needsRemovals }
    do { return try ask { try call($0.stopping(when: isOverdue)) } } catch {
      guard case .engine(let failure) = error else { throw error }
      let hasGivenUp = failure == .stopped && !control.isStopped()
      guard failure.isAnswer || hasGivenUp else { throw error }
      measureFailure = (hasGivenUp ? .unanswered(seconds: Self.measurementSeconds) : failure).description
      return nil
    }
  }

  // MARK: The sidecar

  func sendNews() throws(Failure) {
    let news = ledger.takeNews()
    for one in news where one.kind != .removed && one.kind != .absent { space.reports.noteArrival(of: one.key) }
    space.reports.news += news
    // A limit must not choose what has just come.
    if !space.reports.isEmpty { markStuckEntries() }
    guard !isWithoutStore else { return space.reports.compact() }
    space.reports.seal(in: place)
    while let request = space.reports.nextRequest {
      try askSidecar(request)
      space.reports.noteAnswer()
      space.reports.seal(in: place)
      guard case .report(let sent) = request, let latest = sent.last(where: \.isFromKernel) else { continue }
      host.note(.uses(count: sent.count(where: \.isFromKernel), latest: latest.key))
    }
  }

  func obstacles(isForSpace: Bool) -> [EngineLedger.Thing: EngineLedger.Obstacle] {
    ledger.obstacles(isForSpace: isForSpace, rules: host.link.rules(), at: wallMilliseconds())
  }

  /// Tells the limits of space what they cannot have.
  private func markStuckEntries() {
    let revision = host.link.rules().revision
    // The rules of an attached sidecar have no revision.
    let pinCount = host.link.rules().pins.count
    let marksAll = lacksRoomToRemove
    let haveRulesChanged = revision != markedRevision || pinCount != markedPinCount
    if wallMilliseconds() >= marksDueAt || haveRulesChanged || marksAll != hasMarkedAll {
      hasMarkedAll = marksAll
      markedPinCount = pinCount
      let obstacles = obstacles(isForSpace: true)
      let pauses = failedRemovals.pauses(at: wallMilliseconds())
      let hindered = Set(obstacles.keys).union(refusals.keys).union(pauses.keys).compactMap { ledger.keys[$0] }
      let stuck = marksAll ? Array(ledger.entries.keys) : hindered
      host.link.usage.withLock { [stuckKeys] usage in
        for key in stuckKeys { usage.set(Bytes(key)) }
        for key in stuck { usage.set(Bytes(key), isStuck: true) }
      }
      stuckKeys = Set(stuck)
      markedRevision = revision
      marksVersion += 1
      let soonest = wallMilliseconds() + ledger.settings.holdMilliseconds / Self.holdShare
      let endOfHolds = max(soonest, obstacles.values.compactMap(\.endMilliseconds).min() ?? .max)
      marksDueAt = min(endOfHolds, pauses.values.min() ?? .max)
      host.link.keysOfName.withLock { [ledger] in $0 = { ledger.keys(called: $0) } }
    }
    let isMeasured = mayEvictForSpace && isHearing
    host.link.usage.withLock { $0.isMeasured = isMeasured }
  }

  private var faults: [JanitorCensus.Notice] {
    let troubles = EngineTroubles(address: address, ledger: ledger)
    let lacksRoom = hasMarkedAll && !stuckKeys.isEmpty
    let ofRemovals = [lacksRoom ? troubles.lackOfRoom : nil, podmanLog.failure.map(troubles.unreadLog)]
    return ofRemovals.compactMap(\.self) + troubles.faults(failedRemovals) + space.status.notices + faultsOfSetUp
  }

  private func sendCensus() throws(Failure) {
    guard let session else { return }
    var census = status.census(session, refusals: refusals.map { (ledger.name(of: $0.key), $0.value) }, policy)
    census.place = place
    census.notices += faults
    if let measureFailure {
      census.notices.append(EngineTroubles(address: address, ledger: ledger).unmeasured(measureFailure))
    }
    let now = monotonicMilliseconds()
    if let censusSent, censusSent.census == census, now - censusSent.at < Self.censusMilliseconds { return }
    try askSidecar(.census(census))
    censusSent = (census, now)
  }

  /// The sentences that `why` adds.
  private func explain(_ text: String) -> [String] {
    var sentences = ledger.thing(called: text).map { explain($0, called: text) } ?? []
    let pin = Pin(Bytes(text))
    if host.link.rules().pins.all.contains(pin) {
      sentences.append(PinCoverage.sentence(pin, count: ledger.things(coveredBy: pin).count))
    }
    return sentences
  }

  private func explain(_ thing: EngineLedger.Thing, called text: String) -> [String] {
    var sentences: [String] = []
    if let key = ledger.keys[thing], key != text { sentences.append("\(text) is the entry \(key).") }
    if case .image(let id) = thing, let names = ledger.family.images[id]?.names, names.count > 1 {
      sentences.append("Its names are removed together: \(names.joined(separator: ", ")).")
    }
    if let obstacle = obstacles(isForSpace: false)[thing] { sentences.append("It is kept, because \(obstacle.text).") }
    if let refusal = refusals[thing] { sentences.append("It is kept, because \(refusal).") }
    if let failure = failedRemovals.failures[thing] {
      sentences.append("Its removal has failed, and is tried again: \(failure.reason).")
    }
    if let dependent = ledger.keys[thing].flatMap({ ledger.dependentKeys(of: $0).min() }) {
      sentences.append("It is renewed with the images that need it, such as \(dependent).")
    }
    return sentences
  }
}
