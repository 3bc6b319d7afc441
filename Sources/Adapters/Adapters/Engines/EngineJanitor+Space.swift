import AdapterCore
import DeliveryCore
import FolderIO
import HostSupport
import JanitorCore
import Janitors
import Primitives
import SpaceRule

/// Carries out the actions of the `SpaceLoop` in an engine. No event asks for these removals, and no cluster is needed.
extension EngineJanitor {
  /// The engine does not say how many inodes an image has, so a shortage of them removes one at a time.
  private static let inodesPerEntry = Int64(Int32.max)

  mutating func keepSpace() {
    let space = monitor.space
    space.beginRound()
    while let action = space.nextAction() {
      switch action {
      case .prepare: prepareForPlan()
      case .measure: space.take(.measured(Situation(disk: monitor.measureDisk(), mayDelete: monitor.isHearing)))
      case .walk: weighAll()
      case .delete(let deletions): carryOut(deletions)
      case .account(let isUrgent): space.take(.accounted(monitor.holders.holders(isExceeded: isUrgent)))
      case .rescan, .list: preconditionFailure("only a folder is scanned or listed")
      }
    }
    if !space.status.hasUrgentWork { isInPlan = false }
  }

  private var isShort: Bool { monitor.measureDisk().isShort(under: monitor.policy) }

  private mutating func prepareForPlan() {
    revealUnwrittenBytes()
    if monitor.isHearing, !isInPlan, isShort {
      monitor.attempt { [monitor] () throws(EngineMonitor.Failure) in try monitor.measureVolumesForPlan() }
    }
    if weighedVersion != monitor.marksVersion { monitor.space.take(.ledgerIsStale) }
    buildCache.noteDisk(isShort: isShort)
  }

  /// A round has one victim, so that the janitor hears of each use in between.
  private mutating func carryOut(_ deletions: Deletions) {
    for victim in deletions.victims { removeForSpace(victim.key, under: victim.limit) }
    isInPlan = !deletions.endsPlan
    // The next plan must see what this one has freed.
    if deletions.endsPlan, isShort { monitor.session?.disk?.rootForSync?.syncDisk() }
  }

  private mutating func revealUnwrittenBytes() {
    guard let floor = monitor.policy.freeSpace else { return }
    guard syncs.restart(after: DiskSyncs.pauseMilliseconds, at: monotonicMilliseconds()) else { return }
    let floorBytes = floor.bytes(ofDisk: monitor.measureDisk().totalBytes)
    monitor.session?.disk?.rootForSync?.revealUnwrittenBytes(floorBytes: floorBytes)
  }

  /// An image whose use is unknown counts as used when it was tagged or made, and such a volume when it was first seen.
  private mutating func weighAll() {
    let ledger = monitor.ledger
    let imageUses = ledger.lastKnownUses(ofImages: Set(ledger.family.images.keys), at: wallMilliseconds())
    monitor.space.take(.walkBegan)
    for (key, entry) in ledger.entries {
      let use = imageUses[Bytes(key)] ?? ledger.usedAt[entry.thing]
      let weight = SpaceLedger.Weight(
        bytes: entry.sizeBytes, inodes: Self.inodesPerEntry, isUndeletable: monitor.stuckKeys.contains(key))
      monitor.space.weigh(Bytes(key), weight, firstUse: use ?? wallMilliseconds(), laterUse: use ?? 0)
    }
    monitor.space.take(.walkEnded)
    weighedVersion = monitor.marksVersion
  }

  private mutating func removeForSpace(_ key: Bytes, under limit: SpaceLimit) {
    let lastUse = monitor.space.lastUse(of: key)
    monitor.attempt { () throws(EngineMonitor.Failure) in
      try monitor.catchUpForRemoval()
      let obstacles = monitor.obstacles(isForSpace: true)
      switch monitor.ledger.decideForSpace(key, plannedUse: lastUse ?? 0, obstacles: obstacles) {
      case .absent: monitor.space.note(.gone, about: key)
      case .keep:
        monitor.space.note(.refused(.now), about: key)
        monitor.space.take(.ledgerIsStale)
      case .remove(let things):
        guard try remove(things, for: .ownPlan(limit)) == .removed else { return }
        monitor.wantPrune(afterRemovalOfIdleMilliseconds: wallMilliseconds() - (lastUse ?? 0))
      }
    }
  }
}
