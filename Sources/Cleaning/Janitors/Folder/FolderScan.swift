import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import JanitorCore
import Primitives
import References
import SidecarCore
import SpaceRule

/// Reconciles a folder with its entries, in short steps. It reads the entries, walks the folder, and reads the entries again
/// if some had no file. Only differences go to the sidecar. With `KnownKeys`, it reads only the entries that may differ.
final class FolderScan {
  struct Result {
    /// A wall time.
    let begunAt = wallMilliseconds()
    /// Nil if the store is not in this process.
    var begin: KnownKeys.Moment?
    /// Whether the folder is the cache's, so that its files have got entries.
    var hasAdopted = false
    /// Nil unless somebody waits for a preview.
    var forecast: LeaseForecast?
    /// Its deletions are filled only for a preview.
    var report = CleaningReport()
    var entries: Int64 = 0
    var bytes: Int64 = 0
    /// What the entries count towards the size limit.
    var usedBytes: Int64 = 0
    /// What is kept among the entries of a store, and has arrived since the store was judged. Beside programs, all of it.
    var arrivedKeptBytes: Int64 = 0
    var inodes: Int64 = 0
    var known: Int64 = 0
    var absent: Int64 = 0
    var unreadable: Int64 = 0
    /// Known entries that only their access or change times have renewed.
    var touched: Int64 = 0
  }

  private enum Phase {
    case reading(after: Bytes)
    case walking(FolderWalk, CacheRules)
    case forgetting(after: Bytes)
    case forgettingKeys(ArraySlice<Bytes>)
    case forgettingUnneeded
    case done
  }

  /// It has the store's entries, and needs no further answer until its walk ends.
  var isWalking: Bool { if case .walking = phase { true } else { false } }

  private static let namesPerStep = 512
  /// The report of a file that is younger may still be under way.
  private static let reportMilliseconds: Int64 = 5_000

  private(set) var result = Result()
  /// The entries that lack a file while the disk is missing.
  private(set) var awaitedCount = 0
  /// The entries whose files have arrived before the wait for the disk, and not during a former one.
  private(set) var earlierCount = 0
  /// An urgent scan runs at full speed, any other takes a tenth of the time.
  let isUrgent: Bool
  /// On the monotonic clock.
  let startedAt: Int64
  private unowned let monitor: FolderMonitor
  private let folder: CacheFolder
  /// See `HomeDisk.timesOfMove`.
  private let timesOfMove: Range<Int64>
  private var retention: Retention
  private var forecast: LeaseForecast?
  /// A folder that stays, while its size is being measured.
  private var measured: (entry: FolderEntry, walk: FolderWalk)?
  private var phase = Phase.reading(after: Bytes())
  private var sent: StoreRequest?
  private var reconciliation: Reconciliation
  private var knownKeys: KnownKeys?
  /// What the walk has found of the `knownKeys` whose records have to be read.
  private var changedEntries: [FolderEntry] = []
  /// An entry that was stuck may be free now without a change of its own.
  private let weighsAll: Bool
  private var evidence: RootEvidence
  private var liveCount = 0
  /// Whether it weighs every entry for the janitor's own plans.
  private var fillsLedger = false
  /// See `JanitorHost.downSince`; nil after the first scan, and if the times need not be asked.
  private let downSince: Int64?
  /// A read since then may have left no trace, or a backup may have overwritten it.
  private var hasHiddenReads = false
  /// New entries of several files. They are adopted last, with the newest use among the entries of their files.
  private var adoptions: [FolderPath: JanitorNews] = [:]

  /// The entries without a file that an action may name.
  private var absentBlobs: [Bytes] = []

