import FolderCore
import FolderIO
import References
import SpaceRule
import SystemCalls

/// Cleans one folder by the times of its files. It needs no node, writes nothing, and keeps no trash.
package final class FolderCleaner {
  /// Only a whole walk shows whether hard links are inside the folder, so entries with links need another walk to be
  /// ranked. If that one finds a shared file in an entry that cannot be deleted, the other entries need one more.
  private static let maxWalksForLinks = 2

  package let folder: CacheFolder
  /// The result of the last preview, or of all deletions.
  package private(set) var report = CleaningReport()
  package var detail = CleaningReport.Detail.totals
  /// Whether the first `delete` also makes `judgement`.
  package var judges = false
  /// What the folder was before the deletions. Nil if a signal has stopped the walk.
  package private(set) var judgement: FolderJudgement?
  /// Without it, a narinfo that is compressed with gzip cannot be read.
  package var unzip: ActionWalk.Unzip?
  package var tracedReads = TracedReads.always
  var part = CachePart.whole
  package internal(set) var retention: Retention
  /// The entries that a pass has found to be kept by something. A plan for space counts on others in their place.
  private(set) var refusedKeys: Set<UInt64> = []
  private let progress: CleaningProgress
  private var hasDeleted = false
  private var previewedKeys: Set<UInt64> = []
  /// All passes share it, so that each file is read once.
  private(set) lazy var references = makeReferences()

  package init(_ settings: FolderSettings, progress: CleaningProgress) throws(FolderError) {
    var settings = settings
    settings.sparesKeptFolders = true
    settings.hasLeases = false
    folder = try CacheFolder(settings)
    folder.keepRestOfPrograms()
    retention = folder.root.retention(by: settings)
    self.progress = progress
  }

  /// Zero after a preview.
  var deletedBytes: Int64 { hasDeleted ? report.deleted.bytes : 0 }

  /// Whether the times of the files can show a read.
  package var seesReads: Bool { retention.recording != .never }

  /// `awaitsApproval`: `approve` may follow.
  package func preview(awaitsApproval: Bool = false) {
    var pass = pass(.preview)
    pass.collectsKeys = awaitsApproval
    let findings = pass.run()
    report = findings.report
    previewedKeys = findings.deletedKeys
    refusedKeys.formUnion(findings.refusedKeys)
  }

  /// From now on, only the entries of the last preview can go.
  func approve() { retention.approvedKeys = exchange(&previewedKeys, with: []) }

  package func delete() {
    var pass = pass(.delete)
    if judges, !hasDeleted { pass.draft = JudgementDraft(of: folder.root, folder.rules.settings) }
    var findings = pass.run()
    if let draft = pass.draft, !progress.isStopped { judgement = draft.judgement }
    for path in findings.emptiedFolders where !findings.occupiedFolders.contains(pathHash(path)) {
      EmptiedFolders.remove(path, in: folder.root)
    }
    if hasDeleted { findings.report.addEarlierPass(report) }
    report = findings.report
    refusedKeys.formUnion(findings.refusedKeys)
    hasDeleted = true
  }

  /// The references have been read since the last pass, so what that pass had to keep may go.
  func forgetRefusals() { refusedKeys = [] }

  /// Orders the entries that may go for space.
  func rank() -> SpacePlan.Store {
    retention.spaceCutoff = nil
    var pass = pass(.rank)
    pass.detail = .totals
    var findings = pass.run()
    for _ in 1...Self.maxWalksForLinks {
      let earlierBlocks = pass.knownLinks?.blocks ?? SharedBlocks()
      if progress.isStopped || findings.links.blocks.hasSameOwners(as: earlierBlocks) { break }
      pass.knownLinks = findings.links
      findings = pass.run()
    }
    refusedKeys.formUnion(findings.refusedKeys)
    return findings.space
  }

  private func pass(_ mode: CleaningPass.Mode) -> CleaningPass {
    CleaningPass(
      root: folder.root, settings: folder.rules.settings, retention: retention, mode: mode, progress: progress,
      references: references, detail: detail, refusedKeys: refusedKeys)
  }
}
