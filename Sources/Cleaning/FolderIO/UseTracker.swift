import CFolders
import FolderCore
import Glibc
import Primitives
import SystemCalls

/// Turns the kernel's events in a cache's folders into changes of entries. A `FolderWalk` adds the folders.
package final class UseTracker {
  /// What has happened to an entry since the last report. The entry is looked at before the next one.
  package struct Change: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let used = Change(rawValue: 1)
    package static let written = Change(rawValue: 2)
    package static let removed = Change(rawValue: 4)
    /// The entry is more than a plain file.
    package static let compound = Change(rawValue: 8)
    /// Its files belong to other entries now.
    package static let regrouped = Change(rawValue: 16)

    package var isUse: Bool { !isDisjoint(with: [.used, .written]) }
  }

  private struct Folder {
    var path: [UInt8]
    var role = FolderRules.Role.leftOut(.notAnEntry)
    var children: Set<Int32> = []
    var fileCount = 0
    /// See `FolderEntry.obstacle`.
    var obstacle: String?
    /// The number of the last walk that has met it.
    var walk = 0
    var hasLooseUnits: Bool = false

    /// Files in a tool's folder, or among loose units, are not counted, because several of them may make one entry.
    var entryCount: Int { countsFiles ? fileCount : role.membership?.key == path ? 1 : 0 }
    var countsFiles: Bool { role.isOpenOrPlain && !hasLooseUnits }
  }

  /// A use is remembered for longer than an eviction waits in the janitor, because its report may be under way.
  private static let memoryMilliseconds: Int64 = 30_000
  /// `rm -rf` and its like pause for less than this between two files.
  private static let emptyingMilliseconds: Int64 = 1_000
  /// A build that keeps removing its lock files looks the same, and never ends.
  private static let maxEmptyingMilliseconds: Int64 = 10_000
  private static let calmMilliseconds: Int64 = 3_000

  package var filter = SweepFilter(quietMilliseconds: 0)
  /// Events were lost.
  package var hasOverflowed = false
  /// Entries have come or gone without an event of their own.
  package var hasLostFolders = false
  /// Something has arrived among the entries that is kept, and that `doctor` should name.
  package var hasKeptArrivals = false
  /// The folders that have arrived among the entries, and that this user cannot clean. The janitor takes them away.
  package var closedArrivals: [FolderPath: KeepReason] = [:]
  /// The folders for which the kernel had no watch left since `beginWalk`.
  package private(set) var unwatchedCount = 0
  package private(set) var extent = SweepFilter.Extent()
  /// Whether it keeps what `wasRead` needs.
  package var tellsReads = false
  package var hasChanges: Bool { !changes.isEmpty }
  package var folderCount: Int { folders.count }
  /// The wall time since which no event is missing.
  private(set) var completeSince: Int64?

  private let root: FolderRoot
  var rules: FolderRules
  private let events: KernelEvents
  /// By the entries' paths.
  private var changes: [Bytes: Change] = [:]
  /// The wall times of the last uses, by the hash of the entry's path, in two generations.
  private var recent: (new: [UInt64: Int64], old: [UInt64: Int64], turnedAt: Int64) = ([:], [:], 0)
  /// The hashes of the files whose last event was an open. A writer's last event is a close or a change of attributes.
  private var opened: Set<UInt64> = []
  private var folders: [Int32: Folder] = [:]
  private var numbers: [FolderPath: Int32] = [:]
  private var walk = 0
  /// When another program has last deleted a file, unless one was created since. A build does both.
  private var emptiedAt: Int64?
  /// The time of the latest series of such deletions without a calm moment.
  private var deletions = Int64.min / 2...Int64.min / 2
  /// When another program has last deleted something or listed the root, as `rm -rf` does first.
  private var disturbedAt = monotonicMilliseconds()
  /// The folders whose role may have changed.
  private var doubted: Set<FolderPath> = []
  /// The folders whose rights may have changed.
  private var changedFolders: Set<FolderPath> = []
  /// Whether a folder has ever had an obstacle.
  private var hasObstacles = false
  /// The build folders that are entries beside their units. A folder that has nothing but units is not.
  private var buildFolders: Set<FolderPath> = []
  /// What this process has done itself since the last `catchUp`.
  private var own: (opens: [FolderPath: Int], moves: Set<Bytes>) = ([:], [])

  init(_ root: FolderRoot, _ rules: FolderRules, wakeup: Wakeup?) throws(SystemError) {
    (self.root, self.rules, events) = (root, rules, try KernelEvents(arrival: wakeup))
    let countsPassing = events.reportsPassing()
    root.own.withLock { ($0.opens, $0.countsPassing) = ([:], countsPassing) }
  }

  var isBeingEmptied: Bool {
    guard let emptiedAt, emptiedAt - deletions.lowerBound < Self.maxEmptyingMilliseconds else { return false }
    return monotonicMilliseconds() - emptiedAt < Self.emptyingMilliseconds
  }
  var isCalm: Bool { monotonicMilliseconds() - disturbedAt >= Self.calmMilliseconds }

  /// Returns what has happened since the last call.
  package func takeChanges() -> [Bytes: Change] {
    let now = wallMilliseconds()
    if abs(now - recent.turnedAt) >= Self.memoryMilliseconds { recent = ([:], recent.new, now) }
    for (path, change) in changes where change.isUse { recent.new[pathHash(path.array)] = now }
    return exchange(&changes, with: [:])
  }

  /// Tells a read from the other uses, such as the end of a copy or a `chmod`. Call `forgetReads` after each set of changes.
  package func wasRead(_ path: FolderPath) -> Bool { tellsReads && opened.remove(pathHash(path)) != nil }

  package func forgetReads() {
    let holdsUsesBack = filter.nextPassAt != nil
    if !holdsUsesBack, changes.isEmpty, !opened.isEmpty { opened = [] }
  }

  /// Takes a use that has no event of its own.
  package func noteUse(of path: FolderPath) { changes[Bytes(path), default: []].insert(.used) }

  package func lastUse(of path: FolderPath) -> Int64? { recent.new[pathHash(path)] ?? recent.old[pathHash(path)] }

  func complete(_ facts: inout EntryFacts) {
    let path = Bytes(facts.entry.path)
    facts.hasUnreportedUse = changes[path]?.isUse == true
    (facts.reportedUseMilliseconds, facts.isInOpenSweep) = (lastUse(of: path.array), filter.isUndecided(path))
  }

  // MARK: The folders

  /// Watches a folder that is about to be listed. Nil if that fails; the listing then tells most reasons.
  func watch(_ path: FolderPath) -> Int32? {
    let number: Int32
    do {
      number = try events.watch(Array(root.path.utf8).appending(name: path).cString, followsLink: path.isEmpty)
    } catch {
      if [ENOSPC, ENOMEM].contains(error.code) { (unwatchedCount, completeSince) = (unwatchedCount + 1, nil) }
      return nil
    }
    if let other = numbers[path], other != number { drop(other) }
    if let former = folders[number]?.path, former != path {
      assign(.leftOut(.notAnEntry), to: number)
      unlist(number)
    }
    folders[number, default: Folder(path: path)].path = path
    folders[number]?.walk = walk
    numbers[path] = number
    if !path.isEmpty, let parent = numbers[path.parentPath] { folders[parent]?.children.insert(number) }
    return number
  }

  /// Nil for a folder that is not watched, and while events may be missing.
  func role(ofFolder path: FolderPath) -> FolderRules.Role? {
    completeSince == nil ? nil : numbers[path].flatMap { folders[$0]?.role }
  }

  /// Announces that the janitor moves or unlinks this path.
  func willMove(_ path: [UInt8]) { own.moves.insert(Bytes(path)) }

  func assign(_ role: FolderRules.Role, to number: Int32) {
    extent.entries -= folders[number]?.entryCount ?? 0
    folders[number]?.role = role
    if role.tool?.whole == nil, let path = folders[number]?.path { buildFolders.remove(path) }
    extent.entries += folders[number]?.entryCount ?? 0
    guard role.protection != nil else { return }
    didList(number, fileCount: 0)
    for child in folders[number]?.children ?? [] { drop(child) }
  }

  func note(_ path: FolderPath, isBuildFolder: Bool) {
    if isBuildFolder { buildFolders.insert(path) } else { buildFolders.remove(path) }
  }

  func note(obstacle: String?, in number: Int32) {
    if obstacle != nil { hasObstacles = true }
    if hasObstacles { folders[number]?.obstacle = obstacle }
  }

  /// Why no file can be deleted beside this one, as of the last look at its folder.
  package func obstacle(beside path: FolderPath) -> String? {
    hasObstacles ? numbers[path.parentPath].flatMap { folders[$0]?.obstacle } : nil
  }

  func didList(_ number: Int32, fileCount: Int) {
    guard let former = folders[number]?.fileCount else { return }
    folders[number]?.fileCount = fileCount
    extent.files += fileCount - former
    if folders[number]?.countsFiles == true { extent.entries += fileCount - former }
  }

  func noteLooseUnit(in number: Int32) {
    extent.entries -= folders[number]?.entryCount ?? 0
    folders[number]?.hasLooseUnits = true
  }

  /// A walk of all folders begins.
  func beginWalk() { (walk, unwatchedCount) = (walk + 1, 0) }

  /// Drops the folders that the walk has not met: they were moved away while events were lost.
  func endWalk() {
    for (number, folder) in folders where folder.walk < walk { drop(number) }
    if unwatchedCount == 0, completeSince == nil { completeSince = wallMilliseconds() }
  }

  private func drop(_ number: Int32) {
    assign(.leftOut(.notAnEntry), to: number)
    unlist(number)
    folders[number] = nil
    events.unwatch(number)
  }

  private func unlist(_ number: Int32) {
    guard let path = folders[number]?.path, numbers[path] == number else { return }
    numbers[path] = nil
    if let parent = numbers[path.parentPath] { folders[parent]?.children.remove(number) }
  }

  // MARK: Events

  /// Takes all events up to this moment.
  package func catchUp() {
    own.opens = root.own.withLock { exchange(&$0.opens, with: [:]) } ?? [:]
    var uses: [Bytes] = []
    var arrived: Set<[UInt8]> = []
    events.drain { event in
      if event.has(IN_Q_OVERFLOW) { (hasOverflowed, completeSince) = (true, nil) }
      guard let folder = folders[event.folder] else { return }
      if event.has(IN_IGNORED) { return drop(event.folder) }
      guard event.name.isEmpty else { return take(event, in: folder, &uses, &arrived) }
      if event.has(IN_ATTRIB), folder.path.isEmpty { changedFolders.insert([]) }
      guard event.has(IN_OPEN), !isOwnOpen(folder.path) else { return }
      if folder.path.isEmpty { disturbedAt = monotonicMilliseconds() }
      guard rules.settings.sweeps != .use else { return }
      filter.listed(event.folder, isRoot: folder.path.isEmpty, extent, at: event.atMilliseconds, uses: &uses)
    }
    own.opens = [:]
    own.moves.removeAll(keepingCapacity: true)
    filter.pass(wallMilliseconds(), uses: &uses)
    for entry in uses {
      changes[entry, default: []].insert(.used)
      // A tool may read a unit and nothing else, and the end of the build folder's lease would take that unit along.
      if let folder = buildFolder(around: entry) { noteUse(of: folder) }
    }
    for path in exchange(&doubted, with: []).sorted(by: { $0.count < $1.count }) { review(path) }
    for path in arrived { explore(path) }
    for path in exchange(&changedFolders, with: []) where hasOtherRights(path) { hasLostFolders = true }
  }

  private func buildFolder(around key: Bytes) -> FolderPath? {
    guard !buildFolders.isEmpty else { return nil }
    let above = sequence(first: key.array.parentPath, next: \.parentPath).prefix { !$0.isEmpty }
    return above.first(where: buildFolders.contains)
  }

  /// Whether a folder that could not be cleaned can be now, or the other way round.
  private func hasOtherRights(_ path: FolderPath) -> Bool {
    let above = numbers[path.parentPath].flatMap { folders[$0]?.role } ?? .open
    guard path.isEmpty || rules.protection(ofFolder: path, in: above) == nil, !root.lacks(path) else { return false }
    let folder = numbers[path].flatMap { folders[$0] }
    guard folder?.role.membership == nil else { return false }
    let wasOpen = folder != nil && folder?.obstacle == nil
    return wasOpen != (root.refusal(toClean: path) == nil)
  }

  private func isOwnOpen(_ path: FolderPath) -> Bool {
    guard let count = own.opens[path] else { return false }
    own.opens[path] = count > 1 ? count - 1 : nil
    return true
  }

  private func take(
    _ event: KernelEvents.Event, in folder: Folder, _ uses: inout [Bytes],
    _ arrived: inout Set<[UInt8]>
  ) {
    let isFolder = event.has(IN_ISDIR)
    let (arrives, leaves) = (event.has(IN_CREATE | IN_MOVED_TO), event.has(IN_DELETE | IN_MOVED_FROM))
    if folder.path.isEmpty, event.name == Trash.path[...], event.has(IN_OPEN), !isOwnOpen(Trash.path) {
      filter.enteredTrash(uses: &uses)
    }
    if isFolder, event.has(IN_ATTRIB), folder.role.isOpenOrPlain {
      changedFolders.insert(folder.path.appending(name: event.name))
    }
    guard !isFolder || arrives || leaves else { return }
    let path = folder.path.appending(name: event.name)
    if event.has(IN_OPEN), isOwnOpen(path) { return }
    let isOwn = leaves && own.moves.remove(Bytes(path)) != nil
    let isPlainFile = !isFolder && folder.role.isOpenOrPlain
    let isOwnPlainFile = isOwn && isPlainFile && !rules.isDecisive(event.name)
    if isOwnPlainFile { return didList(event.folder, fileCount: max(0, folder.fileCount - 1)) }
    if event.has(IN_CREATE) { emptiedAt = nil }
    if event.has(IN_DELETE), !isOwn { disturbedAt = monotonicMilliseconds() }
    if event.has(IN_DELETE), !isOwn, !isFolder { noteDeletion() }
    if mayChangeRoles(event, in: folder) {
      doubted.formUnion(sequence(first: folder.path, next: \.parentPath).prefix(FolderRoot.signDepth))
    }
    guard folder.role.protection == nil else { return }
    let mayBeSmall = folder.fileCount <= PlainFolder.smallFolderFiles.upperBound + 1
    if arrives || leaves, !isOwn, mayBeSmall, let small = rules.smallFolder(around: path) { doubted.insert(small) }
    if isFolder, arrives { arrived.insert(path) }
    if isFolder, leaves { leave(path, isMoved: event.has(IN_MOVED_FROM), isOwn: isOwn) }
    let role = isFolder ? folder.role : rules.role(ofFile: path, in: folder.role)
    if arrives, case .doubted? = role.protection, folder.role.isOpenOrPlain { hasKeptArrivals = true }
    guard role.protection == nil, !isFolder || role.membership != nil else { return }
    if event.has(IN_OPEN), role.membership?.isReadIdly(path) == true { return }
    let entry = role.membership?.key ?? path
    if arrives, role.membership?.isScatteredBuildFolder == true { buildFolders.insert(entry) }
    if arrives, role.membership?.isLoose == true { noteLooseUnit(in: event.folder) }
    if !isFolder, arrives || leaves { didList(event.folder, fileCount: max(0, folder.fileCount + (arrives ? 1 : -1))) }
    if tellsReads {
      if event.has(IN_OPEN) { opened.insert(pathHash(path)) } else { opened.remove(pathHash(path)) }
    }
    if event.has(IN_OPEN | IN_ATTRIB) {
      let touch = SweepFilter.Touch(
        folder: event.folder, folderPath: folder.path, path: Bytes(path), entry: Bytes(entry),
        kind: event.has(IN_OPEN) ? .access : .change)
      filter.touched(touch, extent, at: event.atMilliseconds, uses: &uses, isInOrder: isInOrder)
    } else if !isOwn {
      filter.written(Bytes(path))
      if leaves, role.membership == nil { filter.removed(Bytes(entry)) }
      changes[Bytes(entry), default: []].formUnion([
        leaves && folder.role.membership == nil ? .removed : .written, role.membership == nil ? [] : .compound,
      ])
    }
  }

  private func noteDeletion() {
    let goesOn = disturbedAt - deletions.upperBound < 2 * Self.emptyingMilliseconds
    deletions = (goesOn ? deletions.lowerBound : disturbedAt)...disturbedAt
    emptiedAt = disturbedAt
  }

  private func mayChangeRoles(_ event: KernelEvents.Event, in folder: Folder) -> Bool {
    let arrives = event.has(IN_CREATE | IN_MOVED_TO)
    // A new folder may have got its signs before it is watched.
    if arrives, event.has(IN_ISDIR), rules.knowsTools || rules.classifies { return true }
    // A folder of jobs has no files, so the first one may show a workspace.
    if arrives, folder.role.tool?.layout.runner != nil { return true }
    // A script in an empty store looks like a project until the blobs come.
    if arrives, let kept = folder.role.kept, [.sources, .projects, .besideProjects].contains(kept.doubt.kind) {
      return true
    }
    let changes = arrives || event.has(IN_DELETE | IN_MOVED_FROM | IN_CLOSE_WRITE)
    return changes && rules.isDecisive(event.name)
  }

  private func leave(_ path: [UInt8], isMoved: Bool, isOwn: Bool) {
    guard let number = numbers[path], let folder = folders[number] else { return }
    if let key = folder.role.membership?.key, !isOwn {
      changes[Bytes(key), default: []].formUnion([.removed, .compound])
    }
    if isMoved, folder.role.membership == nil, folder.role.protection == nil { hasLostFolders = true }
    drop(number)
  }

  /// Follows a folder that has become a checkout, an entry, a tool's or somebody's data, or is none of these any more.
  private func review(_ path: FolderPath) {
    guard let number = numbers[path], let former = folders[number]?.role,
      let above = path.isEmpty ? .open : numbers[path.parentPath].flatMap({ folders[$0]?.role })
    else { return }
    let role = root.role(of: path, in: above, rules)
    switch (former, role) {
    case _ where role == former: break
    case (.kept(let before), .kept(let after)) where before.admitsCaches == after.admitsCaches: assign(role, to: number)
    case (.plain, .plain):
      // Only a few strays have become entries, or ceased to be. The other files must not count as written.
      assign(role, to: number)
      hasLostFolders = true
    case (.plain, .inEntry(let entry)) where entry.isSmallFolder:
      for name in root.names(in: path) { changes[Bytes(path.appending(name: name))] = .regrouped }
      explore(path)
    case (.inEntry(let entry), .plain) where entry.isSmallFolder:
      changes[Bytes(path)] = .regrouped
      explore(path)
    default:
      if former.tool == nil { hasLostFolders = true }
      explore(path)
    }
  }

  /// Watches a new folder, or one with a new role. What is in it by now counts as written.
  private func explore(_ path: [UInt8]) {
    guard let above = path.isEmpty ? .open : numbers[path.parentPath].flatMap({ folders[$0]?.role }) else { return }
    let walk = FolderWalk(root, rules, from: path, above: above)
    walk.tracker = self
    for entry in walk {
      if let protection = entry.protection {
        if case .unreadable = protection { closedArrivals[entry.path] = .protected(protection) }
        hasKeptArrivals = hasKeptArrivals || above.isOpenOrPlain && KeepReason.protected(protection).isAboutFolder
        continue
      }
      if entry.isScatteredBuildFolder { buildFolders.insert(entry.path) }
      filter.written(Bytes(entry.path))
      changes[Bytes(entry.path)]?.remove(.regrouped)
      changes[Bytes(entry.path), default: []].formUnion([.written, entry.membership == nil ? [] : .compound])
    }
    if let folder = numbers[path].flatMap({ folders[$0] }), folder.fileCount == 0, let obstacle = folder.obstacle {
      closedArrivals[path] = .undeletable(obstacle)
    }
  }

  /// Whether these files were touched in the order of a walk.
  private func isInOrder(_ paths: [Bytes]) -> Bool {
    if extent.entries < extent.files { return true }
    let times = Dictionary(paths.enumerated().map { ($1.array, Int64($0)) }) { first, _ in first }
    var order = WalkOrder()
    for folder in Set(paths.map(\.array.parentPath)) {
      guard let listing = try? root.list(folder) else { return false }
      var visits: [WalkOrder.Visit] = []
      while let name = try? listing.next() {
        guard let time = times[folder.appending(name: name.nameBytes)],
          let status = try? stat(name, in: listing.descriptor)
        else { continue }
        visits.append(WalkOrder.Visit(name: Array(name.nameBytes), inode: UInt64(status.st_ino), time: time))
      }
      order.add(visits)
    }
    return order.isFollowed
  }
}