  /// `earlier` is the last scan, if the kernel has reported everything since.
  init(for monitor: FolderMonitor, after earlier: KnownKeys.Moment?, at now: Int64) {
    self.monitor = monitor
    folder = monitor.folder
    timesOfMove = folder.home?.timesOfMove ?? 0..<0
    evidence = monitor.program.evidence
    isUrgent = monitor.program.folder.adopts && (monitor.isStale || monitor.result == nil)
    startedAt = now
    retention = folder.root.retention(by: folder.rules.settings, at: result.begunAt)
    retention.age = monitor.age
    if monitor.result == nil, monitor.wantsPreview, let policy = monitor.policy {
      forecast = LeaseForecast(monitor.folder, under: policy)
    }
    downSince = monitor.result == nil && monitor.host?.wasOff == false ? monitor.host?.downSince : nil
    if let revision = monitor.host?.forEachKey({ _, _ in false }) {
      result.begin = KnownKeys.Moment(revision: revision, wallMilliseconds: result.begunAt)
    }
    weighsAll = monitor.host?.link.usage.withLock { $0.hasStuckEntries } == true
    let expectedEntries = Int(monitor.result?.entries ?? 0)
    if let earlier, let host = monitor.host, host.link.rules().policy.share == nil {
      knownKeys = KnownKeys(in: host, since: earlier, expectedEntries: expectedEntries)
    }
    reconciliation = Reconciliation(expectedEntries: knownKeys == nil ? expectedEntries : 0)
    if knownKeys != nil, let rules = monitor.host?.link.rules() { phase = .walking(folder.beginScan(), rules) }
  }

  var isDone: Bool { if case .done = phase { true } else { false } }

  /// Whether no use in the downtime can have gone unnoticed.
  var hasCaughtUp: Bool {
    guard monitor.result == nil, monitor.host?.downSince != nil, folder.root.mount.isLocal else { return false }
    guard !folder.lacksDisk else { return false }
    return downSince == nil
      || folder.root.mount.recording != .never && !folder.rules.settings.ignoresTimes && !hasHiddenReads
  }

  /// Whether it changes entries. Otherwise it only counts, for `doctor`.
  private var adopts: Bool { folder.rules.settings.adopts && evidence.permitsAdoption(liveEntries: liveCount) }

  /// After an error, the next step is the same one.
  func step() throws(IndexClient.Failure) {
    switch phase {
    case .reading(let after):
      let page = try monitor.index.poll(.entries(after: after), &sent)
      for entry in page.entries { expect(entry) }
      guard page.next.isEmpty else {
        phase = .reading(after: page.next)
        return
      }
      let walk = folder.beginScan()
      fillsLedger = monitor.feedsLedger
      if fillsLedger { monitor.space.take(.walkBegan) }
      // Later scans need no times from the past, because the kernel has reported each use.
      if monitor.result == nil {
        walk.traces = ReadTraces(folder.root, folder.rules.settings, oldBefore: result.begunAt)
      }
      phase = .walking(walk, monitor.host?.link.rules() ?? CacheRules(policy: page.policy))
    case .walking(let walk, let rules):
      if sent != nil { try takeChangedEntries(rules) }
      for _ in 0..<Self.namesPerStep {
        if measured != nil { measure() } else if let entry = walk.step() { sort(entry, rules) }
      }
      if monitor.result == nil, knownKeys == nil, adopts { finishFolder(of: walk, rules) }
      let isAtEnd = walk.isAtEnd && measured == nil
      if isAtEnd || changedEntries.count >= Self.namesPerStep { try takeChangedEntries(rules) }
      guard isAtEnd else { return }
      endWalk(walk, rules.policy)
      phase = phaseAfterWalk
    case .forgettingKeys(let keys):
      let page = try monitor.index.poll(.entriesWithKeys(Array(keys.prefix(Self.namesPerStep))), &sent)
      for entry in page.entries { expect(entry) }
      for entry in page.entries where entry.isLive { forgetIfAbsent(entry) }
      phase = keys.count > Self.namesPerStep ? .forgettingKeys(keys.dropFirst(Self.namesPerStep)) : .done
    case .forgetting(let after):
      let page = try monitor.index.poll(.entries(after: after), &sent)
      for entry in page.entries where entry.isLive { forgetIfAbsent(entry) }
      phase = page.next.isEmpty ? .done : .forgetting(after: page.next)
    case .forgettingUnneeded:
      try forgetUnneededBlobs()
      phase = .done
    case .done: break
    }
    if isDone, !absentBlobs.isEmpty { phase = .forgettingUnneeded }
    guard isDone else { return }
    monitor.space.reports.news += exchange(&adoptions, with: [:]).values
    result.hasAdopted = adopts
  }

