import CacheToolsCore
import DeliveryCore
import HostSupport
import Primitives
import SidecarCore

/// Empties the trash, and brings back what has had a hit since its eviction was acknowledged. No `cancel` tells of such a hit:
/// it has registered a new entry. So the janitor asks which of the keys in its trash live again.
extension Janitor {
  private static let questionMilliseconds: Int64 = 500
  private static let keysPerQuestion = 500
  /// The pause before a deletion that has failed is tried again, beside the grace.
  private static let retryMilliseconds: Int64 = 60_000

  package var filesInTrash: Int { trash.count }

  /// Unlinks what has been in the trash for the grace period, and removes the folders that are empty since then. While the
  /// disk is below its floor, the oldest files get no grace. `now` is in milliseconds since 1970.
  package mutating func emptyTrash(now: Int64) {
    guard !options.isDryRun else { return }
    let grace = options.folder.graceMilliseconds
    let due = trash.due(graceMilliseconds: grace, missing: missing, limit: FolderRequest.maxKeys, now: now)
    hasDueTrash = due.count == FolderRequest.maxKeys
    if grace > 0 { bringBack(due.compactMap(\.key)) }
    for name in due.map(\.name) {
      guard var item = trash.remove(name) else { continue }
      do {
        guard let bytes = try directory.discard(name) else { continue }
        totals.freed += 1
        totals.freedBytes += bytes
      } catch {
        report("\(error)")
        // It frees nothing, so it must not count as free space.
        (item.bytes, item.inodes, item.key) = (0, 0, nil)
        undeleted.append((item, now + Self.retryMilliseconds))
      }
    }
    for (item, notBefore) in undeleted where notBefore <= now { trash.add(item) }
    undeleted.removeAll { $0.notBefore <= now }
    let steady = monotonicMilliseconds()
    if conversation.isDue(conversation.askedForHitsAt, Self.questionMilliseconds, at: steady) {
      conversation.askedForHitsAt = steady
      bringBack(trash.nextKeys(limit: Self.keysPerQuestion))
    }
    totals.folders += folders.remove(in: directory, graceMilliseconds: grace, now: now)
  }

  /// How far the disk is below its floors.
  private var missing: (bytes: Int64, inodes: Int64) {
    let inodeFloor = keeper?.ledger.policy?.freeInodes
    guard trash.count > 0, floorBytes > 0 || inodeFloor != nil,
      let disk = directory.disk(trash: trash, inodesPerEntry: 1)
    else { return (0, 0) }
    return (floorBytes - disk.freeBytes, disk.inodes.map { (inodeFloor?.bytes(ofDisk: $0.total) ?? 0) - $0.free } ?? 0)
  }

  /// A sidecar that is away has had no hits that could be asked for.
  private mutating func bringBack(_ keys: [Bytes]) {
    guard !keys.isEmpty, conversation.isSubscribed, let keeper, let living = keeper.living(among: keys) else { return }
    for key in living {
      guard let name = trash.name(of: key), let components = try? rules.layout.components(of: key) else { continue }
      switch directory.restore(components, from: name) {
      case .restored:
        totals.restored += 1
        trash.remove(name)
        keeper.measure([UInt8](names: components))
        say("restored \(key)")
      case .notInTrash, .replaced: trash.forget(key)
      case .failed(let why):
        totals.failed += 1
        trash.forget(key)
        report("not restored: \(key): \(why)")
      }
    }
  }
}
