import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import JanitorCore
import Primitives
import SidecarCore
import SpaceRule

/// Carries out the actions of the `SpaceLoop` in a folder. No event asks for these deletions, and no cluster is needed.
extension Janitor {
  private static let maxHeldLocks = 16
  /// Begins the names in the trash that have no event.
  static let ownPlanPrefix = "space-"

  /// Call it before the cluster hears of new entries. The cluster then never counts more than the limit.
  mutating func keepSpace() {
    runRoundForSpace()
    // The store may be on a full disk, so no report must come between the wish for a plan and the plan.
    if monitor.space.status.wantsRanks { runRoundForSpace() }
  }

  private mutating func runRoundForSpace() {
    monitor.space.beginRound()
    while let action = monitor.space.nextAction() {
      switch action {
      case .prepare: prepareForPlan()
      case .measure: monitor.space.take(.measured(monitor.situation(on: disk, mayDelete: mayDelete)))
      case .rescan: monitor.restartScan()
      case .walk: monitor.walkAlone()
      case .list(let isFirst): monitor.listFiles(isFirst: isFirst)
      case .delete(let deletions): measuringGain { $0.carryOut(deletions) }
      case .account: monitor.space.take(.accounted(monitor.status.holders))
      }
    }
  }

  private mutating func prepareForPlan() {
    monitor.followUnitOfSize()
    monitor.collectChanges()
    if monitor.space.status.wantsRanks { monitor.space.take(.ranked(monitor.ranks(of: monitor.space.forEachUse))) }
    guard mayDelete else { return }
    floorBytes = disk.flatMap { monitor.policy?.freeSpace?.bytes(ofDisk: $0.totalBytes) } ?? 0
    if syncs.restart(after: DiskSyncs.pauseMilliseconds, at: monotonicMilliseconds()) {
      folder.root.revealUnwrittenBytes(floorBytes: floorBytes)
    }
    emptyTrash(now: wallMilliseconds())
    _ = noticesReleasedLock()
  }

  private mutating func carryOut(_ deletions: Deletions) {
    let victims = deletions.skipsTrash ? unlinkPlainFiles(among: deletions.victims) : deletions.victims
    // Many victims may have the same referrers.
    var goneReferrers: Set<Bytes> = []
    for var victim in victims {
      if noticesReleasedLock() { return }
      victim.referrers.removeAll(where: goneReferrers.contains)
      victim.delete(at: .now) {
        delete($0, for: victim.limit, isBeyondHardMark: deletions.isBeyondHardMark)
      } note: { key, news in
        monitor.space.note(news, about: key)
        if case .gone = news { goneReferrers.insert(key) }
        // The store ends the referrers together with the victim, but it may not know yet what an action names.
        let isNewsToStore = key == victim.key || monitor.actions.isAction(key)
        if case .deletedForSpace = news, isNewsToStore {
          monitor.space.reports.noteDeletionForSpace(of: key, under: victim.limit)
        }
      }
    }
  }

  private mutating func noticesReleasedLock() -> Bool {
    guard !heldLocks.allSatisfy(folder.isLocked) else { return false }
    heldLocks = []
    monitor.space.take(.lockReleased)
    return true
  }

  /// The ledger has each use that is known, so the times of the file need not be asked.
  private func request(for key: Bytes, _ limit: SpaceLimit, _ rules: CacheRules?) -> DeletionRequest {
    let now: Int64 = wallMilliseconds()
    var request = DeletionRequest(.space, lastUseMilliseconds: now, isPinned: rules?.isPinned(key) == true)
    if limit == .freeBytes, folder.root.mount.mayClone, let lastUse = monitor.space.lastUse(of: key) {
      request.sparesSharedBlocks = lastUse > now - FreeSpaceFloor.sparedMilliseconds
    }
    return request
  }

  /// Skips the trash, and goes folder by folder. Returns the victims that need a closer look, in their order.
  private mutating func unlinkPlainFiles(among victims: [OwnSpace.Victim]) -> [OwnSpace.Victim] {
    var byFolder: [Bytes: [(place: Int, path: FolderPath)]] = [:]
    for (place, victim) in victims.enumerated() where victim.referrers.isEmpty {
      if let path = try? layout.path(of: victim.key) {
        byFolder[Bytes(path.parentPath), default: []].append((place, path))
      }
    }
    var left: [OwnSpace.Victim?] = victims
    for (parent, files) in byFolder {
      let rules = monitor.host?.link.rules()
      let requests = files.map { file in
        (path: file.path, request: request(for: victims[file.place].key, victims[file.place].limit, rules))
      }
      let entries = folder.unlinkPlainFiles(requests, in: parent.array)
      var deleted: [Bytes] = []
      for case (let file, let entry?) in zip(files, entries) {
        let key = victims[file.place].key
        left[file.place] = nil
        noteUnlinked(entry)
        trash.forget(key)
        monitor.space.noteOwnDeletion(of: key, bytes: entry.ownBytes, under: victims[file.place].limit)
        monitor.actions.forget(key)
        deleted.append(key)
      }
      monitor.host?.link.usage.withLock { usage in for key in deleted { usage.set(key) } }
      let earliest = entries.lazy.compactMap(\.self).min { $0.times.modified < $1.times.modified }
      if let earliest { noteFolders(of: earliest) }
    }
    return left.compactMap(\.self)
  }

  private mutating func delete(_ key: Bytes, for limit: SpaceLimit, isBeyondHardMark: Bool) -> OwnSpace.Victim.Outcome {
    // A key without a path has no file here.
    guard let path = try? layout.path(of: key) else { return .absent }
    let name = Self.ownPlanPrefix + String(UInt64.random(in: 0 ... .max), radix: 16)
    var request = request(for: key, limit, monitor.host?.link.rules())
    request.ledgerUseMilliseconds = monitor.space.lastUse(of: key)
    request.mayLackUses = !monitor.hearsKernel
    request.isBeyondHardMark = isBeyondHardMark
    let outcome: OwnSpace.Victim.Outcome
    switch folder.remove(path, request, as: name) {
    case .moved(let entry):
      noteMoved(entry, as: name, key: key)
      trash.awaitEviction(of: key)
      outcome = .deleted(bytes: entry.ownBytes)
    case .unlinked(let entry):
      noteUnlinked(entry)
      noteFolders(of: entry)
      trash.forget(key)
      outcome = .deleted(bytes: entry.ownBytes)
    case .absent: outcome = .absent
    case .stays(let facts):
      if facts.entry.membership?.isBuildFolder != true { monitor.weigh(key, facts.entry) }
      if request.mayLackUses, [.touched(.access), .written].contains(facts.verdict.reason) {
        monitor.space.note(.used(WallTime(milliseconds: facts.entry.lastUseByTimes)), about: key)
      }
      if facts.verdict == .wait(.toolLock), let locked = facts.entry.membership { remember(locked) }
      return .refused
    }
    monitor.host?.link.usage.withLock { $0.set(key) }
    monitor.actions.forget(key)
    return outcome
  }

  private mutating func remember(_ locked: Membership) {
    let isNew = !heldLocks.contains { $0.locks == locked.locks }
    if isNew, heldLocks.count < Self.maxHeldLocks { heldLocks.append(locked) }
  }
}
