import FolderCore
import Glibc
import SystemCalls

/// A folder that is being cleaned, on one thread. It gathers the facts about an entry, and deletes by their verdict alone.
package final class CacheFolder {
  package enum Removal {
    /// It is in the trash, unless this is a dry run.
    case moved(FolderEntry)
    case unlinked(FolderEntry)
    case stays(EntryFacts)
    /// `isBlocked`: a folder on its way is a link or a file.
    case absent(isBlocked: Bool)
  }

  /// How long the roles of folders and the table of open files are used again.
  private static let reuseMilliseconds: Int64 = 1_000
  /// The table is also kept for this multiple of the time that it took to read.
  private static let reuseShare: Int64 = 20

  package let rules: FolderRules
  package private(set) var root: FolderRoot
  package private(set) var trash: Trash?
  package private(set) var tracker: UseTracker?
  /// Both are those of the last scan. Deletions bring `kept` up to date.
  package private(set) var links = LinkTable()
  package private(set) var kept = KeptPaths()
  /// Whether anything but the files' times reports use. If not, no read is taken for a backup.
  package var isReported = true
  private var scan: (links: LinkTable, kept: KeptPaths)?
  private var pastSweeps = PastSweeps()
  /// Why the last attempt to delete has failed, by the hash of the path.
  private var failures: [UInt64: String] = [:]
  private var roles: (known: [FolderPath: FolderRules.Role], validUntil: Int64) = ([:], .min)
  private var openFiles: (files: OpenFiles, validUntil: Int64)?

  /// Changes nothing in the folder.
  package init(_ settings: FolderSettings) throws(FolderError) {
    (rules, root) = (FolderRules(settings), try Self.open(settings))
  }

  private static func open(_ settings: FolderSettings) throws(FolderError) -> FolderRoot {
    if let reason = RootGuard.refusal(of: settings) { throw FolderError(path: settings.root, reason: reason) }
    return try FolderRoot(path: settings.root)
  }

  /// Makes the trash, without which nothing is deleted.
  package func beginDeleting() throws(FolderError) { if !rules.settings.isDryRun { trash = try Trash(in: root) } }

  /// The next scan watches the folders.
  package func beginTracking() throws(SystemError) { if tracker == nil { tracker = try UseTracker(root, rules) } }

  /// Opens the root or the trash again if another directory has taken its path.
  package func reopenIfReplaced() throws(FolderError) {
    if !root.isCurrent {
      (root, tracker, links, roles) = (try Self.open(rules.settings), nil, LinkTable(), ([:], .min))
    }
    if let trash, trash.root !== root || !trash.exists { try beginDeleting() }
  }

  package var lastSweep: SweepFilter.Sweep? {
    (pastSweeps.sweeps + (tracker?.filter.sweeps.suffix(1) ?? [])).max { $0.until < $1.until }
  }

  // MARK: Scans

  /// Pass each entry of the walk to `scanned`, and then call `endScan`.
  package func beginScan() -> FolderWalk {
    scan = (LinkTable(), KeptPaths())
    tracker?.beginWalk()
    return walk(from: [])
  }

  package func scanned(_ facts: EntryFacts) {
    if facts.entry.protection == nil { scan?.links.add(facts.entry, after: links) }
    scan?.kept.note(facts.entry.path, facts.verdict.reason)
  }

  package func endScan() {
    tracker?.endWalk()
    if let scan = scan.take() { (links, kept) = scan }
  }

  private func walk(from path: FolderPath) -> FolderWalk {
    let walk = FolderWalk(root, rules, from: path)
    walk.tracker = tracker
    return walk
  }

  // MARK: One entry

  /// What a scan would find at this path; nil if nothing is there.
  package func entry(at path: FolderPath) -> FolderEntry? {
    if case let now = monotonicMilliseconds(), now >= roles.validUntil { roles = ([:], now + Self.reuseMilliseconds) }
    let above = role(of: path.parentPath)
    if above == .open, let entry = walk(from: path).next(), entry.path == path { return entry }
    return root.lacks(path) ? nil : FolderEntry(path, protection: above.protection ?? .notAnEntry)
  }

  private func role(of folder: FolderPath) -> FolderRules.Role {
    if let known = roles.known[folder] { return known }
    var role = rules.role(ofFolder: folder, in: folder.isEmpty ? .open : role(of: folder.parentPath)) {
      root.has($0, in: folder)
    }
    if role == .open, !folder.isEmpty, let status = try? root.status(folder), status.isFolder,
      root.isMount(folder.cString, in: root.descriptor, status)
    {
      role = .leftOut(.mount)
    }
    roles.known[folder] = role
    return role
  }

  /// Looking at the processes is expensive. It is done only if `checksProcesses` is set, and nothing else keeps the entry.
  package func facts(about entry: FolderEntry, _ demand: Demand, checksProcesses: Bool) -> EntryFacts {
    var facts = EntryFacts(entry, demand, now: wallMilliseconds())
    guard entry.protection == nil else { return facts }
    if !failures.isEmpty { facts.entry.obstacle = entry.obstacle ?? failures[pathHash(entry.path)] }
    (facts.ignoresTimes, facts.recordsReads) = (rules.settings.ignoresTimes, root.mount.recording != .never)
    facts.isLinkedOutside = links.isLinkedOutside(entry)
    // The events that explain a new time may still be in the kernel's queue.
    if !facts.newTimes.isEmpty { tracker?.catchUp() }
    for touch in facts.newTimes where isSwept(touch, of: entry) { facts.sweptTimes.insert(touch) }
    if checksProcesses, facts.verdict.reason ?? .notDue == .notDue {
      facts.isHeld = isHeld(entry)
      if entry.isDirectory { tracker?.catchUp() }
    }
    tracker?.complete(&facts)
    return facts
  }

  /// Whether a size limit need not try this entry, however long it has been unused.
  package func isStuck(_ entry: FolderEntry) -> Bool {
    var facts = EntryFacts(entry, Demand(.space, lastUseMilliseconds: .max), now: 0)
    facts.isLinkedOutside = links.isLinkedOutside(entry)
    return facts.verdict != .delete(.space)
  }

  private func isSwept(_ touch: FileTimes.Touch, of entry: FolderEntry) -> Bool {
    let time = entry.times[touch]
    guard rules.settings.sweeps != .use else { return false }
    if tracker?.filter.sweeps.contains(where: { $0.explains(touch, at: time) }) == true { return true }
    // The kernel would have reported a sweep, so this time comes from a use through another hard link.
    if let since = tracker?.completeSince, time > since { return false }
    return (isReported || tracker != nil)
      && pastSweeps.explain(touch, at: time, of: entry.path(touchedBy: touch), in: root)
  }

  /// A file that was opened after the table was read has a new time or a report. A new working directory has neither.
  private func isHeld(_ entry: FolderEntry) -> Bool {
    let now = monotonicMilliseconds()
    if entry.isDirectory && trash != nil || now >= openFiles?.validUntil ?? .min {
      openFiles = (OpenFiles(), now + max(Self.reuseMilliseconds, Self.reuseShare * (monotonicMilliseconds() - now)))
    }
    guard let files = openFiles?.files else { return false }
    guard entry.isDirectory else {
      return (try? root.status(entry.path)).map { files.contains(entry.path, $0, in: root) } ?? false
    }
    var isHeld = false
    let walk = FolderWalk(root, rules, from: entry.path)
    walk.visit = { [root] in isHeld = isHeld || files.contains($0, $1, in: root) }
    _ = walk.next()
    return isHeld
  }

  /// Moves an entry into the trash under `name`, if the verdict permits it.
  package func remove(_ path: FolderPath, _ demand: Demand, as name: String) -> Removal {
    var facts = EntryFacts(FolderEntry(path), demand, now: wallMilliseconds())
    failures[pathHash(path)] = nil
    var removal: Removal
    do { removal = try remove(&facts, as: name) } catch {
      removal = .absent(isBlocked: error.code != ENOENT)
      if !root.lacks(path) {
        (facts.entry.obstacle, failures[pathHash(path)]) = (error.description, error.description)
        removal = .stays(facts)
      }
    }
    let reason = if case .stays = removal { facts.verdict.reason } else { KeepReason?.none }
    kept.note(path, reason)
    scan?.kept.note(path, reason)
    return removal
  }

  private func remove(_ facts: inout EntryFacts, as name: String) throws(SystemError) -> Removal {
    let place = try root.place(facts.entry.path)
    defer { extendLifetime(place) }
    let status = try stat(place.name, in: place.folder)
    guard let entry = entry(at: facts.entry.path) else { return .absent(isBlocked: false) }
    facts = self.facts(about: entry, facts.demand, checksProcesses: true)
    if status.isFile, entry.protection == nil, entry.times.written > facts.nowMilliseconds {
      // The clock was set back. The file counts as written now, and gets the current time if that is permitted.
      if trash != nil { utimensat(place.folder, place.name, nil, AT_SYMLINK_NOFOLLOW) }
      (facts.entry.times.modified, facts.demand.lastUseMilliseconds) = (facts.nowMilliseconds, 0)
    }
    guard case .delete = facts.verdict else { return .stays(facts) }
    tracker?.willMove(entry.path)
    switch try trash?.move(place, status, to: name) {
    case .moved, nil: return .moved(entry)
    case .unlinked: return .unlinked(entry)
    case .replaced:
      facts.demand.cause = .reportedGone
      return .stays(facts)
    }
  }
}
