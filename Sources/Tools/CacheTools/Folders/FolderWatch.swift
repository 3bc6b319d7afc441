import CFolders
import CacheToolsCore
import Glibc
import HostSupport
import Primitives

/// Turns the kernel's events in a cache's folders into changes of entries. A `FolderWalk` adds the folders.
final class FolderWatch {
  /// What has happened to an entry since the last report. The entry is looked at before the next one.
  struct Change: OptionSet {
    let rawValue: UInt8

    static let used = Change(rawValue: 1)
    static let written = Change(rawValue: 2)
    static let removed = Change(rawValue: 4)
  }

  private struct Folder {
    var path: [UInt8]
    var role = FolderRules.Role.leftOut
    var children: Set<Int32> = []
    var fileCount = 0
    /// The number of the last walk that has met it.
    var walk = 0

    var isEntry: Bool { role == .inEntry(pathBytes: path.count) }
  }

  /// By the entries' paths.
  var changes: [Bytes: Change] = [:]
  var filter: SweepFilter
  /// Events were lost.
  var hasOverflowed = false
  /// Entries have gone without an event of their own.
  var hasLostFolders = false
  /// The folders for which the kernel had no watch left since `beginWalk`.
  private(set) var unwatchedCount = 0
  private(set) var extent = SweepFilter.Extent()
  var folderCount: Int { folders.count }

  private let directory: CacheDirectory
  private let rules: FolderRules
  private let ignoresSweeps: Bool
  private let events: KernelEvents
  private var folders: [Int32: Folder] = [:]
  private var numbers: [[UInt8]: Int32] = [:]
  private var walk = 0
  /// What the janitor has done itself since the last `catchUp`.
  private var ownListings: [Int32: Int] = [:]
  private var ownMoves: Set<[UInt8]> = []

  init(
    _ directory: CacheDirectory, _ rules: FolderRules, ignoresSweeps: Bool, quietMilliseconds: Int64
  ) throws(FolderStream.Failure) {
    (self.directory, self.rules, self.ignoresSweeps) = (directory, rules, ignoresSweeps)
    filter = SweepFilter(quietMilliseconds: quietMilliseconds)
    events = try KernelEvents()
  }

  // MARK: The folders

  /// Watches a folder that the janitor is about to list. Nil if that fails; the listing then tells most reasons.
  func willList(_ path: [UInt8]) -> Int32? {
    let whole = Array(directory.path.utf8).appending(name: path)
    let result = directory.withName(whole) { name in
      Result { () throws(FolderStream.Failure) in try events.watch(name, followsLink: path.isEmpty) }
    }
    guard case .success(let number) = result else {
      if case .failure(let failure) = result, [ENOSPC, ENOMEM].contains(failure.code) { unwatchedCount += 1 }
      return nil
    }
    if let other = numbers[path], other != number { drop(other) }
    if let former = folders[number]?.path, former != path {
      assign(.leftOut, to: number)
      unlist(number)
    }
    folders[number, default: Folder(path: path)].path = path
    folders[number]?.walk = walk
    numbers[path] = number
    if !path.isEmpty, let parent = numbers[path.parentPath] { folders[parent]?.children.insert(number) }
    ownListings[number, default: 0] += 1
    return number
  }

  /// Announces a listing that is not part of a walk.
  func willPeek(_ path: [UInt8]) { if let number = numbers[path] { ownListings[number, default: 0] += 1 } }

  /// Announces that the janitor moves this entry into the trash.
  func willMove(_ path: [UInt8]) { ownMoves.insert(path) }

  func assign(_ role: FolderRules.Role, to number: Int32) {
    if folders[number]?.isEntry == true { extent.entries -= 1 }
    folders[number]?.role = role
    if folders[number]?.isEntry == true { extent.entries += 1 }
    guard role == .leftOut else { return }
    didList(number, fileCount: 0)
    for child in folders[number]?.children ?? [] { drop(child) }
  }

  func didList(_ number: Int32, fileCount: Int) {
    guard let former = folders[number]?.fileCount else { return }
    folders[number]?.fileCount = fileCount
    extent.files += fileCount - former
    if !rules.hasDirectories { extent.entries = extent.files }
  }

  /// A walk of all folders begins.
  func beginWalk() { (walk, unwatchedCount) = (walk + 1, 0) }

  /// Drops the folders that the walk has not met: they were moved away while events were lost.
  func endWalk() { for (number, folder) in folders where folder.walk < walk { drop(number) } }

