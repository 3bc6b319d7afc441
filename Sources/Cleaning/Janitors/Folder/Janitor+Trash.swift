import DeliveryCore
import FolderCore
import FolderIO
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

  /// Unlinks what has been in the trash for the grace period, and removes the folders that are empty since then. While a
  /// limit is exceeded, the oldest files get no grace. `now` is in milliseconds since 1970.
  package mutating func emptyTrash(now: Int64) {
    guard !options.isDryRun else { return }
    let grace = options.folder.graceMilliseconds
    if release.unreleasedBytes > 0 || release.isStalled, let space = folder.root.space {
      release.measured(freeBytes: space.unusedBytes, at: monotonicMilliseconds())
    }
    hasDueTrash = false
    let missing = missing
    guard missing.bytes > 0 || missing.inodes > 0 || !folder.isBeingEmptied else { return }
    let due = trash.due(graceMilliseconds: grace, missing: missing, limit: JanitorRequest.maxKeys, now: now)
    hasDueTrash = due.count == JanitorRequest.maxKeys
    if grace > 0 { bringBack(due.compactMap(\.key).filter { trash.name(of: $0) != nil }) }
    if !due.isEmpty { measuringGain { $0.unlink(due.map(\.name), now: now) } }
    guard !folder.isBeingEmptied else { return }
    for (item, notBefore) in undeleted where notBefore <= now { trash.add(item) }
    undeleted.removeAll { $0.notBefore <= now }
    if questionsForHits.restart(after: Self.questionMilliseconds, at: monotonicMilliseconds()) {
      bringBack(trash.nextKeys(limit: Self.keysPerQuestion))
    }
    folder.trash?.index?.prune(before: trash.oldestMovedAt ?? .max)
    // The records of an earlier release name every emptied folder, also those that a server needs.
    if options.folder.takesEveryName { folders?.forgetAll() }
    totals.folders += folders?.remove(graceMilliseconds: grace, now: now) ?? 0
    totals.folders += uploadFolders?.remove(graceMilliseconds: grace, now: now) ?? 0
  }

  mutating func takeLeftovers(of present: Trash) throws(FolderError) {
    let (items, records) = try present.leftovers(report: report)
    for var item in items {
      // The names of a tool's parts have a dot: see `CacheFolder.trashNames`.
      let record = item.name.contains(".") ? nil : records[item.name]
      item.key = record.flatMap { try? layout.key(at: $0.path, in: folder.root) }
      trash.add(item)
      if let key = item.key, record?.returnsAtHit == false { trash.forget(key) }
    }
  }

  private mutating func unlink(_ names: [String], now: Int64) {
    for name in names {
      guard var item = trash.remove(name) else { continue }
      do {
        guard let bytes = try folder.trash?.discard(name) else { continue }
        (totals.freed, totals.freedBytes) = (totals.freed + 1, totals.freedBytes + bytes)
      } catch {
        if item.inodes > 0 { report("\(error)") }
        // It frees nothing, so it must not count as free space.
        (item.bytes, item.inodes, item.key) = (0, 0, nil)
        undeleted.append((item, now + Self.retryMilliseconds))
      }
    }
  }

  /// Below the minimum free space, compares what `body` unlinks with what the disk gains.
  mutating func measuringGain(_ body: (inout Janitor) -> Void) {
    let root = folder.root
    let before = root.space
    let freedBefore = totals.freedBytes
    body(&self)
    let bytes = totals.freedBytes - freedBefore
    guard let before, before.freeBytes < floorBytes, bytes > 0, root.mount.releaseMilliseconds > 0 else { return }
    var after: Int64 { (root.space ?? before).unusedBytes }
    if after - before.unusedBytes < bytes / 2 { root.syncDisk() }
    release.unlinked(
      bytes, freeBefore: before.unusedBytes, freeAfter: after, waitMilliseconds: root.mount.releaseMilliseconds,
      at: monotonicMilliseconds())
  }

  var disk: JanitorReport.Disk? {
    guard var disk = folder.disk else { return nil }
    disk.trashBytes = trash.bytes
    disk.unreleasedBytes = release.unreleasedBytes
    disk.isStalled = release.isStalled
    disk.inodes?.trash = trash.inodes
    disk.inodes?.perEntry = monitor.inodesPerEntry ?? JanitorReport.Disk.unknownInodes
    return disk
  }

  /// How far the disk is below its minimum free space, or what the cache with its trash has to lose once it is above
  /// the hard mark. It goes down to the high mark, which leaves room for the trash's list of paths.
  private var missing: (bytes: Int64, inodes: Int64) {
    guard trash.count > 0, let disk else { return (0, 0) }
    let policy = monitor.policy
    let bytes = (monitor.countedBytes ?? 0) + trash.bytes
    let excess = policy?.ownSize.map { bytes > $0.hardBytes ? bytes - $0.highBytes : 0 } ?? 0
    let inodes = disk.inodes.map { (policy?.freeInodes?.bytes(ofDisk: $0.total) ?? 0) - $0.free }
    return (max(excess, floorBytes - disk.freeBytes), max(0, inodes ?? 0))
  }

  /// A sidecar that is away has had no hits that could be asked for.
  private mutating func bringBack(_ keys: [Bytes]) {
    guard !keys.isEmpty, isSubscribed, let living = monitor.living(among: keys) else { return }
    restoreFromTrash(living)
  }

  private mutating func restoreFromTrash(_ keys: [Bytes]) {
    for key in keys {
      guard let name = trash.name(of: key), let path = try? layout.path(of: key) else { continue }
      trash.forget(key)
      do { _ = try restore(name, to: path, key) } catch {
        totals.failed += 1
        report("not restored: \(key): \(error)")
      }
    }
  }

  mutating func restore(_ name: String, to path: FolderPath, _ key: Bytes) throws(SystemError) -> Trash.Restoration {
    let restoration = try folder.trash?.restore(name, to: path) ?? .notInTrash
    guard restoration == .restored else { return restoration }
    totals.restored += 1
    trash.remove(name)
    monitor.noteReturn(of: path)
    say("restored \(key)")
    if monitor.actions.isAction(key) {
      // The first round may bring back a tree, which names further files.
      for _ in 0..<2 { restoreFromTrash(monitor.actions.read(key).namedKeys) }
    }
    return restoration
  }
}

extension CacheFolder {
  /// Without the trash.
  var disk: JanitorReport.Disk? { root.space.map { JanitorReport.Disk($0, pool: root.mount.pool, inodesPerEntry: 1) } }
}
