import AdapterCore
import DeliveryCore
import FolderIO
import HostSupport
import Janitors
import Primitives
import SpaceRule

/// Removes images and volumes for space while the janitor decides that itself. No event asks for these removals, and no
/// cluster is needed.
extension EngineJanitor {
  /// The engine does not say how many inodes an image has, so a shortage of them removes one at a time.
  private static let inodesPerEntry = Int64(Int32.max)

  mutating func keepSpace() {
    let space = monitor.space
    revealUnwrittenBytes()
    let disk = monitor.measureDisk()
    space.followSidecar(disk: disk)
    let isInPlan = exchange(&hasVictimsLeft, with: false)
    if space.isDeciding {
      let isHearing = monitor.isHearing
      space.update { $0.mayDelete = isHearing }
      if isHearing, !isInPlan, disk.isShort(under: monitor.policy) {
        monitor.attempt { [monitor] () throws(EngineMonitor.Failure) in try monitor.measureVolumesForPlan() }
      }
      if isHearing, space.needsWalk || weighedVersion != monitor.marksVersion { weighAll() }
      buildCache.noteDisk(isShort: disk.isShort(under: monitor.policy))
      // One at a time, so that the janitor hears of each use in between.
      for victim in space.takeVictims(on: disk, atMost: 1) {
        removeForSpace(victim.key)
        // The next plan must see what this one has freed.
        if !space.hasUrgentVictims, monitor.measureDisk().isShort(under: monitor.policy) {
          monitor.session?.disk?.rootForSync?.syncDisk()
        }
      }
      hasVictimsLeft = space.endRound(on: monitor.measureDisk())
    }
    if monitor.isHearing {
      // No removal waits for the engine to explain the shortage.
      space.watchLimits(on: monitor.session?.disk?.measure()) {
        monitor.holders.holders(isExceeded: $0 && !hasVictimsLeft)
      }
    }
    if let line = space.takeLogLine() { monitor.control.report(line) }
  }

  private mutating func revealUnwrittenBytes() {
    guard monitor.space.isDeciding, let floor = monitor.policy.freeSpace else { return }
    guard syncs.restart(after: DiskSyncs.pauseMilliseconds, at: monotonicMilliseconds()) else { return }
    let floorBytes = floor.bytes(ofDisk: monitor.measureDisk().totalBytes)
    monitor.session?.disk?.rootForSync?.revealUnwrittenBytes(floorBytes: floorBytes)
  }

  /// An image whose use is unknown counts as used when it was tagged or made, and such a volume when it was first seen.
  private mutating func weighAll() {
    let ledger = monitor.ledger
    let imageUses = ledger.lastKnownUses(ofImages: Set(ledger.family.images.keys))
    monitor.space.update { $0.ledger.beginWalk() }
    for (key, entry) in ledger.entries {
      let use = imageUses[Bytes(key)] ?? ledger.usedAt[entry.thing]
      let weight = SpaceLedger.Weight(
        bytes: entry.sizeBytes, inodes: Self.inodesPerEntry, isUndeletable: monitor.stuckKeys.contains(key))
      monitor.space.weigh(Bytes(key), weight, firstUse: use ?? wallMilliseconds(), laterUse: use ?? 0)
    }
    monitor.space.endWalk()
    weighedVersion = monitor.marksVersion
  }

  private mutating func removeForSpace(_ key: Bytes) {
    let lastUse = monitor.space.update { $0.ledger.lastUse(of: key) } ?? nil
    monitor.attempt { () throws(EngineMonitor.Failure) in
      try monitor.catchUpForRemoval()
      let obstacles = monitor.obstacles(isForSpace: true)
      switch monitor.ledger.decideForSpace(key, plannedUse: lastUse ?? 0, obstacles: obstacles) {
      case .absent: monitor.space.forget(key)
      case .keep:
        monitor.space.noteRefusal(of: key)
        monitor.space.needsWalk = true
      case .remove(let things):
        guard try remove(things, for: .ownPlan) == .removed else { return }
        monitor.wantPrune(afterRemovalOfIdleMilliseconds: wallMilliseconds() - (lastUse ?? 0))
      }
    }
  }
}