  private func drop(_ number: Int32) {
    assign(.leftOut, to: number)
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
  func catchUp() {
    var (listings, moves) = (ownListings, ownMoves)
    (ownListings, ownMoves) = ([:], [])
    var uses: [Bytes] = []
    var arrived: Set<[UInt8]> = []
    events.drain { event in
      if event.has(IN_Q_OVERFLOW) { hasOverflowed = true }
      guard let folder = folders[event.folder] else { return }
      if event.has(IN_IGNORED) { return drop(event.folder) }
      guard event.name.isEmpty else { return take(event, in: folder, &moves, &uses, &arrived) }
      guard event.has(IN_OPEN), ignoresSweeps else { return }
      if listings[event.folder, default: 0] > 0 { return listings[event.folder, default: 0] -= 1 }
      filter.listed(event.folder, isRoot: folder.path.isEmpty, extent, at: event.atMilliseconds, uses: &uses)
    }
    filter.pass(wallMilliseconds(), uses: &uses)
    for entry in uses { changes[entry, default: []].insert(.used) }
    for path in arrived { explore(path) }
  }

  private func take(
    _ event: KernelEvents.Event, in folder: Folder, _ moves: inout Set<[UInt8]>, _ uses: inout [Bytes],
    _ arrived: inout Set<[UInt8]>
  ) {
    let isFolder = event.has(IN_ISDIR)
    let (arrives, leaves) = (event.has(IN_CREATE | IN_MOVED_TO), event.has(IN_DELETE | IN_MOVED_FROM))
    guard !isFolder || arrives || leaves else { return }
    let path = folder.path.appending(name: event.name)
    let isOwn = event.has(IN_MOVED_FROM) && moves.remove(path) != nil
    if arrives || leaves, rules.decisiveName?.utf8.elementsEqual(event.name) == true, !folder.path.isEmpty {
      arrived.insert(folder.path)
    }
    guard folder.role != .leftOut else { return }
    if isFolder, arrives { arrived.insert(path) }
    if isFolder, leaves { leave(path, isMoved: event.has(IN_MOVED_FROM), isOwn: isOwn) }
    var entry = path
    if case .inEntry(let count) = folder.role {
      entry.removeLast(path.count - count)
    } else {
      guard !isFolder, rules.takes(file: path) else { return }
    }
    if !isFolder, arrives || leaves { didList(event.folder, fileCount: max(0, folder.fileCount + (arrives ? 1 : -1))) }
    if event.has(IN_OPEN | IN_ATTRIB) {
      let touch = SweepFilter.Touch(
        folder: event.folder, folderPath: folder.path, path: Bytes(path), entry: Bytes(entry),
        kind: event.has(IN_OPEN) ? .access : .change)
      filter.touched(touch, extent, at: event.atMilliseconds, uses: &uses, isInOrder: isInOrder)
    } else if !isOwn {
      filter.written(Bytes(path))
      changes[Bytes(entry), default: []].insert(leaves && folder.role == .open ? .removed : .written)
    }
  }

  private func leave(_ path: [UInt8], isMoved: Bool, isOwn: Bool) {
    guard let number = numbers[path], let folder = folders[number] else { return }
    if folder.isEntry, !isOwn { changes[Bytes(path), default: []].insert(.removed) }
    if isMoved, folder.role == .open { hasLostFolders = true }
    drop(number)
  }

  /// Watches a new folder, or one whose role may have changed. What is in it by now counts as written.
  private func explore(_ path: [UInt8]) {
    guard let parent = numbers[path.parentPath].flatMap({ folders[$0] }) else { return }
    FolderWalk(directory, rules, from: path, in: parent.role, watch: self).forEach { entry in
      filter.written(Bytes(entry.path))
      changes[Bytes(entry.path), default: []].insert(.written)
    }
  }

  /// Whether these files were touched in the order of a walk.
  private func isInOrder(_ paths: [Bytes]) -> Bool {
    if rules.hasDirectories { return true }
    let times = Dictionary(paths.enumerated().map { ($1.array, Int64($0)) }) { first, _ in first }
    var order = WalkOrder()
    for folder in Set(paths.map(\.array.parentPath)) {
      willPeek(folder)
      guard case .success(let stream) = directory.stream(folder) else { return false }
      var visits: [WalkOrder.Visit] = []
      while let name = try? stream.next() {
        guard let time = times[folder.appending(name: name.nameBytes)],
          case .success(let status) = directory.look(stream.descriptor, name)
        else { continue }
        visits.append(WalkOrder.Visit(name: Array(name.nameBytes), inode: UInt64(status.st_ino), time: time))
      }
      order.add(visits)
    }
    return order.isFollowed
  }
}
