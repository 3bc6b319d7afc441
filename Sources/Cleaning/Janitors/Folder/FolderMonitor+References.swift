import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import JanitorCore
import Primitives
import References
import SidecarCore

/// Connects the files of Bazel and Nix to the rounds, the scans and the limits on space.
extension FolderMonitor {
  private static let hitQuestionMilliseconds: Int64 = 5_000
  private static let storeRetryMilliseconds: Int64 = 10_000
  /// The folders are `ac`, `cas` and `nar`.
  private static let longestFolderNameBytes = 3

  var actions: KnownActions { references.known }

  func followPolicyOfReferences() {
    if let policy, references.follow(policy, in: folder.root, isAttached: host?.isAttached == true) { restartScan() }
    folder.tracker?.tellsReads = references.hasActions
  }

  func readReferences() throws(IndexClient.Failure) {
    // The store may be on the same disk, so room comes first.
    guard !space.status.isShortWithoutOrder else { return }
    try references.work(isWalking: running?.isDone == false, until: monotonicMilliseconds() + Self.roundMilliseconds)
    if !hearsKernel { try askForHitsOnIncompleteActions() }
  }

  // MARK: Reads

  /// Takes any file that the kernel has reported as read.
  func noteRead(of key: Bytes) {
    guard actions.isAction(key), host?.hasOpened(key) != true else { return }
    actions.noteClientsRead(of: key, mayHaveLostFiles: isStale || running?.isUrgent == true)
    if let path = actions.files.path(key) { root.noteClientsRead(of: path) }
  }

  /// Has the sidecar's reads for the setting `refs` noted like the janitor's own. Call it for each new root.
  func recordReadsOfSidecar() {
    host?.recordReads { [root, layout] key in
      guard let path = try? layout.path(of: key), let before = try? root.status(path) else { return nil }
      return { root.didRead(path, before: before) }
    }
  }

  func storeOwnReads() {
    guard let failure = root.storeOwnReads() else { return }
    afterUnstoredReads = Pause(milliseconds: Self.storeRetryMilliseconds)
    status.sayOnce(
      "cannot write \(failure); if that lasts, the next start takes Leasehold's own reads for uses", topic: "own reads")
  }

  /// The sidecar's own reads are not uses. `first` is the place of this round's first news.
  func dropOpeningsOfSidecar(from first: Int, holdsUsesBack: Bool) {
    guard let host else { return }
    space.reports.news[first...].removeAll { $0.kind == .opened && host.claimsOpening(of: $0.key) }
    if !holdsUsesBack { host.forgetOpenings(through: caughtUpOpenings) }
  }

  /// Without the kernel's reports, only the sidecar hears of a client's read.
  private func askForHitsOnIncompleteActions() throws(IndexClient.Failure) {
    let now = wallMilliseconds()
    guard !actions.missing.byAction.isEmpty else {
      hitsKnownUntil = now
      return
    }
    guard abs(now - hitsKnownUntil) >= Self.hitQuestionMilliseconds else { return }
    var keys: [Bytes] { Array(actions.missing.byAction.keys.shuffled().prefix(JanitorRequest.maxKeys)) }
    let request = sentHitQuestion?.request ?? .standings(keys)
    for entry in try index.poll(request, &sentHitQuestion).standings?.entries ?? [] {
      // A registration counts as a use in the store, also that of a referrer.
      let use = max(entry.storedUse, entry.referrers.isEmpty ? entry.laterUse : 0)
      let isHit = use > entry.registeredAt + EntryFacts.toleranceMilliseconds
      let isNew = use > hitsKnownUntil - EntryFacts.toleranceMilliseconds
      if isHit, isNew { actions.noteClientsRead(of: entry.key, mayHaveLostFiles: false) }
    }
    hitsKnownUntil = now
  }

  // MARK: What stays

