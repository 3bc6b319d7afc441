import Dispatch
import FolderCore
import Glibc
import Synchronization
import SystemCalls

/// Finds the entries at and below a path, and what is protected there. It follows no link, and enters no other mount.
///
/// A walk has all its state to itself, so several threads can each walk a part of one root.
package final class FolderWalk: Sequence, IteratorProtocol {
  private struct Level {
    let listing: FolderListing
    let path: FolderPath
    let role: FolderRules.Role
    let watched: Int32?
    /// See `FolderEntry.obstacle`.
    let obstacle: String?
    var fileCount = 0
  }

  /// Far below the limit of open files.
  private static let maxDepth = 256
  /// With this many parts for each thread, one large part holds up little.
  private static let partsPerThread = 16

  /// If set, the walk is in the order of the names, and begins after this file. The file need not exist any more.
  package var sortedAfter: FolderPath?
  /// Learns of each folder before it is listed.
  var tracker: UseTracker?
  /// Gets every file and folder of the entries.
  var visit: ((FolderPath, stat) -> Void)?
  /// Gets the folders below the first one, which the walk then skips.
  private var handOff: ((FolderPath) -> Void)?
  private let root: FolderRoot
  private let rules: FolderRules
  private var start: (path: FolderPath, above: FolderRules.Role)?
  private var levels: [Level] = []
  /// The directory entry that the walk is in.
  private var directory: FolderEntry?

  /// `above` is the role of the folder that holds `path`.
  package init(_ root: FolderRoot, _ rules: FolderRules, from path: FolderPath = [], above: FolderRules.Role = .open) {
    (self.root, self.rules, start) = (root, rules, (path, above))
  }

  /// Walks the whole root on all processors. `body` gets the walk of each part, on any thread.
  package static func inParallel(_ root: FolderRoot, _ rules: FolderRules, _ body: @Sendable (FolderWalk) -> Void) {
    let waiting = Mutex<[FolderPath]>([[]])
    while case let parts = waiting.withLock({ exchange(&$0, with: []) }), !parts.isEmpty {
      let divides = parts.count < partsPerThread * sysconf(Int32(_SC_NPROCESSORS_ONLN))
      DispatchQueue.concurrentPerform(iterations: parts.count) { index in
        let walk = FolderWalk(root, rules, from: parts[index])
        if divides { walk.handOff = { path in waiting.withLock { $0.append(path) } } }
        body(walk)
      }
    }
  }

  package var isAtEnd: Bool { start == nil && levels.isEmpty }

  package func next() -> FolderEntry? {
    while !isAtEnd { if let entry = step() { return entry } }
    return nil
  }

  /// Takes one name. Returns an entry if that name completes one.
  package func step() -> FolderEntry? {
    var path: FolderPath = []
    do throws(SystemError) {
      if let start = start.take() {
        path = start.path
        let place = try root.place(path)
        defer { extendLifetime(place) }
        return try take(path, place.name, in: place.folder, start.above, obstacle(in: place.folder))
      }
      guard let level = levels.last else { return nil }
      guard let name = try nextName(in: level, &path) else { return leave() }
      return try take(path, name, in: level.listing.descriptor, level.role, level.obstacle)
    } catch {
      // What has disappeared or was replaced in the meantime is not a problem.
      let problem = error.isAbsence ? nil : found(FolderEntry(path, protection: .unreadable(error.description)))
      return path == levels.last?.path ? leave() ?? problem : problem
    }
  }

  /// Sets `path` to that of the name, or to that of the folder if there is none.
  private func nextName(in level: Level, _ path: inout FolderPath) throws(SystemError) -> UnsafePointer<CChar>? {
    path = level.path
    guard let name = try level.listing.next() else { return nil }
    path = level.path.appending(name: name.nameBytes)
    return name
  }

  private func take(
    _ path: FolderPath, _ name: UnsafePointer<CChar>, in folder: Int32, _ above: FolderRules.Role, _ obstacle: String?
  ) throws(SystemError) -> FolderEntry? {
    let status = try stat(name, in: folder)
    if isBeforeStart(path, isFolder: status.isFolder) { return nil }
    var entry = root.entry(path, status)
    entry.obstacle = obstacle
    visit?(path, status)
    if status.isFolder {
      if let handOff, above == .open, !levels.isEmpty {
        handOff(path)
        return nil
      }
      let isMount = !path.isEmpty && root.isMount(name, in: folder, status)
      // A folder that is left out by its name is not even watched.
      entry.protection = rules.role(ofFolder: path, in: above) { _ in false }.protection ?? (isMount ? .mount : nil)
      return entry.protection == nil ? try enter(entry, name, in: folder, above) : found(entry)
    }
    if case .inEntry = above {
      entry.protection = rules.protection(ofPart: path, isFolder: false) { _ in false }
    } else {
      let odd: Protection? = status.isFile ? nil : status.st_mode & S_IFMT == S_IFLNK ? .symbolicLink : .specialFile
      entry.protection = above.protection ?? rules.protection(ofFile: path) ?? odd
    }
    if status.isFile, entry.protection == nil, !levels.isEmpty { levels[levels.count - 1].fileCount += 1 }
    return directory == nil && above != .open && entry.protection == nil ? nil : found(entry)
  }

  private func isBeforeStart(_ path: FolderPath, isFolder: Bool) -> Bool {
    guard let after = sortedAfter?.names, !after.isEmpty, case let names = path.names else { return false }
    if after.starts(with: names) { return !isFolder }
    if names.lexicographicallyPrecedes(after, by: { $0.lexicographicallyPrecedes($1) }) { return true }
    sortedAfter = []
    return false
  }

  private func enter(
    _ folder: FolderEntry, _ name: UnsafePointer<CChar>, in parent: Int32, _ above: FolderRules.Role
  ) throws(SystemError) -> FolderEntry? {
    guard levels.count < Self.maxDepth else { throw SystemError(ENAMETOOLONG) }
    var entry = folder
    let (path, watched) = (entry.path, tracker?.watch(entry.path))
    let listing = try FolderListing(root.open(path, name, in: parent, flags: O_DIRECTORY), isSorted: sortedAfter != nil)
    func has(_ name: String) -> Bool { listing.mayHave(name) && root.has(name, in: path) }
    let role = rules.role(ofFolder: path, in: above, has: has)
    if let watched { tracker?.assign(role, to: watched) }
    if let protection = role.protection { return FolderEntry(path, protection: protection) }
    let obstacle = role == .open ? obstacle(in: listing.descriptor) : nil
    levels.append(Level(listing: listing, path: path, role: role, watched: watched, obstacle: obstacle))
    if role == .open { return nil }
    entry.protection = rules.protection(ofPart: path, isFolder: true, has: has)
    if above == .open, case .marker = rules.settings.unit {
      entry.protection = entry.protection ?? Checkouts.protection(of: resolvedPath(root.path).utf8 + [slash] + path)
    }
    if above == .open { directory = entry } else { directory?.add(entry) }
    return nil
  }

  /// Any user may make a dry run, so it ignores the rights if the root itself is closed.
  private func obstacle(in folder: Int32) -> String? {
    guard faccessat(folder, ".", W_OK, AT_EACCESS) != 0, case let code = errno, code == EACCES || code == EROFS else {
      return nil
    }
    return rules.settings.isDryRun && faccessat(root.descriptor, ".", W_OK, AT_EACCESS) != 0 ? nil : describe(code)
  }

  /// Returns it, unless it is a part of a directory entry.
  private func found(_ entry: FolderEntry) -> FolderEntry? { directory?.add(entry) == nil ? entry : nil }

  private func leave() -> FolderEntry? {
    let level = levels.removeLast()
    if let watched = level.watched { tracker?.didList(watched, fileCount: level.fileCount) }
    return level.role == .inEntry(pathBytes: level.path.count) ? directory.take() : nil
  }
}

extension FolderRoot {
  /// One file, or a folder without its content.
  package func entry(_ path: FolderPath, _ status: stat) -> FolderEntry {
    var entry = FolderEntry(path, times: times(of: status))
    (entry.isDirectory, entry.diskBytes) = (status.isFolder, status.diskBytes)
    // The walk itself lists folders and reads tags, so their times count only as writes.
    if !status.isFile || path.lastName.elementsEqual(FolderRules.cacheTag.utf8) {
      entry.times = FileTimes(modified: entry.times.written, accessed: 0, changed: entry.times.written)
    }
    if !status.isFolder { entry.sizeBytes = Int64(status.st_size) }
    if status.isFile, status.st_nlink > 1 {
      entry.linked[status.identity.inode] = .init(links: Int(status.st_nlink), diskBytes: status.diskBytes)
    }
    return entry
  }
}

extension FolderRules {
  package init(_ settings: FolderSettings) { self.init(settings) { fnmatch($0, $1, 0) == 0 } }
}
