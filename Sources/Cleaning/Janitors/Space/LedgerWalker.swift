import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore
import SpaceRule

/// Fills the ledger of a folder whose files the kernel does not report. It walks the folder when the disk shows that
/// something may have arrived, and asks the sidecar about each file.
struct LedgerWalker {
  private let folder: CacheFolder
  private let layout: JanitorLayout
  private let space: SpaceKeeper
  private var pace = WalkPace()
  /// The files of the last walk that had no entry. Their reports may have been on their way.
  private var unknownCount = 0

  init(_ folder: CacheFolder, _ layout: JanitorLayout, _ space: SpaceKeeper) {
    self.folder = folder
    self.layout = layout
    self.space = space
  }

  /// Unless `adopts`, a file without an entry is not the cache's, and is never deleted.
  mutating func walkIfDue(under policy: CachePolicy, adopts: Bool) {
    guard let disk = folder.root.space, let ownBytes = space.update({ $0.ledger.totalBytes }) else { return }
    pace.measured(freeBytes: disk.freeBytes)
    let isShort = disk.freeBytes < policy.freeSpace?.bytes(ofDisk: disk.totalBytes) ?? 0
    let headroomBytes = isShort ? -1 : policy.size.map { $0.highBytes - ownBytes } ?? .max
    let begun = monotonicMilliseconds()
    guard space.needsWalk || pace.isDue(headroomBytes: headroomBytes, at: begun) else { return }
    let formerUnknownCount = exchange(&unknownCount, with: 0)
    walk(adopts: adopts)
    pace.noteWalk(from: begun, until: monotonicMilliseconds())
    if unknownCount != formerUnknownCount { pace.noteChange() }
  }

  private mutating func walk(adopts: Bool) {
    space.update { $0.ledger.beginWalk() }
    var page: [(key: Bytes, entry: FolderEntry)] = []
    for entry in FolderWalk(folder.root, folder.rules) where entry.protection == nil {
      // Such a file belongs to the cache's program, or has just gone.
      guard let key = try? layout.key(at: entry.path, in: folder.root) else { continue }
      page.append((key, entry))
      if page.count == JanitorRequest.maxKeys { take(exchange(&page, with: []), adopts: adopts) }
    }
    take(page, adopts: adopts)
    space.endWalk()
  }

  private mutating func take(_ page: [(key: Bytes, entry: FolderEntry)], adopts: Bool) {
    let standings = space.standings(of: page.map(\.key))
    let isFromStore = standings.source == .store
    for ((key, entry), standing) in zip(page, standings.entries) {
      let hasEntry =
        isFromStore ? standing.registeredAt > 0 : space.update { $0.ledger.lastUse(of: key) != nil } == true
      guard hasEntry || adopts else {
        unknownCount += 1
        continue
      }
      // A backup may have set the other times, so they count only if the sidecar cannot tell.
      let use = isFromStore && hasEntry ? entry.times.written : entry.lastUseByTimes
      space.weigh(key, folder.weight(of: entry), firstUse: use, laterUse: use)
    }
    space.update { $0.take(standings) }
  }
}

extension CacheFolder {
  func weight(of entry: FolderEntry) -> SpaceLedger.Weight {
    let diskBytes = links.diskBytes(of: entry)
    var weight = SpaceLedger.Weight(
      bytes: countsLengths ? min(diskBytes, entry.sizeBytes) : diskBytes, inodes: entry.inodes,
      isUndeletable: isStuck(entry))
    weight.holdMilliseconds = rules.settings.holdMilliseconds(of: entry)
    return weight
  }
}
