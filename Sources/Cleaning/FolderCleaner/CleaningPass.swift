import FolderCore
import FolderIO
import SpaceRule
import Synchronization
import SystemCalls

/// One walk of a folder on all processors. It asks `Retention` about each entry, and records the answers in one report. A preview
/// and a real run differ only in whether `CacheFolder` then deletes.
struct CleaningPass: Sendable {
  enum Mode: Sendable {
    /// A preview that also orders the entries which are not due, for a `SpacePlan`.
    case rank
    case preview
    case delete
  }

  /// What only a whole walk shows about the files with several hard links.
  struct Links: Sendable {
    var table = LinkTable()
    var blocks = SharedBlocks()
  }

  /// What a pass, or one of its threads, has found.
  struct Findings: Sendable {
    var report: CleaningReport
    var links = Links()
    var space = SpacePlan.Store()
    /// The hashes of the keys that are deleted, if they were asked for or may refer to others.
    var deletedKeys: Set<UInt64> = []
    /// The hashes of the keys that were due or ranked, and that something keeps.
    var refusedKeys: Set<UInt64> = []
    var emptiedFolders: Set<FolderPath> = []
    /// See `FolderWalk.emptyFolders`.
    var emptyFolders: [FolderPath] = []
    /// The hashes of the folders in which a file stays, so that nobody tries to remove them.
    var occupiedFolders: Set<UInt64> = []
    /// The due entries that have to wait for the end of the walk.
    var postponed: [DueEntry] = []
    /// The same for the files of Bazel and Nix, which stay if one of their referrers does.
    var named: [DueEntry] = []

    mutating func add(_ part: Findings) {
      report.add(part.report)
      links.table.add(part.links.table)
      links.blocks.add(part.links.blocks)
      space.undeletableBytes += part.space.undeletableBytes
      space.candidates.add(part.space.candidates)
      deletedKeys.formUnion(part.deletedKeys)
      refusedKeys.formUnion(part.refusedKeys)
      emptiedFolders.formUnion(part.emptiedFolders)
      emptyFolders += part.emptyFolders
      occupiedFolders.formUnion(part.occupiedFolders)
      postponed += part.postponed
      named += part.named
    }
  }

  let root: FolderRoot
  let settings: FolderSettings
  let retention: Retention
  let mode: Mode
  let progress: CleaningProgress
  let references: FolderReferences
  var detail = CleaningReport.Detail.totals
  var collectsKeys = false
  /// The keys that an earlier pass could not delete. Others have to go for space in their place.
  var refusedKeys: Set<UInt64> = []
  /// The links that an earlier walk has found, without which an entry with hard links cannot be ranked.
  var knownLinks: Links?
  var draft: JudgementDraft?

  func run() -> Findings {
    let sum = Mutex(Findings(report: CleaningReport(detail: detail)))
    WalkQueue(root, FolderRules(settings)) { walks in
      let worker = PassWorker(
        self, links: knownLinks?.table ?? LinkTable(), Findings(report: CleaningReport(detail: detail)))
      for walk in walks { worker.run(walk) }
      sum.withLock { [findings = worker.findings] in $0.add(findings) }
    }.run()
    let walked = sum.withLock { exchange(&$0, with: Findings(report: CleaningReport())) }
    let worker = PassWorker(self, links: walked.links.table, walked)
    worker.finish()
    var findings = worker.findings
    findings.space.remainingBytes = findings.report.remainingBytes
    findings.space.freed = findings.report.gain
    references.noteDeleted(findings.deletedKeys)
    return findings
  }
}
