import DeliveryCore
import SidecarCore

/// A disk whose minimum free space is kept by several processes. Each has its own order of use, so a cache that is in use
/// loses entries while older ones stay in the other.
package struct SplitDisk {
  private struct Keeper {
    let cache: String
    let root: String
    let minimum: String
    let diskID: String
    let process: String
  }

  private let keepers: [Keeper]

  package var caches: [String] { keepers.map(\.cache) }
  package var roots: [String] { keepers.map(\.root) }
  package var minimum: String { keepers[0].minimum }

  /// Only the janitors on the machine of these caches' sidecars count.
  package static func all(among caches: [Checkup.Cache]) -> [SplitDisk] {
    let byDisk = Dictionary(grouping: caches.compactMap(keeper), by: \.diskID).sorted { $0.key < $1.key }
    return byDisk.map(\.value).filter { Set($0.map(\.process)).count > 1 }.map(SplitDisk.init)
  }

  private static func keeper(of cache: Checkup.Cache) -> Keeper? {
    let local = cache.subscribers.filter {
      $0.isConnected && !$0.isElsewhere && SubscriberRole($0.name).machine(withRootOf: cache.name) == nil
    }
    guard let minimum = cache.freeSpace, let janitor = local.compactMap(\.janitor).first, let disk = janitor.disk else {
      return nil
    }
    let process = cache.folders.first { $0.root == janitor.root && !$0.process.isEmpty }?.process
    return process.map { Keeper(cache: cache.name, root: janitor.root, minimum: minimum, diskID: disk.id, process: $0) }
  }

  package func finding(remedy: String) -> Finding {
    Finding(
      .note, keepers[0].cache, .folder,
      "\(roots.joined(separator: " and ")) are on one disk, but separate processes clean them. So one may lose entries "
        + "that are in use while older ones stay in another", remedy: remedy)
  }
}
