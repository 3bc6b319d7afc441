import DeliveryCore
import Synchronization

/// The measurements of the disks. The sidecars of one process share them, so that a shortage is made up once, by the least
/// recently used entries of all their caches.
package final class SharedDisks: Sendable {
  let sidecarCount: Int
  /// The keepers that are running.
  let keepers = Mutex<[FreeSpaceKeeper]>([])
  private let book = Mutex(DiskBook())
  /// One keeper is making room.
  let isBusy = Atomic(false)

  package init(sidecarCount: Int = 1) { self.sidecarCount = sidecarCount }

  package func withLock<Result: Sendable>(_ body: (inout DiskBook) -> Result) -> Result { book.withLock { body(&$0) } }
}
