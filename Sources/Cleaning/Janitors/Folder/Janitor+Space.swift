import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore

/// Deletes for space while the janitor decides that itself. No event asks for these deletions, and no cluster is needed.
extension Janitor {
  /// The janitor takes the kernel's events and its messages again after this many deletions.
  private static let deletionsPerRound = JanitorRequest.maxKeys / 2
  private static let maxHeldLocks = 16
  /// Begins the names in the trash that have no event.
  static let ownPlanPrefix = "space-"

  /// Call it after the kernel's events have reached the ledger, and before the cluster hears of new entries. The cluster
  /// then never counts more than the limit.
  mutating func keepSpace(_ monitor: FolderMonitor) {
    let space = monitor.space
    if !hasVictimsLeft { skipsTrash = false }
    hasVictimsLeft = false
    if space.isDeciding, let policy = monitor.policy, let total = disk?.totalBytes {
      floorBytes = policy.freeSpace?.bytes(ofDisk: total) ?? 0
      let mayDelete = monitor.hasOrderOfUse
      let hearsOwnUses = monitor.hearsAllUses
      let hasUnreadActions = monitor.result == nil
      space.update { store in
        store.mayDelete = mayDelete
        store.hasUnreadActions = hasUnreadActions
        store.hearsOwnUses = hearsOwnUses
      }
      if syncs.restart(after: DiskSyncs.pauseMilliseconds, at: monotonicMilliseconds()) {
        folder.root.revealUnwrittenBytes(floorBytes: floorBytes)
      }
      emptyTrash(now: wallMilliseconds())
      measuringGain { $0.deleteVictims(monitor, policy) }
      // A writer may have taken what the plan has freed.
      let needsNextPlan = space.isAtFullSpeed && monitor.isShort
      hasVictimsLeft = space.endRound(on: disk) || needsNextPlan
    }
    if monitor.hasOrderOfUse { space.watchLimits(on: disk) { _ in monitor.status.holders } }
    if let line = space.takeLogLine() { report(line) }
  }

  private mutating func deleteVictims(_ monitor: FolderMonitor, _ policy: CachePolicy) {
    guard let disk, !noticesReleasedLock(monitor) else { return }
    var victims = monitor.space.takeVictims(on: disk, atMost: Self.deletionsPerRound)
    if disk.isShort(under: policy) { skipsTrash = true }
    if skipsTrash { victims = unlinkPlainFiles(among: victims, monitor) }
    for victim in victims {
      if noticesReleasedLock(monitor) { return }
      monitor.space.delete(victim) { delete($0, monitor) }
    }
  }

  private mutating func noticesReleasedLock(_ monitor: FolderMonitor) -> Bool {
    guard !heldLocks.allSatisfy(folder.isLocked) else { return false }
    heldLocks = []
    monitor.space.noteReleasedLock()
    return true
  }

  /// The ledger has each use that is known, so the times of the file need not be asked.
  private func request(for key: Bytes, _ rules: CacheRules?) -> DeletionRequest {
    DeletionRequest(.space, lastUseMilliseconds: wallMilliseconds(), isPinned: rules?.isPinned(key) == true)
  }

  /// Skips the trash, and goes folder by folder. Returns the victims that need a closer look, in their order.
  private mutating func unlinkPlainFiles(among victims: [OwnSpace.Victim], _ monitor: FolderMonitor)
    -> [OwnSpace.Victim]
  {
    var byFolder: [Bytes: [(place: Int, path: FolderPath)]] = [:]
    for (place, victim) in victims.enumerated() where victim.referrers.isEmpty {
      if let path = try? layout.path(of: victim.key) {
        byFolder[Bytes(path.parentPath), default: []].append((place, path))
      }
    }
    var left: [OwnSpace.Victim?] = victims
    for (parent, files) in byFolder {
      let rules = monitor.host?.link.rules()
      let requests = files.map { (path: $0.path, request: request(for: victims[$0.place].key, rules)) }
      let entries = folder.unlinkPlainFiles(requests, in: parent.array)
      var deletions: [(key: Bytes, bytes: Int64)] = []
      for case (let file, let entry?) in zip(files, entries) {
        let key = victims[file.place].key
        left[file.place] = nil
        noteUnlinked(entry)
        trash.forget(key)
        deletions.append((key, entry.ownBytes))
      }
      monitor.space.noteDeletions(deletions, areEvicted: false)
      monitor.host?.link.usage.withLock { usage in for deletion in deletions { usage.set(deletion.key) } }
      let earliest = entries.lazy.compactMap(\.self).min { $0.times.modified < $1.times.modified }
      if let earliest { noteFolders(of: earliest) }
    }
    return left.compactMap(\.self)
  }

  private mutating func delete(_ key: Bytes, _ monitor: FolderMonitor) -> SpaceKeeper.Outcome {
    // A key without a path has no file here.
    guard let path = try? layout.path(of: key) else { return .absent }
    let name = Self.ownPlanPrefix + String(UInt64.random(in: 0 ... .max), radix: 16)
    let outcome: SpaceKeeper.Outcome
    switch folder.remove(path, request(for: key, monitor.host?.link.rules()), as: name) {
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
      if facts.verdict == .wait(.toolLock), let locked = facts.entry.membership { remember(locked) }
      return .refused
    }
    monitor.host?.link.usage.withLock { $0.set(key) }
    return outcome
  }

  private mutating func remember(_ locked: Membership) {
    let isNew = !heldLocks.contains { $0.locks == locked.locks }
    if isNew, heldLocks.count < Self.maxHeldLocks { heldLocks.append(locked) }
  }
}
