import DeliveryCore
import FolderCore
import FolderIO
import Primitives
import SidecarCore
import SpaceRule

/// What the leases of a folder will delete at once, as the first scan finds it. It asks the planner of `clean`, and adds what a
/// lease adds: its window and jitter to the TTL, and a lower mark to each limit.
struct LeaseForecast {
  /// The entries that have been unused for their TTL, but whose leases still run.
  struct Delayed {
    var amount = CleaningReport.Amount()
    var longestMilliseconds: Int64 = 0
  }

  private(set) var delayed = Delayed()
  /// What this folder alone cannot free.
  private(set) var shortfall: Shortfall?
  private let folder: CacheFolder
  private var space = SpacePlan.Store()
  private var blocks = SharedBlocks()
  private var postponed: [DueEntry] = []

  init(_ folder: CacheFolder) { self.folder = folder }

  /// Takes an entry that is due, and that nothing keeps.
  mutating func expire(_ one: DueEntry, bytes: Int64, _ retention: Retention, in report: inout CleaningReport) {
    if one.entry.dependsOnOthers {
      blocks.add(one.entry)
      postponed.append(one)
    } else {
      let gain = UseOrder.Gain(folderBytes: bytes, diskBytes: one.entry.ownBytes)
      report.delete(one.entry, because: one.due.reason, gain: gain, retention)
    }
  }

  mutating func delay(bytes: Int64, byMilliseconds time: Int64) {
    delayed.amount += CleaningReport.Amount(entries: 1, bytes: bytes)
    delayed.longestMilliseconds = max(delayed.longestMilliseconds, time)
  }

  /// Takes an entry that does not expire at once. `rank` is nil if it cannot go for space either.
  mutating func keep(bytes: Int64, rank: UseOrder.Rank?) {
    space.remainingBytes += bytes
    if let rank {
      space.candidates.add(rank, UseOrder.Gain(folderBytes: bytes, diskBytes: bytes))
    } else {
      space.undeletableBytes += bytes
    }
  }

  /// Takes a pinned entry, which counts towards a size limit in any case.
  mutating func pin(bytes: Int64) { space.remainingBytes += bytes }

  mutating func finish(_ policy: CachePolicy, _ retention: Retention, in report: inout CleaningReport) {
    let buildFolders = folder.wholeBuildFolders(among: postponed).filter { whole in
      folder.facts(about: whole.entry, whole.due.request, checksProcesses: true).verdict.reason == nil
    }
    let wholePlaces = Set(buildFolders.map(\.entry.path))
    let others = postponed.filter { !$0.entry.isScatteredBuildFolder && !wholePlaces.contains($0.entry.place) }
    report.deleteTogether(buildFolders + others, found: blocks, retention)
    space.freed = report.gain
    let disk = folder.root.space
    let floor = disk.flatMap { policy.freeSpace?.bytes(ofDisk: $0.totalBytes) } ?? 0
    if let disk, disk.freeBytes < floor {
      space.missing.diskBytes = floor - disk.freeBytes
      shortfall =
        Shortfall.all(of: SpacePlan(for: [space], now: retention.nowMilliseconds), root: folder.root.path).first
      space.missing.diskBytes = DiskBook.missing(
        for: policy.freeSpace, available: disk.freeBytes, total: disk.totalBytes)
    }
    space.sizeLimit = policy.ownSize?.limit
    space.minAgeMilliseconds = policy.freeSpace?.minAgeMilliseconds ?? 0
    guard let cutoff = SpacePlan(for: [space], now: retention.nowMilliseconds).decisions[0].cutoff else { return }
    // The scan has kept only the hashes of the keys, so another walk finds their names.
    let keys = space.candidates.keys(through: cutoff)
    for entry in FolderWalk(folder.root, folder.rules) where keys.contains(pathHash(entry.path)) {
      guard !wholePlaces.contains(entry.place) else { continue }
      let bytes = folder.links.diskBytes(of: entry)
      report.delete(entry, because: .leastRecentlyUsed, gain: .init(folderBytes: bytes, diskBytes: bytes), retention)
    }
  }
}
