import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import JanitorCore
import Primitives
import SidecarCore
import SpaceRule
import Synchronization

/// Tells the limits on space what the entries take, and when they were used.
extension FolderMonitor {
  /// What counts towards the size limit; nil if a separate janitor does not know that.
  var countedBytes: Int64? { host?.link.countedBytes ?? space.status.entryBytes }

  /// Whether the scans and the kernel's events fill the ledger.
  var feedsLedger: Bool { space.status.isDeciding && hearsKernel }

  /// False if all that can change a plan wakes the janitor: the kernel's events, and the store in this process.
  var pollsForSpace: Bool {
    let isWokenByChanges = hearsKernel && host?.isAttached == false
    return space.status.isDeciding && (!isWokenByChanges || space.status.doubtsOrderOfUse)
  }

  var isShort: Bool { policy.flatMap { folder.disk?.isShort(under: $0) } == true }

  func situation(on disk: JanitorReport.Disk?, mayDelete: Bool) -> Situation {
    var situation = Situation(disk: disk, mayDelete: mayDelete)
    situation.knowsStoredUses = result != nil
    situation.unansweredMilliseconds = index.unansweredMilliseconds
    situation.isScanWalking = running?.isWalking == true
    situation.hasNewLinks = hasNewLinks
    situation.hearsOwnUses = hearsAllUses
    situation.recordsReads = root.mount.recording != .never
    situation.hasAdopted = result?.hasAdopted
    situation.adopts = program.folder.adopts
    return situation
  }

  func listFiles(isFirst: Bool) {
    if isFirst { listing = FolderWalk(root, folder.rules) }
    var files: [ListedFile] = []
    while files.count < JanitorRequest.maxKeys, let entry = listing?.next() {
      // A file without a key belongs to the cache's program, or has just gone.
      guard entry.protection == nil, let key = try? layout.key(at: entry.path, in: root) else { continue }
      // A limit must not wait for the next scan to learn what a new action names.
      if actions.isAction(key), space.isUnknown(key) { references.note(walked: key, isNew: true) }
      space.reports.noteArrival(of: key)
      let writtenAt = WallTime(milliseconds: entry.lastWrite)
      let usedAt = WallTime(milliseconds: entry.lastUseByTimes)
      files.append(ListedFile(key, folder.weight(of: entry), writtenAt: writtenAt, usedAt: usedAt))
    }
    let isLast = files.count < JanitorRequest.maxKeys
    if isLast { listing = nil }
    space.take(.listed(files, isLast: isLast))
  }

  func followUnitOfSize() {
    guard let policy else { return }
    let isBesideStore = host?.isAttached == false
    let countsLengths = isBesideStore ? countsLengths(policy) : program.folder.countsLengthsAwayFromStore
    if exchange(&folder.countsLengths, with: countsLengths) != countsLengths { isStale = true }
  }

  /// Watches the folders and fills the ledger, as a scan does when the cluster answers.
  func walkAlone() {
    restartScan()
    beginTracking()
    space.take(.walkBegan)
    for entry in folder.beginScan() {
      folder.scanned(EntryFacts(entry, DeletionRequest(nil, lastUseMilliseconds: .max), now: wallMilliseconds()))
      if entry.protection == nil, let key = try? layout.key(at: entry.path, in: root) {
        weighInLedger(key, entry, folder.weight(of: entry))
      }
    }
    folder.endScan()
    space.take(.walkEnded)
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
    guard let lastScanBegunAt = result?.begunAt else { return false }
    return entry.times.modified >= lastScanBegunAt || space.lastUse(of: key) != nil
  }

  private func weighInLedger(_ key: Bytes, _ entry: FolderEntry, _ weight: SpaceLedger.Weight) {
    if !folder.links.knows(entry) { hasNewLinks = true }
    folder.note(measured: entry)
    guard feedsLedger else { return }
    guard entry.protection == nil else { return space.note(.gone, about: key) }
    // A read from just before the limit was set may be neither in the file's times nor in the store.
    let reported = folder.tracker?.lastUse(of: entry.path).map { min($0, wallMilliseconds()) }
    let lastUse = max(entry.lastUseByTimes, reported ?? .min)
    space.weigh(key, weight, firstUse: lastUse, laterUse: entry.lastWrite)
  }

  func noteInLedger(_ news: ArraySlice<JanitorNews>) {
    guard space.status.isDeciding else { return }
    let now = WallTime.now
    for one in news where one.kind == .opened || one.kind == .written { space.note(.used(now), about: one.key) }
    for one in news where one.kind == .removed || one.kind == .absent { space.note(.gone, about: one.key) }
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
