import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore

/// Deletes for space while the janitor decides that itself. No event asks for these deletions, and no cluster is needed.
extension Janitor {
  /// The janitor takes the kernel's events and its messages again after this many deletions.
  private static let deletionsPerRound = 2_048
  private static let maxHeldLocks = 16
  /// Begins the names in the trash that have no event.
  static let ownPlanPrefix = "space-"

  /// Call it after the kernel's events have reached the ledger, and before the cluster hears of new entries. The cluster
  /// then never counts more than the limit.
  mutating func keepSpace(_ monitor: FolderMonitor) {
    let space = monitor.space
    hasVictimsLeft = false
    if space.isDeciding, let policy = monitor.policy, let total = disk?.totalBytes {
      floorBytes = policy.freeSpace?.bytes(ofDisk: total) ?? 0
      let mayDelete = monitor.hasOrderOfUse
      let hearsOwnUses = monitor.hearsAllUses
      space.update { store in
        store.mayDelete = mayDelete
        store.hearsOwnUses = hearsOwnUses
      }
      emptyTrash(now: wallMilliseconds())
      measuringGain { $0.deleteVictims(monitor, policy) }
      hasVictimsLeft = space.endRound(on: disk)
    }
    if monitor.hasOrderOfUse { space.watchLimits(on: disk) { _ in monitor.status.holders } }
    if let line = space.takeLogLine() { report(line) }
  }

  private mutating func deleteVictims(_ monitor: FolderMonitor, _ policy: CachePolicy) {
    guard let disk, !noticesReleasedLock(monitor) else { return }
    let skipsTrash = disk.isShort(under: policy)
    for victim in monitor.space.takeVictims(on: disk, atMost: Self.deletionsPerRound) {
      if noticesReleasedLock(monitor) { return }
      // A blob stays if an entry that needs it cannot go.
      let isFree = victim.referrers.allSatisfy { delete($0, isReferrer: true, skipsTrash: skipsTrash, monitor) }
      if isFree {
        delete(victim.key, isReferrer: false, skipsTrash: skipsTrash, monitor)
      } else {
        monitor.space.noteRefusal(of: victim.key)
      }
    }
  }

  /// The entries that a lock has kept are older than those that the plan has chosen in their place.
  private mutating func noticesReleasedLock(_ monitor: FolderMonitor) -> Bool {
    guard !heldLocks.allSatisfy(folder.isLocked) else { return false }
    heldLocks = []
    monitor.space.update { store in
      store.ledger.forgetRefusals()
      store.dropPlan()
    }
    return true
  }

  /// Returns whether the entry's file is gone.
  @discardableResult
  private mutating func delete(_ key: Bytes, isReferrer: Bool, skipsTrash: Bool, _ monitor: FolderMonitor) -> Bool {
    let space = monitor.space
    // A key without a path has no file here.
    guard let path = try? layout.path(of: key) else {
      space.forget(key)
      return true
    }
    // The ledger has each use that is known, so the times of the file need not be asked.
    let request = DeletionRequest(
      .space, lastUseMilliseconds: wallMilliseconds(), isPinned: monitor.host?.link.rules().isPinned(key) == true)
    let unlinked = skipsTrash ? folder.unlinkPlainFile(path, request) : nil
    let name = unlinked == nil ? Self.ownPlanPrefix + String(UInt64.random(in: 0 ... .max), radix: 16) : ""
    switch unlinked.map(CacheFolder.Removal.unlinked) ?? folder.remove(path, request, as: name) {
    case .moved(let entry):
      noteMoved(entry, as: name, key: key)
      trash.awaitEviction(of: key)
      space.noteDeletion(of: key, bytes: entry.ownBytes, isEvicted: isReferrer)
    case .unlinked(let entry):
      noteUnlinked(entry)
      noteFolders(of: entry)
      trash.forget(key)
      space.noteDeletion(of: key, bytes: entry.ownBytes, isEvicted: isReferrer)
    case .absent: space.forget(key)
    case .stays(let facts):
      if facts.entry.membership?.isBuildFolder != true { monitor.weigh(key, facts.entry) }
      space.noteRefusal(of: key)
      if facts.verdict == .wait(.toolLock), let locked = facts.entry.membership { remember(locked) }
      return false
    }
    monitor.host?.link.usage.withLock { $0.set(key) }
    return true
  }

  private mutating func remember(_ locked: Membership) {
    let isNew = !heldLocks.contains { $0.locks == locked.locks }
    if isNew, heldLocks.count < Self.maxHeldLocks { heldLocks.append(locked) }
  }
}
