import DeliveryCore
import FolderCore
import FolderIO
import Primitives
import SidecarCore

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
  private var space = SpacePlan.Folder()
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

  mutating func finish(_ policy: CachePolicy, _ retention: Retention, in report: inout CleaningReport) {
    let buildFolders = folder.wholeBuildFolders(among: postponed).filter { whole in
      folder.facts(about: whole.entry, whole.due.request, checksProcesses: true).verdict.reason == nil
    }
    let wholePlaces = Set(buildFolders.map(\.entry.path))
    let others = postponed.filter { !$0.entry.isScatteredBuildFolder && !wholePlaces.contains($0.entry.place) }
    report.deleteTogether(buildFolders + others, found: blocks, retention)
    space.freed = report.gain
    let plan = spacePlan(policy, at: retention.nowMilliseconds)
    let missing = folder.root.space.map { (policy.freeSpace?.bytes(ofDisk: $0.totalBytes) ?? 0) - $0.freeBytes } ?? 0
    let planWithoutSlack = SpacePlan(sizeLimit: nil, missingFreeBytes: missing, now: retention.nowMilliseconds)
    shortfall = Shortfall(of: .bytes, in: planWithoutSlack, for: [space], root: folder.root.path)
    guard let cutoff = plan.cutoffs(for: [space])[0] else { return }
    // The scan has kept only the hashes of the keys, so another walk finds their names.
    let keys = space.candidates.keys(through: cutoff)
    for entry in FolderWalk(folder.root, folder.rules) where keys.contains(pathHash(entry.path)) {
      guard !wholePlaces.contains(entry.place) else { continue }
      let bytes = folder.links.diskBytes(of: entry)
      report.delete(entry, because: .leastRecentlyUsed, gain: .init(folderBytes: bytes, diskBytes: bytes), retention)
    }
  }

  private func spacePlan(_ policy: CachePolicy, at now: Int64) -> SpacePlan {
    let sizeLimit = policy.ownSize.map { SpacePlan.SizeLimit(highBytes: $0.highBytes, lowBytes: $0.lowBytes) }
    guard let disk = folder.root.space, let floor = policy.freeSpace?.bytes(ofDisk: disk.totalBytes),
      disk.freeBytes < floor
    else { return SpacePlan(sizeLimit: sizeLimit, missingFreeBytes: 0, now: now) }
    let target = DiskBook.target(forFloor: floor, ofTotal: disk.totalBytes)
    return SpacePlan(sizeLimit: sizeLimit, missingFreeBytes: target - disk.freeBytes, now: now)
  }
}
