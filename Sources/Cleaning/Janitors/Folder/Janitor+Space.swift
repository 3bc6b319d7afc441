import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore

/// Deletes for space in the root of an attached sidecar. No event asks for that, and no cluster is needed.
extension Janitor {
  /// The janitor takes the kernel's events and its messages again after this many deletions.
  private static let deletionsPerRound = 2_048

  /// Call it after the kernel's events have reached the ledger, and before the cluster hears of new entries. The cluster
  /// then never counts more than the limit.
  mutating func keepSpace(_ space: OwnSpace, _ monitor: FolderMonitor) {
    guard let disk, let link = monitor.host?.link, !folder.isBeingEmptied else { return }
    let policy = link.rules().policy
    if let floor = policy.freeSpace { floorBytes = floor.bytes(ofDisk: disk.totalBytes) }
    let marks = monitor.trustsOrderOfUse ? policy.size : policy.size?.onlyHard
    let isReady = space.disks.update(space.cache) { root in
      root.disk = root.ledger.isComplete && monitor.hasOrderOfUse ? disk : nil
      root.marks = marks
      return root.disk != nil
    }
    guard isReady == true else { return }
    space.disks.planIfNeeded(for: disk, root: folder.root.path)
    let victims = space.disks.update(space.cache) { root in
      // An entry that was used after the plan has left its place in the order.
      root.victims.suffix(Self.deletionsPerRound).reversed().map { key in
        (key: key, isDue: root.ledger.lastUse(of: key).map { $0 <= root.plannedAtMilliseconds } ?? false)
      }
    }
    for victim in victims ?? [] where victim.isDue { deleteForSpace(victim.key, space, monitor) }
    let diskAfter = self.disk
    let after = space.disks.update(space.cache) { root in
      root.victims.removeLast(victims?.count ?? 0)
      root.disk = diskAfter
      return (bytes: root.ledger.totalBytes, hasVictims: !root.victims.isEmpty)
    }
    link.usage.withLock { $0.ownBytes = after?.bytes }
    hasVictimsLeft = after?.hasVictims == true
    if let line = space.takeLogLine(at: monotonicMilliseconds()) { report(line) }
  }

  private mutating func deleteForSpace(_ key: Bytes, _ space: OwnSpace, _ monitor: FolderMonitor) {
    let now = wallMilliseconds()
    let name = "space-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    // The ledger has each use that the kernel has reported, so the times of the file need not be asked.
    let request = DeletionRequest(
      .space, lastUseMilliseconds: now, isPinned: monitor.host?.link.rules().isPinned(key) == true)
    switch folder.remove(key.array, request, as: name) {
    case .moved(let entry):
      // The entry may live on for another machine's copy, so a living key must not bring this one back.
      noteMoved(entry, as: name, key: nil)
      space.noteDeletion(of: key, bytes: entry.ownBytes)
    case .unlinked(let entry):
      noteUnlinked(entry)
      space.noteDeletion(of: key, bytes: entry.ownBytes)
    case .absent: space.forget(key)
    case .stays(let facts):
      monitor.weigh(key, facts.entry)
      space.noteUse(of: key, at: now)
      return
    }
    monitor.host?.link.usage.withLock { $0.set(key) }
  }
}
