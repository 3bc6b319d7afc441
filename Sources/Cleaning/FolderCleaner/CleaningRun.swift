import FolderCore
import FolderIO
import Glibc
import Primitives
import SpaceRule
import SystemCalls

/// Cleans some folders to the same limits. The size limit is that of each folder. Folders on one disk share the minimum free
/// space, and the least recently used entries of all of them go first.
package final class CleaningRun {
  package struct Limits {
    package var ttlMilliseconds: Int64?
    package var maxBytes: Int64?
    package var minFree: FreeSpaceFloor?
    package var minFreeInodes: FreeSpaceFloor?
    /// See `Retention.sparesHiddenReads`. The previews of a watch go without it, as its janitor does.
    package var sparesHiddenReads = false

    package init(ttlMilliseconds: Int64?, maxBytes: Int64? = nil, minFree: FreeSpaceFloor? = nil) {
      self.ttlMilliseconds = ttlMilliseconds
      self.maxBytes = maxBytes
      self.minFree = minFree
    }
  }

  /// Entries that turn out to be in use leave a gap, which the next round fills.
  private static let maxRounds = 4
  /// Clones, compression and the reserve of root make a deletion free less than its size, so the disk is measured again after
  /// each step. The later steps double, which bounds their number.
  private static let plainSteps = 8
  private static let maxSteps = 24
  private static let pollMilliseconds: Int64 = 50
  /// A disk's own bookkeeping moves its free space a little, so a hundredth more is freed than is missing.
  private static let slackShare: Int64 = 100

  package let cleaners: [FolderCleaner]
  package let limits: Limits
  /// The last step that deleted something has freed next to nothing.
  package private(set) var hasFreedLittle = false
  /// The disks whose minimum free space the last plan cannot reach.
  package private(set) var shortfalls: [Shortfall] = []
  private var isApproved = false
  /// The multiple of the missing space that a step is planned for.
  private var stepFactor: Int64 = 1

  package init(_ cleaners: [FolderCleaner], _ limits: Limits) {
    self.cleaners = cleaners
    self.limits = limits
    for cleaner in cleaners {
      cleaner.retention.ttlMilliseconds = limits.ttlMilliseconds
      cleaner.retention.sizeLimit = limits.maxBytes.map(SizeLimit.init(exactly:))
    }
  }

  /// How much free space the folder's disk lacks.
  package func missingFreeBytes(of cleaner: FolderCleaner) -> Int64 {
    missing(of: cleaner, FreeSpaceFloor.bytes).diskBytes
  }

  package func missingInodes(of cleaner: FolderCleaner) -> Int64 { missing(of: cleaner, FreeSpaceFloor.bytes).inodes }

  /// What the folder's disk lacks of one mark. A file system without a fixed number of inodes lacks none.
  private func missing(of cleaner: FolderCleaner, _ mark: (FreeSpaceFloor) -> (Int64) -> Int64) -> UseOrder.Gain {
    guard let space = cleaner.folder.root.space else { return UseOrder.Gain() }
    let bytes = limits.minFree.map { mark($0)(space.totalBytes) - space.freeBytes }
    let inodes = limits.minFreeInodes.map { mark($0)(Int64(clamping: space.f_files)) - Int64(clamping: space.f_favail) }
    return UseOrder.Gain(diskBytes: max(0, bytes ?? 0), inodes: max(0, inodes ?? 0))
  }

  /// What one step is to free.
  private func goal(for missing: UseOrder.Gain) -> UseOrder.Gain {
    var goal = missing
    let marginBytes = Int128(extraBytes(beyond: missing)) + Int128(missing.diskBytes / Self.slackShare)
    goal.diskBytes = Int64(clamping: Int128(missing.diskBytes) + marginBytes)
    return goal
  }

  private func extraBytes(beyond missing: UseOrder.Gain) -> Int64 {
    min(missing.diskBytes, Int64.max >> Self.maxSteps) * (stepFactor - 1)
  }

  /// Fills the cleaners' reports, and changes nothing. `awaitsApproval`: `approve` may follow.
  package func preview(awaitsApproval: Bool = false) {
    inRounds {
      for cleaner in cleaners { cleaner.preview(awaitsApproval: awaitsApproval) }
    }
  }

  /// The user has agreed to the preview, so `delete` takes no other entries.
  package func approve() {
    isApproved = true
    for cleaner in cleaners { cleaner.approve() }
  }

  /// Deletes, measures, and repeats that while a disk is short and something can go.
  package func delete() {
    for step in 1...Self.maxSteps {
      let deletedBefore = deletedBytes
      let unusedBefore = unusedBytes
      if isApproved { deleteOnce() } else { inRounds(deleteOnce) }
      let deleted = deletedBytes - deletedBefore
      guard deleted > 0, staysShort() else { return }
      let gainedBytes = Int64(clamping: unusedBytes - unusedBefore)
      hasFreedLittle = SpaceRelease.isFruitless(deletedBytes: deleted, gainedBytes: gainedBytes)
      if isApproved { return }
      if step >= Self.plainSteps { stepFactor *= 2 }
    }
  }

  private var deletedBytes: Int64 { cleaners.reduce(0) { $0 + $1.deletedBytes } }

  private var unusedBytes: Int128 {
    let disks = Dictionary(grouping: cleaners.map(\.folder.root), by: \.mount.pool).values
    return disks.reduce(0) { $0 + Int128($1[0].space?.unusedBytes ?? 0) }
  }

  private var shortCleaners: [FolderCleaner] { cleaners.filter { missingFreeBytes(of: $0) > 0 } }

  private func deleteOnce() {
    for cleaner in cleaners { cleaner.delete() }
    for cleaner in shortCleaners { cleaner.folder.root.syncDisk() }
  }

  /// Waits for the file systems that free late.
  private func staysShort() -> Bool {
    let end = monotonicMilliseconds() + (shortCleaners.map(\.folder.root.mount.releaseMilliseconds).max() ?? 0)
    let pause = Wakeup()
    while !shortCleaners.isEmpty, monotonicMilliseconds() < end {
      pause.wait(atMostMilliseconds: Self.pollMilliseconds)
    }
    return !shortCleaners.isEmpty
  }

  /// Plans and runs `body`, and repeats both while entries stay that the plan has counted on.
  private func inRounds(_ body: () -> Void) {
    for _ in 1...Self.maxRounds {
      planSpace()
      let refusedBefore = cleaners.map(\.refusedKeys.count)
      body()
      let hasGap = zip(cleaners, refusedBefore).contains { cleaner, before in
        cleaner.retention.spaceCutoff != nil && cleaner.refusedKeys.count > before
      }
      guard hasGap else { return }
    }
  }

  /// Only a limit of space needs a walk before the first deletion.
  private func planSpace() {
    let overLimit = planEachDisk()
    let haveWaited = overLimit.map { $0.references.endWaiting() }
    if haveWaited.contains(true) {
      for cleaner in cleaners { cleaner.forgetRefusals() }
      _ = planEachDisk()
    }
    // An output can go only with its results.
    for outputs in cleaners {
      guard let results = outputs.cleanerOfResults else { continue }
      let cutoff = [outputs, results].compactMap(\.retention.spaceCutoff).max()
      for cleaner in [outputs, results] { cleaner.retention.spaceCutoff = cutoff }
    }
  }

  /// Returns the folders that exceed a limit.
  private func planEachDisk() -> [FolderCleaner] {
    var overLimit: [FolderCleaner] = []
    shortfalls = []
    for sharingDisk in Dictionary(grouping: cleaners, by: \.folder.root.mount.pool).values {
      let first = sharingDisk[0]
      let missing = missing(of: first, FreeSpaceFloor.bytes)
      let ofHardMark = self.missing(of: first, FreeSpaceFloor.hardMark)
      let isShort = missing.diskBytes > 0 || missing.inodes > 0
      let isNeeded = limits.maxBytes != nil || isShort
      let stores = sharingDisk.map { cleaner in
        cleaner.retention.sparesHiddenReads = limits.sparesHiddenReads && isShort
        cleaner.retention.needsInodes = missing.inodes > 0
        cleaner.retention.isBelowHardMark = ofHardMark.diskBytes > 0 || ofHardMark.inodes > 0
        cleaner.renewSharedRanks()
        var store = isNeeded ? cleaner.rank() : SpacePlan.Store()
        if isShort || store.remainingBytes > limits.maxBytes ?? .max { overLimit.append(cleaner) }
        store.sizeLimit = cleaner.retention.sizeLimit
        store.missing = goal(for: missing)
        store.slack.diskBytes = extraBytes(beyond: missing)
        store.missingOfHardMark = goal(for: ofHardMark)
        return store
      }
      let plan = SpacePlan(for: stores, now: first.retention.nowMilliseconds)
      for (cleaner, decision) in zip(sharingDisk, plan.decisions) {
        cleaner.retention.spaceCutoff = decision.cutoff
        cleaner.retention.spaceDecision = decision
      }
      shortfalls += Shortfall.all(of: plan, root: first.folder.root.path)
    }
    return overLimit
  }
}
