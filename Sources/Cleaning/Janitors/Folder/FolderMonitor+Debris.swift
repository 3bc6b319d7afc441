import DeliveryCore
import FolderCore
import FolderIO
import Glibc
import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// Removes what a scan has found to be old, and what has no lease.
extension FolderMonitor {
  /// A link stays while its target can be restored. Only a janitor in the sidecar's process knows the pins.
  func removeDebris(sparing trash: TrashQueue) {
    let rules = host?.link.rules()
    for one in exchange(&debris, with: []) where rules?.hasPin(atOrBelow: Bytes(one.path)) == false {
      if one.target.flatMap({ trash.name(of: Bytes($0)) }) == nil { folder.remove(one) }
    }
  }

  /// Returns whether the file has gone.
  func remove(abandoned entry: FolderEntry) -> Bool {
    guard host?.link.rules().isPinned(Bytes(entry.path)) == false, folder.remove(abandoned: entry) else { return false }
    status.sayOnce(
      "deleted \(root.shown(entry.path)): temporary files expire after one TTL without use", topic: "abandoned"
    )
    return true
  }
}