  /// Keys that are registered between earlier ones would leave the nodes of the store's index half empty.
  private func finishFolder(of walk: FolderWalk, _ rules: CacheRules) {
    let end = monotonicMilliseconds() + FolderMonitor.roundMilliseconds
    while measured == nil, monotonicMilliseconds() < end, let entry = walk.step() { sort(entry, rules) }
  }

  private var phaseAfterWalk: Phase {
    guard let knownKeys, let host = monitor.host else {
      return reconciliation.hasMissing ? .forgetting(after: Bytes()) : .done
    }
    let missing = knownKeys.missing(in: host)
    return missing.isEmpty ? .done : .forgettingKeys(missing[...])
  }

  private func sort(_ entry: FolderEntry, _ rules: CacheRules) {
    switch entry.protection == nil ? knownKeys?.match(entry) : nil {
    case nil, .unknown: take(entry, rules)
    case .changed: changedEntries.append(entry)
    case .unchanged:
      _ = count(entry, isKnown: true, rules.policy)
      if weighsAll { monitor.weigh(Bytes(entry.path), entry) }
      guard folder.hasFailedDeletions else { return }
      folder.scanned(
        folder.facts(about: entry, DeletionRequest(nil, lastUseMilliseconds: .max), checksProcesses: false))
    }
  }

  private func takeChangedEntries(_ rules: CacheRules) throws(IndexClient.Failure) {
    guard !changedEntries.isEmpty else { return }
    let keys = changedEntries.map { Bytes($0.path) }
    let page = try monitor.index.poll(.entriesWithKeys(keys), &sent)
    // An entry that has ended since the walk has no file any more, and must not be adopted again.
    for key in keys { expect(JanitorAnswer.Entry(key, isLive: false, sizeBytes: 0)) }
    for entry in page.entries { expect(entry) }
    for entry in exchange(&changedEntries, with: []) { take(entry, rules) }
  }

  private func endWalk(_ walk: FolderWalk, _ policy: CachePolicy) {
    folder.endScan()
    if fillsLedger { monitor.space.take(.walkEnded) }
    result.report.matchedPatterns = walk.matchedPatterns
    retention.ttlMilliseconds = policy.ttlMilliseconds
    forecast?.endWalk(retention, in: &result.report)
    result.forecast = forecast.take()
    guard adopts else { return }
    // Before the first start is over, all folders are the server's own.
    let surplus = folder.trash == nil ? [] : folder.root.surplus(ofEmptyFolders: walk.emptyFolders)
    // Nobody was asked about these, so they age from their arrival.
    var byArrival = retention
    byArrival.age = .byArrival
    monitor.debris = (walk.debris + surplus).filter { debris in
      byArrival.ttlMilliseconds = policy.ttlMilliseconds(for: Bytes(debris.path))
      return byArrival.isDue(emptyFolderOrLink: debris.times)
    }
  }

  private func expect(_ entry: JanitorAnswer.Entry) {
    guard !CarriedReferences.isCarrier(entry.key), let path = try? monitor.layout.path(of: entry.key) else { return }
    reconciliation.expect(entry, as: pathHash(path))
    guard entry.isLive else { return }
    liveCount += 1
    if folder.rules.settings.adopts, !evidence.fits(at: 0), (try? folder.root.status(path)) != nil {
      evidence.foundFile(at: 0)
    }
  }

  private func forgetIfAbsent(_ entry: JanitorAnswer.Entry) {
    let key = entry.key
    guard let path = try? monitor.layout.path(of: key), reconciliation.isMissing(pathHash(path)) else { return }
    if let found = folder.finder.entry(path) {
      // It has arrived since, or it is older than its protection and is forgotten when it expires.
      guard let unit = folder.finder.membership(of: path)?.key, unit != path else { return monitor.weigh(key, found) }
      let idle = max(0, wallMilliseconds() - entry.usedUntilMilliseconds)
      if let former = adoptions[unit]?.idleMilliseconds {
        adoptions[unit]?.idleMilliseconds = min(idle, former)
      } else if adopts {
        monitor.space.reports.news.append(JanitorNews(Bytes(unit), .loggedRead, idleMilliseconds: idle))
      }
      if adopts { monitor.space.reports.news.append(JanitorNews(key, .absent)) }
      return
    }
    guard !folder.lacksDisk else {
      awaitedCount += 1
      return
    }
    if adopts, monitor.actions.mayBeNeeded(key) { return absentBlobs.append(key) }
    forget(key)
  }

