import DeliveryCore
import FolderIO
import JanitorCore
import Primitives
import SidecarCore

/// Keeps the entries of a disk that is not mounted. The janitor works on the bare mount point meanwhile, so the limits hold there.
extension FolderMonitor {
  /// Call it in each round.
  func followDisk() {
    if folder.home?.isGivenUp == true {
      folder.home?.accept()
      endWaitForDisk()
    }
    if let failure = folder.home?.store() {
      status.sayOnce(
        "cannot write \(failure); if that lasts, the next start may take a missing disk for an emptied cache",
        topic: "mount")
    }
  }

  /// Takes the numbers of entries without and with a file on the bare mount point.
  func noteScan(awaitedCount: Int, foundCount: Int) {
    defer { folder.trash?.mark(isBare: folder.home?.needsBareMark == true) }
    guard folder.lacksDisk else { return }
    let missedKnownDisk = diskFault != nil
    folder.home?.noteScan(absentCount: awaitedCount, foundCount: foundCount, ttlMilliseconds: ttlMilliseconds)
    if missedKnownDisk, !folder.lacksDisk, awaitedCount > 0 {
      status.sayOnce(
        "\(root.path) has left its former disk, and has the files of \(foundCount) of \(foundCount + awaitedCount) "
          + "entries; it is the cache now, and the other entries are forgotten. If a disk is missing, mount it")
    }
    if !folder.lacksDisk { endWaitForDisk() }
    followDisk()
  }

  /// Nothing that happens on a bare mount point ends an entry. Call it whenever the wait may have begun or ended.
  func holdEntriesWithoutDisk() {
    space.reports.dropsDeletions = folder.lacksDisk
    references.lacksDisk = folder.lacksDisk
  }

  private func endWaitForDisk() {
    holdEntriesWithoutDisk()
    restartScan()
  }

  var diskFault: HearingFault? {
    folder.home?.fault(in: root.path).map { .folder(reason: $0.description, remedy: $0.remedy ?? "") }
  }
}
