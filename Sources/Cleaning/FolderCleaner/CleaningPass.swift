import FolderCore
import FolderIO
import Synchronization
import SystemCalls

/// Lets the command see the work of all threads, and stop it between two entries.
package final class CleaningProgress: Sendable {
  package let entries = Atomic(0)
  package let isStopped = Atomic(false)

  package init() {}
}

/// One walk of a folder on all processors. A due entry goes as soon as the walk meets it.
struct CleaningPass: Sendable {
  enum Mode: Sendable {
    /// Also measures what is not an entry.
    case scan
    /// Also orders the entries that are not due.
    case rank
    case preview
    case delete
  }

  /// Which entries are due.
  struct Choice: Sendable {
    var ttlMilliseconds: Int64?
    /// An entry above this size goes first, so that the others can stay.
    var maxBytes = Int64.max
    /// The hashes of the keys that an earlier round could not delete.
    var refused: Set<UInt64> = []
    var through: UseOrder.Rank?
    /// The hashes of the keys that a job has not used, with the time at which that job began.
    var unused: (keys: Set<UInt64>, since: Int64)?
  }

  private static let progressEntries = 1_024

  let root: FolderRoot
  let settings: FolderSettings
  let links: LinkTable
  let mode: Mode
  let choice: Choice
  let progress: CleaningProgress
  private let now = wallMilliseconds()

  func run() -> CleaningTotals {
    let sum = Mutex(CleaningTotals())
    WalkQueue(root, FolderRules(settings)) { walks in
      var (totals, count, shared): (_, _, CacheFolder?) = (CleaningTotals(), 0, nil)
      let recording = settings.ignoresTimes ? nil : root.mount.recording
      for walk in walks {
        let folder = shared ?? CacheFolder(sharing: walk, links: links, deletes: mode == .delete)
        shared = folder
        while !progress.isStopped.load(ordering: .relaxed), !walk.isAtEnd {
          count += 1
          if count % Self.progressEntries == 0 { progress.entries.add(Self.progressEntries, ordering: .relaxed) }
          guard let entry = walk.step() else { continue }
          take(entry, idle: entry.times.idleMilliseconds(entry.age(.byUse), recording, at: now), folder, walk, &totals)
        }
        guard mode == .delete || mode == .preview, let ttl = choice.ttlMilliseconds else { continue }
        for debris in walk.debris where debris.times.written <= now - ttl {
          let goes =
            mode == .preview ? debris.preview(kept: &totals.kept) : debris.remove(from: root, kept: &totals.kept)
          if goes { totals.debrisCount += 1 }
        }
      }
      sum.withLock { [totals] in $0.add(totals) }
    }.run()
    return sum.withLock { $0 }
  }

  private func take(
    _ entry: FolderEntry, idle: Int64, _ folder: CacheFolder, _ walk: FolderWalk, _ totals: inout CleaningTotals
  ) {
    let index = totals.index(of: entry.tool)
    if let protection = entry.protection { return leave(entry, protection, folder, index, &totals) }
    var bytes = entry.diskBytes
    if entry.hasLinks {
      totals.links.add(entry, after: links)
      (bytes, totals.hasNewLinks) = (links.diskBytes(of: entry), totals.hasNewLinks || !links.knows(entry))
    }
    totals.caches[index].all += .init(entries: 1, bytes: bytes)
    if mode == .scan {
      for step in 0..<3 where idle >= CleaningTotals.Cache.idleDays[step] * FileTimes.dayMilliseconds {
        totals.caches[index].idleBytes[step] += bytes
      }
    } else if let demand = demand(for: entry, bytes: bytes, idle: idle) {
      guard let reason = folder.removeAtOnce(entry, from: walk, demand) else {
        if mode == .delete, entry.membership != nil || walk.isFirstChangeInFolder() {
          totals.emptied.formUnion(folder.rules.droppableFolders(of: entry))
        }
        if demand.cause == .expired, let ttl = choice.ttlMilliseconds {
          totals.expired += .init(entries: 1, bytes: bytes)
          if entry.times.changed > now - ttl { totals.arrivedCount += 1 }
        }
        return totals.caches[index].going += .init(entries: 1, bytes: bytes)
      }
      totals.kept.note(entry.path, reason)
      totals.stuckBytes += bytes
      totals.refused.insert(pathHash(entry.path))
      if reason.explanation.mark == nil { totals.busyCount += 1 }
    } else if mode == .rank, bytes > 0 {
      let demand = Demand(.space, lastUseMilliseconds: .max)
      let reason = folder.facts(about: entry, demand, checksProcesses: false).verdict.reason
      let isFree = reason == nil && (choice.refused.isEmpty || !choice.refused.contains(pathHash(entry.path)))
      if isFree { totals.order.add(entry, bytes: bytes) } else { totals.stuckBytes += bytes }
      totals.kept.note(entry.path, reason)
    }
  }

  private func leave(
    _ entry: FolderEntry, _ protection: Protection, _ folder: CacheFolder, _ index: Int, _ totals: inout CleaningTotals
  ) {
    if protection == .leftover, mode == .delete {
      return totals.kept.note(entry.path, folder.discardLeftover(entry.path))
    }
    totals.kept.note(entry.path, .protected(protection))
    guard mode == .scan, entry.tool != nil || settings.unit == .file else { return }
    let isWalked = !entry.isDirectory || entry.inodes > 1 || protection == .mount
    totals.caches[index].otherBytes += isWalked ? entry.diskBytes : root.measure(entry.path)?.diskBytes ?? 0
  }

  /// A use after `lastUseMilliseconds` keeps the entry. Here that is a use since the walk, or of a unit in a build folder.
  private func demand(for entry: FolderEntry, bytes: Int64, idle: Int64) -> Demand? {
    let seen = max(entry.times.accessed, entry.times.changed)
    if let ttl = choice.ttlMilliseconds, idle >= ttl {
      return Demand(.expired, lastUseMilliseconds: max(seen, now - ttl))
    }
    if bytes > choice.maxBytes { return Demand(.space, lastUseMilliseconds: seen) }
    if let through = choice.through, bytes > 0, UseOrder.Rank(entry) <= through {
      return Demand(.space, lastUseMilliseconds: max(seen, through.usedMilliseconds))
    }
    guard let unused = choice.unused, unused.keys.contains(pathHash(entry.path)) else { return nil }
    return Demand(.expired, lastUseMilliseconds: unused.since)
  }
}