  private func forget(_ key: Bytes) {
    result.absent += 1
    if adopts { monitor.space.reports.news.append(JanitorNews(key, .absent)) }
  }

  /// The end of an entry ends all that name it. Nobody has seen these files being deleted, and they may come back, so each
  /// entry stays while the folder has an action that names it.
  private func forgetUnneededBlobs() throws(IndexClient.Failure) {
    let keys = Array(absentBlobs.suffix(Self.namesPerStep))
    let standings = try monitor.index.poll(.standings(keys), &sent).standings
    absentBlobs.removeLast(keys.count)
    guard let standings, standings.source == .store else { return }
    let actions = monitor.actions
    actions.readChanged()
    for entry in standings.entries {
      let referrers = entry.referrers + actions.graph.directReferrers(of: entry.key)
      let isNamed = referrers.contains { actions.isAction($0) && actions.files.presence(of: $0) != .absent }
      // The answer names no referrers if one of them is pinned.
      guard isNamed || entry.isPinned else {
        forget(entry.key)
        continue
      }
      actions.noteAbsence(of: entry.key, stored: entry.referrers)
    }
  }

  private func take(_ found: FolderEntry, _ rules: CacheRules) {
    var entry = found
    let known = entry.protection == nil ? reconciliation.match(pathHash(entry.path)) : nil
    // nginx has the key inside the file, which is read only if the key is needed.
    lazy var key = try? monitor.layout.key(at: found.path, in: folder.root)
    var request = DeletionRequest(known?.isDue == true ? .expired : nil, lastUseMilliseconds: .max)
    if let known, known.isLive, adopts { request.lastUseMilliseconds = known.usedUntilMilliseconds }
    retention.ttlMilliseconds = rules.policy.ttlMilliseconds
    if entry.protection == nil, known == nil {
      // In other layouts, a file without a key belongs to the cache's program.
      if key == nil { entry.protection = monitor.layout == .plain ? .longPath : .notAnEntry }
      guard key.map(rules.policy.owns) != false else { return }
      if let key {
        retention.ttlMilliseconds = rules.policy.ttlMilliseconds(for: key)
        if !monitor.actions.mayBeNeeded(key), let due = retention.due(entry) { request = due.request }
        adopt(entry, as: key)
      }
    }
    if request.cause != nil, let key { request.isPinned = rules.isPinned(key) }
    let facts = folder.facts(about: entry, request, checksProcesses: forecast != nil && request.cause != nil)
    folder.scanned(facts)
    if let protection = entry.protection { return leave(entry, protection, rules.policy) }
    let usedBytes = count(facts.entry, isKnown: known != nil, rules.policy)
    if forecast != nil, let key { predict(facts, known, as: key, bytes: usedBytes, rules) }
    let isNewToLedger = fillsLedger && (monitor.space.status.needsWalk || monitor.result == nil)
    if monitor.host != nil || fillsLedger, !monitor.layout.needsFileHeads, let key { monitor.weigh(key, facts.entry) }
    if known?.isLive == true, !monitor.layout.needsFileHeads, let key {
      monitor.references.note(walked: key, isNew: wasWrittenUnseen(facts))
      let isUsedSinceLastScan = known?.usedUntilMilliseconds ?? 0 >= monitor.result?.begunAt ?? .max
      if !monitor.hearsKernel, isUsedSinceLastScan { monitor.actions.noteKept(key) }
    }
    guard adopts, let known, known.isLive else { return }
    if isNewToLedger, !timesShowOrder(of: entry), let key {
      let use = lastUse(of: entry, known, rules.policy)
      monitor.space.note(.used(WallTime(milliseconds: use)), about: key)
    }
    if isNewToLedger, !facts.sweptTimes.isEmpty, let key {
      let use = max(entry.lastWrite, recordedUse(known, rules.policy) ?? .min)
      monitor.space.note(.lastUsed(WallTime(milliseconds: use)), about: key)
    }
    if monitor.isSuspect(facts.verdict) { result.touched += 1 }
    if entry.times.hidesReads { hasHiddenReads = true }
    let isUsed = [.written, .touched(.access), .touched(.change)].contains(facts.verdict.reason)
    // Another eviction would fail in the same way, and end with a veto that renews the lease too.
    let failsAgain = entry.obstacle != nil && key.map { monitor.failedKeys.contains($0.hashValue) } == true
    if let idle = isUsed || failsAgain ? 0 : idleIfReadUnseen(facts), let key {
      monitor.space.reports.news.append(JanitorNews(key, .touched, idleMilliseconds: idle))
    }
    if entry.sizeBytes != known.sizeBytes, let key {
      monitor.space.reports.news.append(JanitorNews(key, .found, sizeBytes: entry.sizeBytes))
    }
  }

