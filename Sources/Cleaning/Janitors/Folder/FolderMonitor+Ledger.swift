import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import SidecarCore
import SpaceRule
import Synchronization

/// Tells the limits on space what the entries take, and when they were used.
extension FolderMonitor {
  /// Under `noatime`, only the cluster knows the uses before the start, so it is asked first if there is time.
  var hasOrderOfUse: Bool { result != nil || space.isCutOff || hasEarlyLedger }

  /// What counts towards the size limit; nil if a separate janitor does not know that.
  var countedBytes: Int64? { host?.link.countedBytes ?? space.update { $0.ledger.totalBytes } }

  /// Whether the scans and the kernel's events fill the ledger.
  var feedsLedger: Bool { space.isDeciding && walker == nil }

  /// False if all that can change a plan wakes the janitor: the kernel's events, and the store in this process.
  var pollsForSpace: Bool {
    let isWokenByChanges = feedsLedger && host?.isAttached == false
    return space.update { !isWokenByChanges || !$0.trustsOrderOfUse } == true
  }

  var isShort: Bool { policy.flatMap { folder.disk?.isShort(under: $0) } == true }

  var isShortWithoutOrder: Bool {
    let mayDeleteForSpace = feedsLedger && folder.trash != nil
    return !hasOrderOfUse && mayDeleteForSpace && isShort
  }

  /// It needs no cluster.
  func updateLedger(at now: Int64, meanwhile keepSpace: () -> Void) {
    if space.followSidecar(disk: folder.disk, policy: index.policy), walker == nil {
      running = nil
      isStale = true
    }
    guard space.isDeciding, let policy else { return }
    followUnitOfSize(under: policy)
    collectChanges(at: now)
    if isShortWithoutOrder, !space.needsWalk, !hasNewLinks { hasEarlyLedger = true }
    // A disk that is short cannot wait until the first scan has been compared with the store.
    if isShortWithoutOrder, running?.scan.isWalking != true { walkAlone() }
    space.lacksEarlierUses = result == nil && root.mount.recording == .never
    let isHostedWithoutCluster = space.isCutOff && host != nil
    let adopts = hasAdopted ?? (isHostedWithoutCluster && program.folder.adopts)
    if hasOrderOfUse, let walker, let disk = folder.disk {
      walker.walkIfDue(on: disk, under: policy, adopts: adopts, meanwhile: keepSpace)
    }
    guard space.isCutOff else { return }
    if walker == nil, space.needsWalk, now >= nextLoneWalkAt { walkAlone() }
    compactChanges()
  }

  private func followUnitOfSize(under policy: CachePolicy) {
    let isBesideStore = host?.isAttached == false
    let countsLengths = isBesideStore ? countsLengths(policy) : program.folder.countsLengthsAwayFromStore
    if exchange(&folder.countsLengths, with: countsLengths) != countsLengths { isStale = true }
  }

  /// Watches the folders and fills the ledger, as a scan does when the cluster answers.
  private func walkAlone() {
    let begun = monotonicMilliseconds()
    running = nil
    isStale = true
    beginTracking()
    space.update { $0.ledger.beginWalk() }
    for entry in folder.beginScan() {
      folder.scanned(EntryFacts(entry, DeletionRequest(nil, lastUseMilliseconds: .max), now: wallMilliseconds()))
      if entry.protection == nil, let key = try? layout.key(at: entry.path, in: root) {
        weighInLedger(key, entry, folder.weight(of: entry))
      }
    }
    folder.endScan()
    space.endWalk()
    hasEarlyLedger = true
    let ended = monotonicMilliseconds()
    nextLoneWalkAt = ended + Self.restShare * (ended - begun)
  }

  /// Tells the size limits what an entry takes on the disk. Call it before its length is reported.
  func weigh(_ key: Bytes, _ entry: FolderEntry) {
    if entry.hasLinks, isFirstToHaveFiles(key, entry) { folder.claimNewFiles(of: entry) }
    let bytes = folder.links.diskBytes(of: entry)
    let weight = folder.weight(of: entry)
    host?.link.usage.withLock { usage in
      usage.set(key, sizeBytes: entry.sizeBytes, diskBytes: bytes, isStuck: weight.isUndeletable)
      if let hold = weight.holdMilliseconds { usage.hold(key, forMilliseconds: hold) }
    }
    weighInLedger(key, entry, weight)
  }

  /// A new name for an old file is not, because the entry with the old name counts that file.
  private func isFirstToHaveFiles(_ key: Bytes, _ entry: FolderEntry) -> Bool {
    guard let lastScanBegunAt else { return false }
    return entry.times.modified >= lastScanBegunAt || space.lastUse(of: key) != nil
  }

  private func weighInLedger(_ key: Bytes, _ entry: FolderEntry, _ weight: SpaceLedger.Weight) {
    if !folder.links.knows(entry) { hasNewLinks = true }
    folder.note(measured: entry)
    guard feedsLedger else { return }
    guard entry.protection == nil else { return space.forget(key) }
    space.weigh(key, weight, firstUse: entry.lastUseByTimes, laterUse: entry.times.written)
  }

  func noteInLedger(_ news: ArraySlice<JanitorNews>) {
    let now = wallMilliseconds()
    space.update { store in
      for one in news where one.kind == .opened || one.kind == .written { store.ledger.noteUse(of: one.key, at: now) }
      for one in news where one.kind == .removed || one.kind == .absent { store.ledger.remove(one.key) }
    }
  }

  /// The sidecar hears nothing of this, so no lease is renewed.
  func weighNewShares() {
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
}
