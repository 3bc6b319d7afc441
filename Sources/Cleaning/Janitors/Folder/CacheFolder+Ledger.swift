import FolderCore
import FolderIO
import HostSupport
import SpaceRule

extension CacheFolder {
  func weight(of entry: FolderEntry) -> SpaceLedger.Weight {
    let diskBytes = links.diskBytes(of: entry)
    var weight = SpaceLedger.Weight(
      bytes: countsLengths ? min(diskBytes, entry.sizeBytes) : diskBytes, inodes: entry.inodes,
      isUndeletable: isStuck(entry))
    weight.holdMilliseconds = rules.settings.holdMilliseconds(of: entry)
    return weight
  }

  func forEachFile(in layout: JanitorLayout, _ body: (LedgerWalker.File) -> Void) {
    for entry in FolderWalk(root, rules) where entry.protection == nil {
      // Such a file belongs to the cache's program, or has just gone.
      guard let key = try? layout.key(at: entry.path, in: root) else { continue }
      body(LedgerWalker.File(key, weight(of: entry), writtenAt: entry.times.written, usedAt: entry.lastUseByTimes))
    }
  }
}
