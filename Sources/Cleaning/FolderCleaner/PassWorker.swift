import FolderCore
import FolderIO
import SpaceRule
import SystemCalls

/// The part of a `CleaningPass` that runs on one thread.
final class PassWorker {
  private static let progressSteps = 1_024

  var findings: CleaningPass.Findings
  let pass: CleaningPass
  let retention: Retention
  let folder: CacheFolder
  private let traces: ReadTraces
  private var steps = 0

  init(_ pass: CleaningPass, links: LinkTable, _ findings: CleaningPass.Findings) {
    self.pass = pass
    self.findings = findings
    retention = pass.retention
    folder = CacheFolder(pass.root, FolderRules(pass.settings), links: links, deletes: pass.mode == .delete)
    let ranks = pass.mode == .rank || retention.spaceCutoff != nil
    let ttlBegin = retention.ttlMilliseconds.map { pass.retention.nowMilliseconds - $0 }
    let oldBefore = ranks ? retention.nowMilliseconds : ttlBegin ?? .min
    traces = ReadTraces(pass.root, pass.settings, oldBefore: oldBefore, references: pass.references)
  }

  // MARK: The walk

  func run(_ walk: FolderWalk) {
    walk.traces = traces
    walk.draft = pass.draft
    while let entry = next(of: walk) {
      if pass.settings.selects(entry.path) { take(entry, from: walk) }
    }
    findings.report.matchedPatterns.formUnion(walk.matchedPatterns)
    findings.emptyFolders += walk.emptyFolders
    deleteIfDue(walk.debris)
  }

  private func deleteIfDue(_ all: [Debris]) {
    for debris in all where pass.settings.selects(debris.path) && !pass.progress.isStopped {
      if retention.isDue(emptyFolderOrLink: debris.times) { delete(debris) }
    }
  }

  /// Nil at the end, and after a signal.
  private func next(of walk: FolderWalk) -> FolderEntry? {
    while !walk.isAtEnd, !pass.progress.isStopped {
      steps += 1
      if steps % Self.progressSteps == 0 { pass.progress.entries.add(Self.progressSteps, ordering: .relaxed) }
      if let entry = walk.step() { return entry }
    }
    return nil
  }

  private func take(_ entry: FolderEntry, from walk: FolderWalk) {
    if let protection = entry.protection { return leave(entry, protection) }
    findings.report.count(entry, bytes: entry.ownBytes)
    let due = retention.due(entry) ?? dueForMissingFile(entry)
    if entry.hasLinks {
      findings.links.table.add(entry, after: LinkTable())
      findings.links.blocks.add(entry, isDue: due != nil)
    }
    guard let due else {
      findings.report.keep(entry, because: retention.reasonNotDue(entry), retention)
      if pass.mode == .rank { rank(entry) }
      let isPlainFile = entry.tool == nil && entry.membership == nil && !entry.isDirectory
      if pass.mode == .delete, isPlainFile, let folder = walk.newlyOccupiedFolder() {
        findings.occupiedFolders.insert(pathHash(folder))
      }
      return
    }
    if entry.hasReferences, pass.references.mayBeNamed(entry) { return findings.named.append(DueEntry(entry, due)) }
    if entry.dependsOnOthers { return findings.postponed.append(DueEntry(entry, due)) }
    guard delete(entry, due, from: walk) else { return }
    findings.report.delete(entry, because: due.reason, gain: entry.ownGain, retention)
  }

  private func leave(_ found: FolderEntry, _ protection: Protection) {
    var entry = found
    var reason = KeepReason.protected(protection)
    if protection == .leftover, pass.mode == .delete {
      guard let failure = folder.discardLeftover(entry.path) else { return }
      reason = failure
    } else if entry.isUnmeasuredFolder, let whole = next(of: pass.root.measuringWalk(entry.path)) {
      entry.diskBytes = whole.diskBytes
    }
    findings.report.keep(entry, because: reason, retention)
  }

  private func rank(_ entry: FolderEntry) {
    let needsAnotherWalk = entry.hasLinks && pass.knownLinks == nil
    guard retention.isWorthDeletingForSpace(entry), !needsAnotherWalk else { return }
    let request = DeletionRequest(.space, lastUseMilliseconds: .max)
    let reason = folder.facts(about: entry, request, checksProcesses: false).verdict.reason
    let wasRefused = !pass.refusedKeys.isEmpty && pass.refusedKeys.contains(pathHash(entry.path))
    if reason == nil, !wasRefused {
      var gain: UseOrder.Gain = plannedGain(of: entry)
      let mayGoInUse: Bool = retention.isBelowHardMark && retention.mayBeInUse(entry)
      if mayGoInUse, folder.hasSharedBlocks(entry) { gain.diskBytes = 0 }
      findings.space.candidates.add(retention.rank(of: entry), gain)
    } else {
      noteUndeletable(entry)
    }
  }

