import Primitives
import SpaceRule

/// Answers "is this entry due, and why?" for `scan`, `clean`, jobs, `import`, and the first pass and the preview of `watch`.
/// `EntryFacts` then says whether something keeps an entry that is due.
package struct Retention: Sendable {
  package enum Reason: Equatable, Sendable {
    case expired
    /// It is larger than the size limit by itself. It goes first, so that the others can stay.
    case oversized
    /// It is among the least recently used entries that a size limit or the minimum free space takes.
    case leastRecentlyUsed
    case unusedByJob
    /// A result of Bazel or a narinfo cannot be used without a file that it names. The text says which.
    indirect case incomplete(String)

    /// Completes "it is deleted because …".
    package var text: String {
      switch self {
      case .expired: "it has been unused for the TTL"
      case .oversized: "it is larger than the size limit"
      case .leastRecentlyUsed: "space is needed, and it is among the least recently used"
      case .unusedByJob: "the command has not used it"
      case .incomplete(let text): text
      }
    }
  }

  package struct Due: Sendable {
    package let reason: Reason
    /// A use after its `lastUseMilliseconds` still keeps the entry: one since the walk, or one of a unit in a build folder.
    package let request: DeletionRequest

    package init(reason: Reason, request: DeletionRequest) {
      self.reason = reason
      self.request = request
    }
  }

  /// A plan keeps its time, so that nothing becomes due while the user reads the preview.
  package let nowMilliseconds: Int64
  /// When reads change access times; nil if the user has said that reads do not count.
  package let recording: FileTimes.Recording?
  package var age = FileTimes.Age.byUse
  package var ttlMilliseconds: Int64?
  /// It says which entries are too large by themselves.
  package var sizeLimit: SizeLimit?
  /// The entries up to this rank go for space: see `SpacePlan`.
  package var spaceCutoff: UseOrder.Rank?
  /// The plan that has set the cutoff. It says which limit takes an entry.
  package var spaceDecision: SpacePlan.Decision?
  /// Whether the disk lacks inodes, and not only space.
  package var needsInodes = false
  package var isBelowHardMark = false
  /// Whether a read that `relatime` may have hidden counts as one of the last minutes: see `rank`.
  package var sparesHiddenReads = false
  /// The rank that a file of Bazel or Nix shares with others; nil if it has its own.
  package var sharedRank: (@Sendable (FolderEntry) -> UseOrder.Rank?)?
  package var job: JobPlan?
  /// The hashes of the keys that the user has agreed to. Nil if nobody was asked.
  package var approvedKeys: Set<UInt64>?

  package init(now: Int64, recording: FileTimes.Recording?) {
    nowMilliseconds = now
    self.recording = recording
  }

  /// The one rule for age.
  package static func hasExpired(idleMilliseconds: Int64, ttlMilliseconds: Int64) -> Bool {
    idleMilliseconds >= ttlMilliseconds
  }

  /// Nil if the entry is not due.
  package func due(_ entry: FolderEntry) -> Due? {
    guard let due = dueByLimits(entry) else { return nil }
    return isApproved(entry) ? due : nil
  }

  /// For an entry that goes although it may be in use.
  package func due(incomplete entry: FolderEntry, because text: String) -> Due? {
    guard isApproved(entry) else { return nil }
    return Due(reason: .incomplete(text), request: DeletionRequest(.request, lastUseMilliseconds: nowMilliseconds))
  }

  package func isExpired(_ entry: FolderEntry) -> Bool { hasExpired(lastUse(of: entry)) }

  /// Whether an entry that was read before this one's last use has expired too. `relatime` adds a day to a read.
  package func isOverdue(_ entry: FolderEntry) -> Bool {
    let margin = recording == .daily ? min(FileTimes.dayMilliseconds, ttlMilliseconds ?? 0) : 0
    return hasExpired(lastUse(of: entry).map { $0 + margin })
  }

  private func isApproved(_ entry: FolderEntry) -> Bool { approvedKeys?.contains(pathHash(entry.path)) ?? true }

  private func dueByLimits(_ entry: FolderEntry) -> Due? {
    let lastSeen = max(entry.times.accessed, entry.times.changed)
    if let ttlMilliseconds, hasExpired(lastUse(of: entry)) {
      let lastUse = max(lastSeen, nowMilliseconds - ttlMilliseconds)
      return Due(reason: .expired, request: DeletionRequest(.expired, lastUseMilliseconds: lastUse))
    }
    if sizeLimit?.isOversized(bytes: entry.diskBytes, idleMilliseconds: idleMilliseconds(of: entry)) == true {
      return Due(reason: .oversized, request: DeletionRequest(.space, lastUseMilliseconds: lastSeen))
    }
    if let spaceCutoff, isWorthDeletingForSpace(entry), rank(of: entry) <= spaceCutoff {
      let lastUse = max(lastSeen, latestUse(of: entry, within: spaceCutoff))
      var request = DeletionRequest(.space, lastUseMilliseconds: lastUse)
      request.isBeyondHardMark = isBelowHardMark
      request.sparesSharedBlocks = mayBeInUse(entry) && spaceDecision?.limit(taking: rank(of: entry)) == .freeBytes
      return Due(reason: .leastRecentlyUsed, request: request)
    }
    if let plan = job, plan.isUnused(entry) {
      let request = DeletionRequest(.expired, lastUseMilliseconds: plan.job.begunAtMilliseconds)
      return Due(reason: .unusedByJob, request: request)
    }
    return nil
  }

  /// An empty file frees no space, but it frees an inode.
  package func isWorthDeletingForSpace(_ entry: FolderEntry) -> Bool { entry.diskBytes > 0 || needsInodes }

  /// The entry's place in the order of use. Entries that a running build may need rank a day later than their times say. So
  /// they keep their order among each other, and the plan takes all of them for recent.
  package func rank(of entry: FolderEntry) -> UseOrder.Rank {
    if entry.hasReferences, let shared = sharedRank?(entry) { return shared }
    return UseOrder.Rank(
      entry, lastUseMilliseconds: entry.lastUseByTimes + (isSpared(entry) ? FileTimes.dayMilliseconds : 0))
  }

  /// The latest use with which the entry is still within the cutoff.
  private func latestUse(of entry: FolderEntry, within cutoff: UseOrder.Rank) -> Int64 {
    if isSpared(entry) { return cutoff.usedMilliseconds - FileTimes.dayMilliseconds }
    return sparesHiddenReads ? min(cutoff.usedMilliseconds, sparedAfterMilliseconds) : cutoff.usedMilliseconds
  }

  private var sparedAfterMilliseconds: Int64 { nowMilliseconds - FreeSpaceFloor.sparedMilliseconds }

  private func isSpared(_ entry: FolderEntry) -> Bool { sparesHiddenReads && mayBeInUse(entry) }

  /// Whether a running build may need the entry.
  package func mayBeInUse(_ entry: FolderEntry) -> Bool {
    entry.lastUseByTimes > sparedAfterMilliseconds || sparesHiddenReads && mayHideRecentRead(of: entry)
  }

  /// `relatime` records no further read for a day after the one that it has recorded.
  func mayHideRecentRead(of entry: FolderEntry) -> Bool {
    guard recording == .daily, entry.times.pastUse == nil, let lastRead = entry.times.lastRead else { return false }
    return lastRead > sparedAfterMilliseconds - FileTimes.dayMilliseconds
  }

  /// Why an entry is not due. Mostly it was used, but old times may also lack the weight of evidence.
  package func reasonNotDue(_ entry: FolderEntry) -> KeepReason {
    let hasWeakTimes = entry.times.hidesReads || entry.times.unpacked != 0
    guard hasWeakTimes, age == .byUse, recording != .never else { return .notDue }
    var believed = entry
    believed.times.hidesReads = false
    believed.times.unpacked = 0
    guard hasExpired(lastUse(of: believed)) else { return .notDue }
    if entry.times.hidesReads, recording != nil { return .readsLeaveNoTrace }
    return hasExpired(lastUse(of: entry)) ? .notDue : .justUnpacked
  }

  /// Whether an empty folder or a dangling link is due. Listing a folder is not a use, so its access time does not count.
  package func isDue(emptyFolderOrLink times: FileTimes) -> Bool {
    hasExpired(age == .byUse ? max(times.written, times.unpacked) : times.changed)
  }

  /// How long the entry has been unused, by default at the time of the plan. A time in the future counts as now.
  package func idleMilliseconds(of entry: FolderEntry, at now: Int64? = nil) -> Int64 {
    lastUse(of: entry).map { max(0, (now ?? nowMilliseconds) - $0) } ?? 0
  }

  /// The latest moment at which the entry may have been used, by the times of its files. Nil if that may have been a moment ago.
  private func lastUse(of entry: FolderEntry) -> Int64? {
    let times = entry.times
    let readOrWritten = if let recording { times.lastUse(recording) } else { Int64?.some(times.written) }
    guard let readOrWritten else { return nil }
    switch age {
    case .byUse: return max(readOrWritten, entry.arrival)
    case .byArrival: return max(readOrWritten, times.changed)
    case .new: return nil
    }
  }

  private func hasExpired(_ lastUse: Int64?) -> Bool {
    guard let lastUse, let ttlMilliseconds else { return false }
    return Self.hasExpired(idleMilliseconds: nowMilliseconds - lastUse, ttlMilliseconds: ttlMilliseconds)
  }
}

package struct DueEntry: Sendable {
  package var entry: FolderEntry
  package let due: Retention.Due

  package init(_ entry: FolderEntry, _ due: Retention.Due) {
    self.entry = entry
    self.due = due
  }
}