  /// Whether a known file may have new content that the kernel has not reported.
  private func wasWrittenUnseen(_ facts: EntryFacts) -> Bool {
    guard folder.tracker == nil, let lastScan = monitor.result?.begunAt else { return facts.verdict == .keep(.written) }
    return facts.entry.times.written >= lastScan
  }

  /// The size of a folder that stays matters for a preview, among the entries of a store, and under a limit.
  private func leave(_ entry: FolderEntry, _ protection: Protection, _ policy: CachePolicy) {
    monitor.noteReferences(ofProtected: entry)
    if KeepReason.protected(protection).explanation.mark == .fault { result.unreadable += 1 }
    if adopts, folder.trash != nil, protection == .programFile {
      let ttl = policy.ttlMilliseconds(for: Bytes(entry.path))
      if folder.isAbandoned(entry, ttlMilliseconds: ttl, at: wallMilliseconds()), monitor.remove(abandoned: entry) {
        return
      }
    }
    let hasLimit = policy.ownSize != nil || policy.freeSpace != nil
    let isInStore = entry.tool == nil && folder.rules.settings.judgement?.isOfStore == true
    let needsSize = forecast != nil || isInStore || hasLimit
    if needsSize, entry.isUnmeasuredFolder {
      measured = (entry, folder.root.measuringWalk(entry.path))
    } else {
      keep(entry, protection)
    }
  }

  /// Takes one step in the folder that is being measured.
  private func measure() {
    guard var entry = measured?.entry, let walk = measured?.walk, let protection = entry.protection else { return }
    if let whole = walk.step() {
      entry.diskBytes = whole.diskBytes
      entry.times = whole.times
    }
    guard walk.isAtEnd else { return }
    keep(entry, protection)
    measured = nil
  }

  private func keep(_ entry: FolderEntry, _ protection: Protection) {
    result.report.keep(entry, because: .protected(protection), retention)
    guard let judgement = folder.rules.settings.judgement, judgement.isOfStore, entry.tool == nil else { return }
    let isOfOtherOwner = protection == .excluded || protection == .notAnEntry || protection == .mount
    let counts = entry.times.written > judgement.madeAtMilliseconds || judgement.isBesidePrograms
    if !isOfOtherOwner, counts { result.arrivedKeptBytes += entry.ownBytes }
  }

  private func predict(
    _ facts: EntryFacts, _ known: Reconciliation.Known?, as key: Bytes, bytes: Int64, _ rules: CacheRules
  ) {
    let entry = facts.entry
    let rank = UseOrder.Rank(entry, lastUseMilliseconds: known.map { lastUse(of: entry, $0, rules.policy) })
    if case .delete = facts.verdict {
      let lease = known?.isLive == false ? 0 : leaseMilliseconds(of: entry, as: key, rules.policy)
      guard lease > Limits.minAdoptedLeaseMilliseconds else {
        let due = Retention.Due(reason: .expired, request: facts.request)
        forecast?.expire(DueEntry(entry, due), bytes: bytes, retention, in: &result.report)
        return
      }
      forecast?.delay(bytes: bytes, byMilliseconds: lease)
    } else if known == nil {
      result.report.keep(entry, because: retention.reasonNotDue(entry), retention)
    }
    let candidate = SpaceCandidate(
      rank, UseOrder.Gain(folderBytes: bytes, diskBytes: bytes), isPinned: rules.isPinned(key),
      isUndeletable: folder.isKeptForJobs(entry, at: retention.nowMilliseconds) || folder.isStuck(entry))
    guard forecast?.keep(candidate, as: key, at: entry.path, now: retention.nowMilliseconds) == false else { return }
    let due = Retention.Due(reason: .oversized, request: facts.request)
    forecast?.expire(DueEntry(entry, due), bytes: bytes, retention, in: &result.report)
  }

