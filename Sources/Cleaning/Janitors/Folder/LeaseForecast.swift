import DeliveryCore
import FolderCore
import FolderIO
import Primitives
import References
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

  /// A file of Bazel or Nix, whose rank is known only after the walk.
  private struct ReferenceFile {
    let key: Bytes
    let pathHash: UInt64
    var candidate: SpaceCandidate
  }

  private(set) var delayed = Delayed()
  /// The entries that do not expire at once.
  private(set) var space: SpacePlan.Store
  private let folder: CacheFolder
  private let hasLimit: Bool
  private var retention: Retention?
  private var wholePlaces: Set<FolderPath> = []
  private var blocks = SharedBlocks()
  private var postponed: [DueEntry] = []
  private var referenceFiles: [ReferenceFile] = []

  init(_ folder: CacheFolder, under policy: CachePolicy) {
    self.folder = folder
    hasLimit = policy.hasLimitOnSpace
    space = SpaceForecast.store(under: policy)
  }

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

  /// Takes an entry that does not expire at once. Returns false if it is oversized, and so goes all the same.
  mutating func keep(_ candidate: SpaceCandidate, as key: Bytes, at path: FolderPath, now: Int64) -> Bool {
    guard hasLimit, ReferenceRole(key) != nil, space.fate(of: candidate, now: now) != .oversized else {
      return space.add(candidate, now: now) != .oversized
    }
    referenceFiles.append(ReferenceFile(key: key, pathHash: pathHash(path), candidate: candidate))
    return true
  }

  /// Completes `space`. Call it once, when the scan has ended.
  mutating func rankReferences(by monitor: FolderMonitor) {
    guard !referenceFiles.isEmpty, let now = retention?.nowMilliseconds else { return }
    let bytes = referenceFiles.reduce(space.remainingBytes) { $0 + $1.candidate.gain.folderBytes }
    if bytes > space.sizeLimit?.highBytes ?? .max || monitor.isShort {
      let ranks = monitor.ranks { add in
        for file in referenceFiles {
          add(file.key, file.candidate.rank.usedMilliseconds, file.candidate.hindrance == .pinned)
        }
      }
      for index in referenceFiles.indices { Self.apply(ranks, to: &referenceFiles[index]) }
    }
    referenceFiles = referenceFiles.filter { space.add($0.candidate, now: now) == .ranked }
  }

  private static func apply(_ ranks: ReferenceRanks, to file: inout ReferenceFile) {
    let own = file.candidate
    let later = ranks.rank(of: file.key, usedAt: own.rank.usedMilliseconds)
    file.candidate = SpaceCandidate(
      later.map { UseOrder.Rank(usedMilliseconds: $0.usedMilliseconds, name: $0.name) } ?? own.rank, own.gain,
      isPinned: own.hindrance == .pinned || ranks.isPinned(file.key), isUndeletable: own.hindrance == .undeletable)
  }

  mutating func endWalk(_ retention: Retention, in report: inout CleaningReport) {
    self.retention = retention
    let buildFolders = folder.wholeBuildFolders(among: postponed).filter { whole in
      folder.facts(about: whole.entry, whole.due.request, checksProcesses: true).verdict.reason == nil
    }
    wholePlaces = Set(buildFolders.map(\.entry.path))
    let others = postponed.filter { !$0.entry.isScatteredBuildFolder && !wholePlaces.contains($0.entry.place) }
    report.deleteTogether(buildFolders + others, found: blocks, retention)
    space.freed = report.gain
  }

  /// Adds what goes for space to the report.
  func name(victimsOf decision: SpacePlan.Decision, in report: inout CleaningReport) {
    guard let cutoff = decision.cutoff, let retention else { return }
    // The scan has kept only the hashes of the keys, so another walk finds their names.
    var keys = space.candidates.keys(through: cutoff)
    for file in referenceFiles where file.candidate.rank <= cutoff { keys.insert(file.pathHash) }
    for entry in FolderWalk(folder.root, folder.rules) where keys.contains(pathHash(entry.path)) {
      guard !wholePlaces.contains(entry.place) else { continue }
      let bytes = folder.links.diskBytes(of: entry)
      report.delete(entry, because: .leastRecentlyUsed, gain: .init(folderBytes: bytes, diskBytes: bytes), retention)
    }
  }
}
