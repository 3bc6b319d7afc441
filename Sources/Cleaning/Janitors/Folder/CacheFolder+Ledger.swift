import FolderCore
import FolderIO
import HostSupport
import Primitives
import SpaceRule

extension CacheFolder {
  func weight(of entry: FolderEntry) -> SpaceLedger.Weight {
    let diskBytes = links.diskBytes(of: entry)
    var weight = SpaceLedger.Weight(
      bytes: countsLengths ? min(diskBytes, entry.sizeBytes) : diskBytes, inodes: entry.inodes,
      isUndeletable: isStuck(entry))
    weight.holdMilliseconds = rules.settings.holdMilliseconds(of: entry)
    weight.buildFolder = entry.enclosingBuildFolder.map { Bytes($0) }
    return weight
  }
}