  /// The times of a file are more exact than the sidecar's record, if they show reads.
  private func lastUse(of entry: FolderEntry, _ known: Reconciliation.Known, _ policy: CachePolicy) -> Int64 {
    if timesShowOrder(of: entry) { return min(known.usedUntilMilliseconds, entry.lastUseByTimes) }
    return recordedUse(known, policy) ?? entry.lastUseByTimes
  }

  private func timesShowOrder(of entry: FolderEntry) -> Bool {
    folder.root.mount.recording != .never && entry.times.pastUse == nil
  }

  /// Nil if it lies in the future.
  private func recordedUse(_ known: Reconciliation.Known, _ policy: CachePolicy) -> Int64? {
    let use = known.lastUseMilliseconds(windowMilliseconds: policy.windowMilliseconds)
    return FutureTime.isAhead(use, of: wallMilliseconds()) ? nil : use
  }

  /// What is left of a lease that begins, or has begun, with the last use that the entry's times show.
  private func leaseMilliseconds(of entry: FolderEntry, as key: Bytes, _ policy: CachePolicy) -> Int64 {
    guard retention.due(entry) != nil else { return 0 }
    var terms = policy.terms(for: key)
    terms.idleMilliseconds = retention.idleMilliseconds(of: entry, at: wallMilliseconds())
    return terms.grantedMilliseconds
  }

  /// Under `relatime`, a read within a day of the last recorded one leaves no trace. If that day reaches into the downtime, the
  /// entry counts as used at its end.
  private func idleIfReadUnseen(_ facts: EntryFacts) -> Int64? {
    guard let downSince, !facts.ignoresTimes, facts.entry.times.lastRead != nil,
      let latest = facts.entry.times.lastUse(folder.root.mount.recording), latest > downSince
    else { return nil }
    let isOwnRead = facts.entry.times.lastRead == facts.entry.times.ownRead
    let isAccessTimeWrong = isOwnRead || facts.sweptTimes.contains(.access) || facts.entry.times.pastUse != nil
    guard isAccessTimeWrong else { return max(1, facts.nowMilliseconds - latest) }
    hasHiddenReads = true
    return nil
  }

  private func adopt(_ entry: FolderEntry, as key: Bytes) {
    // A scan may take long, and the sidecar counts the idle time back from the report.
    var idle = retention.idleMilliseconds(of: entry, at: wallMilliseconds())
    // Clients use such a file without reading it, so its times do not show its age.
    if monitor.actions.mayBeNeeded(key) { idle = Standings.idleOfAdoptedBlobMilliseconds }
    let news = JanitorNews(key, .found, sizeBytes: entry.sizeBytes, idleMilliseconds: idle)
    if adopts, entry.membership == nil {
      monitor.space.reports.news.append(news)
    } else if adopts {
      adoptions[entry.path] = news
    }
  }

  /// Returns what the entry counts towards the size limit.
  private func count(_ entry: FolderEntry, isKnown: Bool, _ policy: CachePolicy) -> Int64 {
    let diskBytes = folder.links.diskBytes(of: entry)
    let countsLengths = diskBytes > entry.sizeBytes && policy.size != nil && monitor.countsLengths(policy)
    let usedBytes = countsLengths ? entry.sizeBytes : diskBytes
    result.entries += 1
    result.inodes += entry.inodes
    result.bytes &+= entry.sizeBytes
    result.usedBytes += usedBytes
    result.report.count(entry, bytes: usedBytes)
    if !folder.links.knows(entry) { monitor.hasNewLinks = true }
    let mayBeUnderWay = entry.times.changed > result.begunAt - (adopts ? 0 : Self.reportMilliseconds)
    if isKnown || mayBeUnderWay { result.known += 1 }
    if isKnown, timesOfMove.contains(entry.times.changed) { earlierCount += 1 }
    return usedBytes
  }
}
