import FolderCore
import Glibc
import SystemCalls

/// Finds the entries at and below a path, and what is protected there. It follows no link, and enters no other mount.
///
/// A walk has all its state to itself, so several threads can each walk a part of one root.
package final class FolderWalk: Sequence, IteratorProtocol {
  package typealias Visitor = (FolderPath, stat) -> Void

  private final class Level {
    let listing: FolderListing
    let path: FolderPath
    let role: FolderRules.Role
    let watched: Int32?
    /// See `FolderEntry.obstacle`.
    let obstacle: String?
    var fileCount = 0
    var isChanged = false
    var isEmpty = true
    private var lastPath: FolderPath

    init(listing: FolderListing, path: FolderPath, role: FolderRules.Role, watched: Int32?, obstacle: String?) {
      (self.listing, self.path, self.role, self.watched, self.obstacle) = (listing, path, role, watched, obstacle)
      lastPath = path.appending(name: [])
    }

    /// It allocates only if the last result is still in use.
    func path(of name: UnsafePointer<CChar>) -> FolderPath {
      lastPath.removeLast(lastPath.count - (path.isEmpty ? 0 : path.count + 1))
      lastPath.append(contentsOf: name.nameBytes)
      return lastPath
    }
  }

  /// Far below the limit of open files.
  private static let maxDepth = 256

  /// If set, the walk is in the order of the names, and begins after this file. The file need not exist any more.
  package var sortedAfter: FolderPath?
  /// Learns of each folder before it is listed.
  var tracker: UseTracker?
  /// Gets every file and folder of the entries.
  var visit: Visitor?
  /// Takes folders for other threads, which this walk then skips.
  var queue: WalkQueue?
  package private(set) var debris: [Debris] = []
  /// Where the last file is. It is valid until the next step.
  private(set) var lastFile: (name: UnsafePointer<CChar>, folder: Int32, status: stat)?
  let root: FolderRoot
  let rules: FolderRules
  private var start: FolderPath?
  /// The role of the folder above the start.
  private let first: FolderRules.Role
  private var levels: [Level] = []
  /// The directory entry that the walk is in.
  private var directory: FolderEntry?
  /// The units with several parts, by key. They are complete when the walk leaves their tool's folder.
  private var gathered: [FolderPath: FolderEntry] = [:]
  private var complete: [FolderEntry] = []

  /// `above` is the role of the folder that holds `path`.
  package init(_ root: FolderRoot, _ rules: FolderRules, from path: FolderPath = [], above: FolderRules.Role = .open) {
    (self.root, self.rules, start, first) = (root, rules, path, above)
  }

  package var isAtEnd: Bool { start == nil && levels.isEmpty && complete.isEmpty }

  /// True only at the first call for the folder of the last file.
  package func isFirstChangeInFolder() -> Bool { levels.last.map { !exchange(&$0.isChanged, with: true) } ?? true }

  package func next() -> FolderEntry? {
    while !isAtEnd { if let entry = step() { return entry } }
    return nil
  }

  /// Takes one name. Returns an entry if that name completes one.
  package func step() -> FolderEntry? {
    guard complete.isEmpty else { return complete.popLast() }
    guard let level = levels.last else { return start.take().flatMap(begin) }
    let next: UnsafePointer<CChar>?
    do { next = try level.listing.next() } catch {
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

  private func begin(at path: FolderPath) -> FolderEntry? {
    do {
      let place = try root.place(path)
      defer { extendLifetime(place) }
      return try take(path, place.name, in: place.folder, first, obstacle(in: place.folder))
    } catch { return unreadable(path, error) }
  }

  /// What has disappeared or was replaced in the meantime is not a problem.
  private func unreadable(_ path: FolderPath, _ error: SystemError) -> FolderEntry? {
    var entry = FolderEntry(path, protection: .unreadable(error.description))
    entry.isDirectory = true
    return error.isAbsence ? nil : found(entry)
  }

  private func take(
    _ path: FolderPath, _ name: UnsafePointer<CChar>, in folder: Int32, _ above: FolderRules.Role, _ obstacle: String?
  ) throws(SystemError) -> FolderEntry? {
    let status = try stat(name, in: folder)
    if sortedAfter != nil, isBeforeStart(path, isFolder: status.isFolder) { return nil }
    var entry = root.entry(path, status)
    (entry.obstacle, entry.tool) = (obstacle, above.tool)
    visit?(path, status)
    if status.isFolder { return try enter(entry, status, name, in: folder, above) }
    lastFile = levels.isEmpty ? nil : (name, folder, status)
    let role = rules.role(ofFile: path, in: above)
    if let membership = role.membership {
      entry.protection = rules.protection(ofPart: path, of: membership, isFolder: false, isOrdinary: status.isFile) {
        _ in false
      }
      if membership.isReadIdly(path) { entry.times.accessed = 0 }
    } else {
      entry.protection =
        role.protection ?? (status.isFile ? nil : status.st_mode & S_IFMT == S_IFLNK ? .symbolicLink : .specialFile)
      if !status.isFile, entry.protection == .symbolicLink, above == .open { noteDebris(path, isFolder: false) }
    }
    if status.isFile, tracker != nil, entry.protection == nil { levels.last?.fileCount += 1 }
    guard case .inEntry(let membership) = role else { return entry }
    return found(entry, as: membership)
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
    var (entry, path) = (folder, folder.path)
    if directory == nil, !levels.isEmpty, above.tool?.isDivisible != false, queue?.offer(path, above) == true {
      return nil
    }
    // A folder that is left out by its name is not even watched.
    entry.protection = rules.protection(ofFolder: path, in: above)
    if entry.protection == nil, !path.isEmpty, root.isMount(name, in: parent, status) { entry.protection = .mount }
    guard entry.protection == nil else { return found(entry) }
    guard levels.count < Self.maxDepth else { throw SystemError(ENAMETOOLONG) }
    let watched = tracker?.watch(path)
    let listing = try FolderListing(
      root.open(path, name, in: parent, flags: O_DIRECTORY), order: sortedAfter == nil ? .inodes : .names)
    let role = root.role(of: path, in: above, rules, listing)
    if let watched { tracker?.assign(role, to: watched) }
    entry.protection = role.protection
    guard entry.protection == nil else { return found(entry) }
    let obstacle = role.membership == nil ? obstacle(in: listing.descriptor) : nil
    levels.append(Level(listing: listing, path: path, role: role, watched: watched, obstacle: obstacle))
    guard let membership = role.membership else { return nil }
    entry.protection = rules.protection(
      ofPart: path, of: membership, isFolder: true, isOrdinary: status.st_mode & S_IWUSR != 0
    ) {
      listing.mayHave($0) && root.has($0, in: path)
    }
    // The deletion of the units in a build folder changes the times of its folders.
    if membership.isBuildFolder, membership.isScattered { entry.times = .none }
    if directory?.add(entry) == nil { directory = entry }
    return nil
  }

  /// Any user may make a dry run, so it ignores the rights if the root itself is closed.
  private func obstacle(in folder: Int32) -> String? {
    guard faccessat(folder, ".", W_OK, AT_EACCESS) != 0, case let code = errno, code == EACCES || code == EROFS else {
      return nil
    }
    return rules.settings.isDryRun && faccessat(root.descriptor, ".", W_OK, AT_EACCESS) != 0 ? nil : describe(code)
  }

  /// Returns it if it is complete. A folder that is left out keeps the other parts of its unit too.
  private func found(_ found: consuming FolderEntry, as membership: Membership? = nil) -> FolderEntry? {
    guard directory?.add(found) == nil else { return nil }
    var (entry, membership) = (found, membership)
    if membership == nil, entry.protection != nil, let tool = (levels.last?.role ?? first).tool, entry.isDirectory {
      membership = tool.role(of: entry.path, isFolder: true) { root.has($0, in: entry.path) }.membership
    }
    guard let membership else { return entry }
    (entry.parts, entry.path) = ([(membership.rank, entry.path)], membership.key)
    (entry.membership, entry.tool) = (membership, membership.tool)
    if membership.isBuildFolder { (entry.isDirectory, entry.parts) = (true, [(0, membership.key)]) }
    guard membership.isScattered, !levels.isEmpty else { return entry }
    if gathered[entry.path]?.merge(entry) == nil { gathered[entry.path] = entry }
    return nil
  }

  private func noteDebris(_ path: FolderPath, isFolder: Bool) {
    guard !path.isEmpty, rules.dropsDebris(at: path, isFolder: isFolder) else { return }
    guard var found = Debris(path, in: root), !root.mayBeSign(path), let place = try? root.place(path) else { return }
    found.obstacle = withExtendedLifetime(place) { obstacle(in: place.folder) }
    debris.append(found)
  }

  private func leave() -> FolderEntry? {
    let level = levels.removeLast()
    if level.isEmpty, level.role == .open { noteDebris(level.path, isFolder: true) }
    if let watched = level.watched { tracker?.didList(watched, fileCount: level.fileCount) }
    if level.role.tool != nil, levels.last?.role.tool == nil { complete = Array(exchange(&gathered, with: [:]).values) }
    return directory?.path == level.path ? directory.take().flatMap { found($0, as: level.role.membership) } : nil
  }
}

extension FolderRoot {
  /// All that is at or below this path, whatever the rules say of it.
  package func measure(_ path: FolderPath) -> FolderEntry? {
    var settings = FolderSettings(root: self.path)
    (settings.unit, settings.tools) = (.depth(1), .off)
    return FolderWalk(self, FolderRules(settings), from: path, above: .inEntry(Membership(path))).next()
  }

  /// One file, or a folder without its content.
  package func entry(_ path: FolderPath, _ status: stat) -> FolderEntry {
    var entry = FolderEntry(path, times: times(of: status))
    (entry.isDirectory, entry.diskBytes) = (status.isFolder, status.diskBytes)
    // The walk itself lists folders and reads tags, so their times count only as writes.
    if !status.isFile || path.last == UInt8(ascii: "G") && path.lastName.elementsEqual(FolderRules.cacheTag.utf8) {
      entry.times = FileTimes(modified: entry.times.written, accessed: 0, changed: entry.times.written)
    }
    if !status.isFolder { entry.sizeBytes = Int64(status.st_size) }
    if status.isFile, status.st_nlink > 1 {
      entry.linked[status.identity.inode] = .init(
        links: Int(status.st_nlink), sizeBytes: entry.sizeBytes, diskBytes: status.diskBytes)
    }
    return entry
  }
}

extension FolderRules {
  package convenience init(_ settings: FolderSettings, includeWins: Bool = false) {
    self.init(settings, includeWins: includeWins) { fnmatch($0, $1, 0) == 0 }
  }
}