  private func noteUndeletable(_ entry: FolderEntry) {
    findings.space.undeletableBytes += plannedGain(of: entry).folderBytes
    findings.links.blocks.keep(entry)
    findings.refusedKeys.insert(pathHash(entry.path))
  }

  private func plannedGain(of entry: FolderEntry) -> UseOrder.Gain {
    pass.knownLinks?.blocks.gain(of: entry) ?? entry.ownGain
  }

  // MARK: Deletions

  /// Returns whether the entry is gone, or would be. The caller reports that, because it knows the gain.
  func delete(_ entry: FolderEntry, _ due: Retention.Due, from walk: FolderWalk? = nil) -> Bool {
    let objection = reasonOfReferrers(toKeep: entry, due)
    if let reason = objection ?? folder.removeAtOnce(entry, due.request, from: walk) {
      findings.report.keep(entry, because: reason, retention)
      // The units of a build folder may still go, so `deleteBuildFolders` notes the rest of it alone.
      if !entry.isScatteredBuildFolder { noteUndeletable(entry) }
      return false
    }
    let mayReferToOthers = entry.hasReferences || entry.tool?.hasPointers == true
    if pass.collectsKeys || mayReferToOthers { findings.deletedKeys.insert(pathHash(entry.path)) }
    guard pass.mode == .delete else { return true }
    let isInNewFolder = entry.membership != nil || walk?.isFirstChangeInFolder() ?? true
    if isInNewFolder { findings.emptiedFolders.formUnion(folder.rules.droppableFolders(of: entry)) }
    return true
  }

  private func delete(_ debris: Debris) {
    var reason = debris.reasonToKeep
    var isGone = reason == nil
    if pass.mode == .delete, isGone {
      do { isGone = try debris.remove(from: pass.root) } catch {
        isGone = false
        reason = .undeletableDebris(error.description)
      }
    }
    if isGone { findings.report.debrisCount += 1 }
    if let reason {
      findings.report.keep(FolderEntry(debris.path, protection: .notAnEntry), because: reason, retention)
    }
  }

  // MARK: After the walk

  /// Decides about the postponed entries, with all that the walk has found.
  func finish() {
    findings.report.addSharedBlocks(findings.links.blocks)
    deleteIfDue(pass.root.surplus(ofEmptyFolders: findings.emptyFolders))
    let postponed = exchange(&findings.postponed, with: [])
    var deleted = deleteBuildFolders(among: postponed)
    let deletedBuildFolders = Set(deleted.map(\.entry.path))
    let others = postponed.filter { !$0.entry.isScatteredBuildFolder && !deletedBuildFolders.contains($0.entry.place) }
    // A file that refers to an entry may be an entry itself, and then it goes first.
    deleted += delete(others.filter { !$0.entry.hasPointers })
    let referred = others.filter(\.entry.hasPointers)
    deleted += deleteWithPointers(referred.sorted { UseOrder.Rank($0.entry) < UseOrder.Rank($1.entry) })
    deleted += deleteNamedFiles()
    findings.report.deleteTogether(deleted, found: findings.links.blocks, retention)
  }

  /// Returns the build folders that are gone, each with all that was in it.
  private func deleteBuildFolders(among entries: [DueEntry]) -> [DueEntry] {
    let deleted = delete(folder.wholeBuildFolders(among: entries))
    let deletedPaths = Set(deleted.map(\.entry.path))
    for one in entries where one.entry.isScatteredBuildFolder && !deletedPaths.contains(one.entry.path) {
      noteUndeletable(one.entry)
    }
    return deleted
  }

  /// Returns the entries that are gone.
  private func delete(_ entries: [DueEntry]) -> [DueEntry] {
    entries.filter { !pass.progress.isStopped && delete($0.entry, $0.due) }
  }

  /// Returns the entries that are gone. Their sizes include the files that referred to them.
  private func deleteWithPointers(_ entries: [DueEntry]) -> [DueEntry] {
    var deleted: [DueEntry] = []
    var deletedPointers: Set<FolderPath> = []
    for var one in entries where !pass.progress.isStopped {
      // If the pointers cannot be read, the deletion fails with that reason.
      let pointers = pass.settings.opensNoEntries ? [] : (try? folder.pointers(to: one.entry)) ?? []
      let present = pointers.filter { !isGone($0) }
      let pointerBytes = present.compactMap { try? pass.root.status($0) }.reduce(0) { $0 + $1.diskBytes }
      guard delete(one.entry, one.due) else { continue }
      one.entry.diskBytes += pointerBytes
      deleted.append(one)
      deletedPointers.formUnion(present)
    }
    findings.report.removeKeptItems(at: deletedPointers)
    return deleted
  }

  /// Whether this pass has deleted the path with another entry. In a preview, the path is still there.
  private func isGone(_ path: FolderPath) -> Bool {
    let enclosing = sequence(first: path, next: \.parentPath).prefix { !$0.isEmpty }
    return enclosing.contains { findings.deletedKeys.contains(pathHash($0)) }
  }
}
