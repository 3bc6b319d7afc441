import CacheToolsCore
import Glibc
import HostSupport

/// A file, or a directory with all that is in it.
struct FolderEntry {
  var path: [UInt8]
  var sizeBytes: Int64 = 0
  var inodes: Int64 = 1
  var times: FileTimes
  /// False for a directory that holds a mount, an excluded name or something unreadable. It is never deleted.
  var isWhole = true
  /// In a directory, the files with the latest times.
  private var touched: [FileTimes.Touch: [UInt8]] = [:]

  init(_ path: [UInt8], _ status: stat) {
    self.path = path
    times = status.times
    if status.isFolder {
      // Listing a folder changes its access time, and so a folder's own times count only as writes.
      times = FileTimes(modified: times.written, accessed: 0, changed: times.written)
    } else {
      sizeBytes = Int64(status.st_size)
    }
  }

  func path(touchedBy touch: FileTimes.Touch) -> [UInt8] { touched[touch] ?? path }

  fileprivate mutating func add(_ part: FolderEntry) {
    sizeBytes += part.sizeBytes
    inodes += 1
    for touch in FileTimes.Touch.allCases where part.times[touch] > times[touch] { touched[touch] = part.path }
    if part.times.accessed > times.accessed { times.isReadSinceChange = part.times.isReadSinceChange }
    times.modified = max(times.modified, part.times.written)
    times.accessed = max(times.accessed, part.times.accessed)
    times.changed = max(times.changed, part.times.changed)
  }
}

/// Finds the entries at and below a folder, one name in each step. It follows no link, and enters no other mount.
final class FolderWalk {
  enum Step {
    case entry(FolderEntry)
    case nothing
    case end
  }

  private struct Level {
    var stream: FolderStream
    var path: [UInt8]
    var role: FolderRules.Role
    var watched: Int32?
    var fileCount = 0
  }

  /// Far below the limit of open files.
  private static let maxDepth = 256

  private(set) var unreadable = 0
  /// The first folder or file that could not be read, with the reason.
  private(set) var firstProblem: String?
  /// The inodes of all that the walk has met, if it was asked to collect them.
  private(set) var inodes: Set<UInt64>?
  private let directory: CacheDirectory
  private let rules: FolderRules
  private let watch: FolderWatch?
  private var levels: [Level] = []
  /// The directory entry that the walk is in, and its files with several names, which count once.
  private var open: (entry: FolderEntry, linked: Set<UInt64>)?

  /// - Parameters:
  ///   - parent: the role of the folder above `path`.
  ///   - watch: learns of each folder before it is listed.
  init(
    _ directory: CacheDirectory, _ rules: FolderRules, from path: [UInt8] = [], in parent: FolderRules.Role = .open,
    watch: FolderWatch?, collectsInodes: Bool = false
  ) {
    (self.directory, self.rules, self.watch) = (directory, rules, watch)
    inodes = collectsInodes ? [] : nil
    directory.withParent(of: path.isEmpty ? [Array(".".utf8)] : path.names) { folder, name in
      switch directory.look(folder, name) {
      case .success(let status): if status.isFolder { enter(name, in: folder, path, status, parent) }
      case .failure(let code): complain(code, path)
      }
    } orElse: {
      complain($0, path)
    }
  }

  /// Walks to the end.
  func forEach(_ body: (FolderEntry) -> Void) {
    while true {
      switch step() {
      case .entry(let entry): body(entry)
      case .nothing: break
      case .end: return
      }
    }
  }

  func step() -> Step {
    guard let level = levels.last else { return .end }
    let next: UnsafePointer<CChar>?
    do { next = try level.stream.next() } catch {
      complain(error.code, level.path)
      return leave()
    }
    guard let name = next else { return leave() }
    let path = level.path.appending(name: name.nameBytes)
    switch directory.look(level.stream.descriptor, name) {
    case .failure(let code): complain(code, path)
    case .success(let status) where status.isFolder: enter(name, in: level.stream.descriptor, path, status, level.role)
    case .success(let status):
      if open != nil { addToOpen(path, status) }
      guard status.isFile, level.role != .open || rules.takes(file: path) else { break }
      levels[levels.count - 1].fileCount += 1
      if level.role == .open { return .entry(FolderEntry(path, status)) }
    }
    return .nothing
  }

  private func enter(
    _ name: UnsafePointer<CChar>, in parent: Int32, _ path: [UInt8], _ status: stat, _ above: FolderRules.Role
  ) {
    if !path.isEmpty, directory.isMount(parent, name, status) {
      open?.entry.isWhole = false
      return
    }
    // A folder that is left out by its name is not even watched.
    guard rules.role(ofFolder: path, in: above, has: { _ in false }) != .leftOut else { return }
    guard levels.count < Self.maxDepth else { return complain(ENAMETOOLONG, path) }
    let watched = watch?.willList(path)
    let stream: FolderStream
    do { stream = try FolderStream(name, in: parent) } catch { return complain(error.code, path) }
    let role = rules.role(ofFolder: path, in: above) { faccessat(stream.descriptor, $0, F_OK, 0) == 0 }
    if let watched { watch?.assign(role, to: watched) }
    guard role != .leftOut else { return }
    if open != nil {
      addToOpen(path, status)
    } else if role == .inEntry(pathBytes: path.count) {
      open = (FolderEntry(path, status), [])
      inodes?.insert(UInt64(status.st_ino))
    }
    levels.append(Level(stream: stream, path: path, role: role, watched: watched))
  }

  private func addToOpen(_ path: [UInt8], _ status: stat) {
    var part = FolderEntry(path, status)
    if !status.isFile { part.times = FileTimes(modified: part.times.written, accessed: 0, changed: part.times.written) }
    if status.isFile, status.st_nlink > 1, open?.linked.insert(UInt64(status.st_ino)).inserted == false {
      part.sizeBytes = 0
    }
    if rules.isExcluded(path, isFolder: status.isFolder) { open?.entry.isWhole = false }
    open?.entry.add(part)
    inodes?.insert(UInt64(status.st_ino))
  }

  private func leave() -> Step {
    let level = levels.removeLast()
    if let watched = level.watched { watch?.didList(watched, fileCount: level.fileCount) }
    guard level.role == .inEntry(pathBytes: level.path.count), let entry = open.take()?.entry else { return .nothing }
    return .entry(entry)
  }

  /// What has disappeared or was replaced in the meantime is not a problem.
  private func complain(_ code: Int32, _ path: [UInt8]) {
    guard code != ENOENT, code != ENOTDIR, code != ELOOP else { return }
    open?.entry.isWhole = false
    unreadable += 1
    firstProblem = firstProblem ?? "\(directory.shown(path)): \(describe(code))"
  }
}
