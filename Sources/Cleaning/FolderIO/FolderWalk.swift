import FolderCore
import Glibc
import SystemCalls

/// Finds the entries at and below a path, and what is protected there. It follows no link, and enters no other mount.
///
/// A walk has all its state to itself, so several threads can each walk a part of one root.
package final class FolderWalk: Sequence, IteratorProtocol {
  package typealias Visitor = (FolderPath, stat) -> Void

  /// Where a walk begins.
  enum Start: Sendable {
    /// `above` is the role of the folder that holds the path.
    case path(FolderPath, above: FolderRules.Role)
    /// Some of the names in a large folder, which another walk has listed.
    case names(FolderListing.Batch, in: FolderPath, role: FolderRules.Role)
  }

  private enum ClosedNames {
    case none
    /// The folder is another user's, and has the sticky bit.
    case ofOtherUsers
    case all
  }

  /// A folder that the walk is in.
  private final class Level {
    let listing: FolderListing
    let path: FolderPath
    let role: FolderRules.Role
    /// The number of names in the path.
    let depth: Int
    var watched: Int32?
    /// See `FolderEntry.obstacle`.
    var obstacle: String?
    /// In a directory entry: which of the folder's names this user cannot delete.
    var closedNames = ClosedNames.none
    var fileCount = 0
    var isChanged = false
    var keepsFile = false
    var isEmpty = true
    var readFlag = ReadTraces.Flag.unchecked
    private var lastPath: FolderPath

    init(listing: FolderListing, path: FolderPath, role: FolderRules.Role, depth: Int) {
      self.listing = listing
      self.path = path
      self.role = role
      self.depth = depth
      lastPath = path.appending(name: [])
    }

    /// It allocates only if the last result is still in use.
    func path(of name: UnsafePointer<CChar>) -> FolderPath {
      lastPath.removeLast(lastPath.count - (path.isEmpty ? 0 : path.count + 1))
      lastPath.append(contentsOf: name.nameBytes)
      return lastPath
    }
  }

  /// A thread that takes a folder over opens each folder above it, so deeper ones stay with their walk.
  private static let maxSharedDepth = 16

  /// If set, the walk is in the order of the names, and begins after this file. The file need not exist any more.
  package var sortedAfter: FolderPath?
  /// Set for a walk whose entries are judged by their times.
  package var traces: ReadTraces?
  /// Learns what each folder and file is, before the walk returns an entry of it.
  package var draft: JudgementDraft?
  /// Learns of each folder before it is listed.
  var tracker: UseTracker?
  /// Gets every file and folder of the entries.
  var visit: Visitor?
  /// Takes work for other threads, which this walk then skips.
  var queue: WalkQueue?
  package private(set) var debris: [Debris] = []
  /// The empty folders under `unit=uploads`, for `FolderRoot.surplus(ofEmptyFolders:)`.
  package private(set) var emptyFolders: [FolderPath] = []
  /// The patterns of `exclude` that have protected something.
  package private(set) var matchedPatterns: Set<String> = []
  /// Where the last file is. It is valid until the next step.
  private(set) var lastFile: (name: UnsafePointer<CChar>, folder: Int32, status: stat)?
  let root: FolderRoot
  let rules: FolderRules
  private let user = geteuid()
  private var start: Start?
  /// The role of the folder above the first path.
  private let first: FolderRules.Role
  private var levels: [Level] = []
  /// The directory entry that the walk is in.
  private var directory: FolderEntry?
  /// The units with several parts, by key. They are complete when the walk leaves their tool's folder.
  private var gathered: [FolderPath: FolderEntry] = [:]
  private var complete: [FolderEntry] = []
  /// By the paths of the build folders that the walk is in.
  private var unitUses: [FolderPath: UnitUses] = [:]

  /// `above` is the role of the folder that holds `path`.
  package convenience init(
    _ root: FolderRoot, _ rules: FolderRules, from path: FolderPath = [], above: FolderRules.Role = .open
  ) {
    self.init(root, rules, .path(path, above: above))
  }

  init(_ root: FolderRoot, _ rules: FolderRules, _ start: Start) {
    self.root = root
    self.rules = rules
    self.start = start
    switch start {
    case .path(_, let role), .names(_, _, let role): first = role
    }
  }

  package var isAtEnd: Bool { start == nil && levels.isEmpty && complete.isEmpty }

  /// True only at the first call for the folder of the last file.
  package func isFirstChangeInFolder() -> Bool { levels.last.map { !exchange(&$0.isChanged, with: true) } ?? true }

  /// Call it when the last entry stays. If that is a file, returns its folder, but only once for each folder.
  package func newlyOccupiedFolder() -> FolderPath? {
    guard lastFile != nil, let level = levels.last, !exchange(&level.keepsFile, with: true) else { return nil }
    return level.path
  }

  package func next() -> FolderEntry? {
    while !isAtEnd { if let entry = step() { return entry } }
    return nil
  }

  /// Takes one name. Returns an entry if that name completes one.
  package func step() -> FolderEntry? {
    guard complete.isEmpty else { return complete.popLast() }
    guard let level = levels.last else { return start.take().flatMap(begin) }
    let next: UnsafePointer<CChar>?
    do {
      if level.listing.isBetweenBatches { try shareBatches(of: level) }
      next = try level.listing.next()
    } catch {
      let problem = unreadable(level.path, error)
      return leave() ?? problem
    }
    guard let name = next else { return leave() }
    level.isEmpty = false
    let path = level.path(of: name)
    do { return try take(path, name, in: level.listing.descriptor, level.role, level.obstacle) } catch {
      return unreadable(path, error)
    }
  }

  private func begin(_ start: Start) -> FolderEntry? {
    switch start {
    case .path(let path, _):
      do {
        let place = try root.place(path)
        defer { extendLifetime(place) }
        return try take(path, place.name, in: place.folder, first, obstacle(in: place.folder))
      } catch { return unreadable(path, error) }
    case .names(let batch, let path, let role):
      do {
        let listing = FolderListing(try root.open(path, flags: O_DIRECTORY), takingOver: batch)
        let level = Level(listing: listing, path: path, role: role, depth: path.names.count)
        level.obstacle = obstacle(in: listing.descriptor)
        level.isEmpty = false
        levels.append(level)
        return nil
      } catch { return unreadable(path, error) }
    }
  }

  /// Whether another thread can take a part of a folder with this role.
  private func mayShare(in role: FolderRules.Role, depth: Int) -> Bool {
    let isDivisible = role.tool?.isDivisible ?? true
    return directory == nil && isDivisible && depth <= Self.maxSharedDepth && sortedAfter == nil
  }

  /// Gives the next names of a large folder to threads that have no work.
  private func shareBatches(of level: Level) throws(SystemError) {
    guard let queue, mayShare(in: level.role, depth: level.depth) else { return }
    while !level.listing.isAtEnd, queue.hasRoom {
      queue.add(.names(try level.listing.takeBatch(), in: level.path, role: level.role))
    }
  }

  /// What has disappeared or was replaced in the meantime is not a problem.
  private func unreadable(_ path: FolderPath, _ error: SystemError) -> FolderEntry? {
    var entry = FolderEntry(path, protection: .unreadable(error.description))
    entry.isDirectory = true
    guard !error.isAbsence else { return nil }
    draft?.noteUnread(path)
    return found(entry)
  }

  private func take(
    _ path: FolderPath, _ name: UnsafePointer<CChar>, in folder: Int32, _ above: FolderRules.Role, _ obstacle: String?
  ) throws(SystemError) -> FolderEntry? {
    let status = try stat(name, in: folder)
    if sortedAfter != nil, isBeforeStart(path, isFolder: status.isFolder) { return nil }
    var entry = root.entry(path, status)
    entry.obstacle = obstacle
    if let closed = levels.last?.closedNames, closed != .none {
      entry.isOfAnotherUser = closed == .all || status.st_uid != user
    }
    entry.tool = above.tool
    entry.placeLength = Int32(above.placeLength(of: path))
    visit?(path, status)
    if status.isFolder { return try enter(entry, status, name, in: folder, above) }
    lastFile = levels.isEmpty ? nil : (name, folder, status)
    let role = rules.role(ofFile: path, in: above)
    let mayBeDoubted = role.protection != nil || !rules.settings.included.isEmpty
    if mayBeDoubted, let draft { draft.note(file: path, in: above, by: draft.rules) }
    let membership = role.membership
    if membership?.isLoose == true {
      entry.protection =
        Self.protection(byTypeOf: status) ?? rules.protection(ofLaterFile: path, isExecutable: status.isExecutable)
    } else if let membership {
      entry.protection = rules.protection(ofPart: path, of: membership, isFolder: false, isOrdinary: status.isFile) {
        _ in false
      }
      if membership.isReadIdly(path) { entry.times.accessed = 0 }
    } else {
      entry.protection =
        role.protection ?? Self.protection(byTypeOf: status)
        ?? rules.protection(ofLaterFile: path, isExecutable: status.isExecutable)
      if !status.isFile, entry.protection == .symbolicLink, above.isOpenOrPlain { noteDebris(path, isFolder: false) }
    }
    noteExclusion(of: entry)
    if status.isFile, entry.protection == nil, let level = levels.last {
      level.fileCount += 1
      traces?.correct(&entry, membership, name, in: folder, flag: &level.readFlag)
    }
    guard let membership else {
      noteUse(ofFile: entry, in: entry.enclosingBuildFolder)
      noteUse(ofUnit: entry)
      return entry
    }
    noteUse(ofFile: entry, in: membership.enclosingBuildFolder)
    let part: FolderEntry? = found(entry, as: membership)
    guard membership.isLoose, let level = levels.last, let part else { return part }
    if let watched = level.watched { tracker?.noteLooseUnit(in: watched) }
    return looseUnit(of: part, membership, in: level)
  }

  /// Several threads may share the names of a plain folder. So the first part that exists brings the others along, and
  /// these return nil.
  private func looseUnit(of part: FolderEntry, _ membership: Membership, in level: Level) -> FolderEntry? {
    func isPart(_ path: FolderPath) -> Bool {
      (try? stat(path.lastName.cString, in: level.listing.descriptor))?.isFolder == false
    }
    guard !membership.looseParts[..<membership.rank].contains(where: isPart) else { return nil }
    var whole: FolderEntry = part
    for path in membership.looseParts[(membership.rank + 1)...] where isPart(path) {
      if let other = FolderWalk(root, rules, from: path, above: level.role).next() { whole.merge(other) }
    }
    return whole
  }

  private func noteUse(ofFile file: FolderEntry, in buildFolder: FolderPath?) {
    if let buildFolder { unitUses[buildFolder, default: UnitUses()].add(file: file) }
  }

  private func noteUse(ofUnit unit: FolderEntry) {
    if let buildFolder = unit.enclosingBuildFolder { unitUses[buildFolder, default: UnitUses()].add(unit: unit) }
  }

  private static func protection(byTypeOf status: stat) -> Protection? {
    if status.isFile { return nil }
    return status.st_mode & S_IFMT == S_IFLNK ? .symbolicLink : .specialFile
  }

  private func isBeforeStart(_ path: FolderPath, isFolder: Bool) -> Bool {
    guard let after = sortedAfter?.names, !after.isEmpty, case let names = path.names else { return false }
    if after.starts(with: names) { return !isFolder }
    if names.lexicographicallyPrecedes(after, by: { $0.lexicographicallyPrecedes($1) }) { return true }
    sortedAfter = []
    return false
  }

  private func enter(
    _ folder: FolderEntry, _ status: stat, _ name: UnsafePointer<CChar>, in parent: Int32, _ above: FolderRules.Role
  ) throws(SystemError) -> FolderEntry? {
    var entry = folder
    let path = folder.path
    let depth = levels.last.map { $0.depth + 1 } ?? path.names.count
    if let queue, !levels.isEmpty, mayShare(in: above, depth: depth), queue.hasRoom {
      queue.add(.path(path, above: above))
      return nil
    }
    // A folder that is left out by its name is not even watched.
    entry.protection = rules.protection(ofFolder: path, in: above)
    if entry.protection == nil, !path.isEmpty, root.isMount(name, in: parent, status) { entry.protection = .mount }
    if entry.protection == nil, depth > FolderRules.maxDepth { entry.protection = .tooDeep }
    guard entry.protection == nil else {
      draft?.noteSkipped(path, in: above)
      return leftOut(entry)
    }
    if above.membership != nil, directory != nil, isClosed(name, in: parent, status, to: R_OK | X_OK) {
      entry.isOfAnotherUser = true
      return found(entry)
    }
    let watched = tracker?.watch(path)
    let listing = try FolderListing(
      root.open(path, name, in: parent, flags: O_DIRECTORY), order: sortedAfter == nil ? .inodes : .names)
    let role = root.role(of: path, in: above, rules, listing)
    if let watched { tracker?.assign(role, to: watched) }
    draft?.note(folder: path, role, in: above, listing)
    entry.protection = role.protection
    guard entry.protection == nil else { return leftOut(entry) }
    let level = Level(listing: listing, path: path, role: role, depth: depth)
    level.watched = watched
    level.obstacle = role.membership == nil ? obstacle(in: listing.descriptor) : nil
    if let watched { tracker?.note(obstacle: level.obstacle, in: watched) }
    levels.append(level)
    guard let membership = role.membership else {
      if !listing.isAtEnd { try shareBatches(of: level) }
      return nil
    }
    entry.protection = rules.protection(
      ofPart: path, of: membership, isFolder: true, isOrdinary: status.st_mode & S_IWUSR != 0
    ) {
      listing.mayHave($0) && root.has($0, in: path)
    }
    noteExclusion(of: entry)
    level.closedNames = closedNames(of: name, in: parent, status)
    // Moving a directory writes its `..`.
    if directory == nil, level.closedNames == .all { entry.isOfAnotherUser = true }
    // The deletion of the units in a build folder changes the times of its folders.
    if membership.isScatteredBuildFolder { entry.times = .none }
    // A small folder may be the rest of a larger one, so only its files tell its use.
    if membership.isSmallFolder { entry.times = .none }
    if directory == nil { directory = entry } else { directory?.add(entry) }
    return nil
  }

  /// A folder that the walk does not enter is a place of its own in a report, unless it lies in a tool's folder.
  private func leftOut(_ folder: FolderEntry) -> FolderEntry? {
    var entry = folder
    entry.placeLength = Int32(entry.path.count)
    noteExclusion(of: entry)
    return found(entry)
  }

  private func noteExclusion(of entry: FolderEntry) {
    guard case .excluded? = entry.protection else { return }
    matchedPatterns.formUnion(rules.exclusions(of: entry.path, isFolder: entry.isDirectory))
  }

  private func closedNames(of name: UnsafePointer<CChar>, in parent: Int32, _ status: stat) -> ClosedNames {
    if isClosed(name, in: parent, status, to: W_OK) { return .all }
    let isOthersSticky = status.st_mode & S_ISVTX != 0 && status.st_uid != user
    return isOthersSticky && user != 0 ? .ofOtherUsers : .none
  }

  /// A user's own folder is never closed, because the deletion changes its rights.
  private func isClosed(_ name: UnsafePointer<CChar>, in parent: Int32, _ status: stat, to rights: Int32) -> Bool {
    guard status.st_uid != user, faccessat(parent, name, rights, AT_EACCESS) != 0, errno == EACCES else { return false }
    return rights != W_OK || !ignoresRights
  }

  /// Any user may make a dry run, so it ignores the rights if the root itself is closed.
  private var ignoresRights: Bool { rules.settings.isDryRun && faccessat(root.descriptor, ".", W_OK, AT_EACCESS) != 0 }

  private func obstacle(in folder: Int32) -> String? {
    guard faccessat(folder, ".", W_OK, AT_EACCESS) != 0, case let code = errno, code == EACCES || code == EROFS else {
      return nil
    }
    return ignoresRights ? nil : describe(code)
  }

  /// Returns it if it is complete. A folder that is left out keeps the other parts of its unit too.
  private func found(_ found: consuming FolderEntry, as membership: Membership? = nil) -> FolderEntry? {
    guard directory == nil else {
      directory?.add(found)
      return nil
    }
    var entry = found
    var membership = membership
    let isLeftOutFolder = membership == nil && entry.protection != nil && entry.isDirectory
    if isLeftOutFolder, let tool = (levels.last?.role ?? first).tool {
      membership = tool.role(of: entry.path, isFolder: true) { root.has($0, in: entry.path) }.membership
    }
    guard let membership else { return entry }
    entry.parts = [(membership.rank, entry.path)]
    entry.path = membership.key
    entry.membership = membership
    entry.tool = membership.tool
    // Without a unit of the user's, a directory that no profile knows is a tagged cache.
    let isInPlainFolder: Bool = membership.isSmallFolder || membership.isLoose
    if !isInPlainFolder { entry.placeLength = rules.hasDirectories ? 0 : Int32(entry.path.count) }
    if membership.isBuildFolder {
      entry.isDirectory = true
      entry.parts = [(0, membership.key)]
    }
    guard membership.isScattered, !membership.isLoose, !levels.isEmpty else {
      noteUse(ofUnit: entry)
      return entry
    }
    if gathered[entry.path] == nil { gathered[entry.path] = entry } else { gathered[entry.path]?.merge(entry) }
    return nil
  }

  private func noteDebris(_ path: FolderPath, isFolder: Bool) {
    guard !path.isEmpty, rules.dropsDebris(at: path, isFolder: isFolder) else { return }
    if isFolder, rules.settings.takesEveryName { return emptyFolders.append(path) }
    // A program may need its empty folder, as a mailbox needs `new`.
    guard !isFolder || root.isTagged(path.parentPath) else { return }
    guard var found = Debris(path, in: root), !root.mayBeSign(path), let place = try? root.place(path) else { return }
    found.obstacle = withExtendedLifetime(place) { obstacle(in: place.folder) }
    debris.append(found)
  }

  private func leave() -> FolderEntry? {
    let level = levels.removeLast()
    if level.isEmpty, level.role.isOpenOrPlain { noteDebris(level.path, isFolder: true) }
    if let watched = level.watched { tracker?.didList(watched, fileCount: level.fileCount) }
    if level.role.tool != nil, levels.last?.role.tool == nil { completeGathered(in: level.path) }
    return directory?.path == level.path ? directory.take().flatMap { found($0, as: level.role.membership) } : nil
  }

  private func completeGathered(in toolFolder: FolderPath) {
    let isEntry = gathered[toolFolder].map { $0.isScatteredBuildFolder && $0.protection == nil } ?? false
    tracker?.note(toolFolder, isBuildFolder: isEntry)
    complete = Array(exchange(&gathered, with: [:]).values)
    for unit in complete { noteUse(ofUnit: unit) }
    for index in complete.indices { unitUses[complete[index].path]?.complete(&complete[index]) }
    unitUses = [:]
  }
}
