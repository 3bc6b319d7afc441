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

  /// Takes the hashes of the keys whose files a scan of the bare mount point has not found.
  func noteScan(awaiting keys: Set<Int>, foundCount: Int) {
    guard folder.lacksDisk else { return }
    // A client may have written such a file again, and the disk still has its copy.
    space.reports.awaitedKeys.formUnion(keys)
    folder.home?.noteScan(absentCount: keys.count, foundCount: foundCount, ttlMilliseconds: ttlMilliseconds)
    if !folder.lacksDisk { endWaitForDisk() }
  }

  private func endWaitForDisk() {
    space.reports.awaitedKeys = []
    restartScan()
  }

  var diskFault: HearingFault? {
    folder.home?.fault(in: root.path).map { .folder(reason: $0.description, remedy: $0.remedy ?? "") }
  }
}