  /// Takes a path that is not an entry, so the store knows nothing of what it names.
  func noteReferences(ofProtected entry: FolderEntry) {
    guard layout == .plain else { return }
    actions.noteKept(Bytes(entry.path))
    guard entry.path.lastName.count <= Self.longestFolderNameBytes else { return }
    for kind in actions.kinds {
      let scope = ReferenceScope(kind, prefix: Bytes(entry.path[..<entry.path.nameStart]))
      guard [scope.actionFolder.array, scope.blobFolder.array].contains(entry.path) else { continue }
      if actions.files.isLink(entry.path) {
        actions.linkedScopes.insert(scope)
      } else if entry.isDirectory, entry.path == scope.actionFolder.array {
        do { try actions.files.forEachAction(in: entry.path) { key, _ in actions.noteKept(key) } } catch {
          status.sayOnce("\(root.shown(entry.path)) cannot be read, so its results keep no outputs: \(error)")
        }
      }
    }
  }

  /// Why another file keeps this one; nil if none does. The store cannot know that while the other file waits here.
  func reasonOfReferences(toKeep key: Bytes, _ request: DeletionRequest) -> String? {
    if actions.mayBeNeeded(key) || CarriedReferences.isCarrier(key) { actions.readChanged() }
    if !actions.graph.isEmpty {
      let keeper = actions.graph.keeper(of: key) { actions.files.presence(of: $0) == .present }
      if let keeper { return "\(keeper) stays and names it" }
    }
    guard hearsAllUses, ReferenceRole(key) == .action(.nix), actions.isAction(key) else { return nil }
    if !actions.graph.has(key) { actions.read(key) }
    guard let archive = actions.graph.archive(of: key), let path = actions.files.path(archive) else { return nil }
    let reason = folder.facts(about: FolderEntry(path), request, checksProcesses: false).verdict.reason
    return reason == .opened || reason == .openSweep ? "its archive \(archive) was just read or written" : nil
  }

  // MARK: Space

  /// Adds what the files say to the answer of the store, or to its silence.
  func addReferrers(to standings: inout Standings) {
    guard standings.entries.contains(where: { actions.mayBeNeeded($0.key) }) || !actions.graph.isEmpty else { return }
    let hasAnswered = standings.source == .store && standings.knowsReferences
    let wasTold = result != nil && references.refusal == nil
    if !(hasAnswered && wasTold), !actions.isComplete { readAllActions() }
    actions.readChanged()
    let rules = host?.link.rules()
    let uploads = uploadsOutsideLedger(above: standings.entries)
    for (place, entry) in standings.entries.enumerated() {
      let all = actions.graph.orderOfDeletion(entry.referrers + [entry.key])
      let download = all.compactMap(actions.graph.archive).compactMap(space.lastUse).max()
      standings.entries[place].referrers = all.filter { $0 != entry.key }
      let upload = all.compactMap { uploads[$0] }.max()
      standings.entries[place].laterUse = max(entry.laterUse, download ?? 0, upload ?? 0)
      let hasPin = rules.map { all.contains(where: $0.isPinned) } == true
      if hasPin || hasUnregisteredAction(among: all) { standings.entries[place].isPinned = true }
    }
  }

  /// When those referrers were written that have arrived after the ledger was filled. The store does not count their
  /// registration as a use.
  private func uploadsOutsideLedger(above entries: [Standings.Entry]) -> [Bytes: Int64] {
    var uploads: [Bytes: Int64] = [:]
    for key in actions.graph.orderOfDeletion(entries.flatMap { $0.referrers + [$0.key] }) where space.isUnknown(key) {
      guard let path = actions.files.path(key), let status = try? root.status(path) else { continue }
      uploads[key] = root.entry(path, status).times.written
    }
    return uploads
  }

  /// A janitor that adopts nothing never deletes a file without an entry.
  private func hasUnregisteredAction(among keys: [Bytes]) -> Bool {
    guard !program.folder.adopts else { return false }
    return keys.contains { actions.graph.has($0) && space.isUnknown($0) && actions.files.presence(of: $0) == .present }
  }

  func readAllActions() {
    actions.isComplete = true
    guard !layout.needsFileHeads else { return }
    for entry in FolderWalk(root, folder.rules) {
      if entry.protection != nil {
        noteReferences(ofProtected: entry)
      } else if let key = try? layout.key(at: entry.path, in: root), actions.isAction(key) {
        actions.read(key)
      }
    }
  }
}
