import CFolders
import FolderCore
import Glibc
import Synchronization
import SystemCalls

package struct FolderError: Error, CustomStringConvertible {
  package let path: String
  package let reason: String
  /// Nil unless the usual advice for a folder that cannot be opened would be wrong.
  package let remedy: String?

  package init(path: String, reason: String, remedy: String? = nil) {
    self.path = path
    self.reason = reason
    self.remedy = remedy
  }

  package var description: String { "\(path): \(reason)" }
}

/// An opened cache folder, for any number of threads. Every path is opened from the root down, one name at a time and
/// without following a symbolic link, so that nothing outside can be reached.
package final class FolderRoot: Sendable {
  /// A name in an open folder.
  final class Place {
    fileprivate(set) var folder: Int32
    let name: [CChar]
    fileprivate var ownsFolder = false

    fileprivate init(_ name: [CChar], in folder: Int32) { (self.name, self.folder) = (name, folder) }
    deinit { if ownsFolder { close(folder) } }
  }

  /// What this process has done in the folder, so that it is not taken for a use.
  struct OwnTraces {
    /// The opens that the kernel will report; nil while no `UseTracker` takes them.
    var opens: [FolderPath: Int]?
    /// Linux before 6.10 also reports the opens with O_PATH.
    var countsPassing = false
    /// Removing one link of a file changes the time of the others. By inode: the time before, and that of the removal.
    var unlinks: [UInt64: (before: Int64, at: Int64)] = [:]
  }

  static let folderFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC
  /// With Linux's O_PATH.
  static let passingFlags = 0o10_000_000 | folderFlags
  private static let maxUnlinks = 250_000

  package let path: String
  package let mount: Mount
  let descriptor: Int32
  /// The names in its path without links, when it was opened.
  let realNames: [[UInt8]]
  let own = Mutex(OwnTraces())
  let toolLockTurn = ToolLockTurn()
  /// The files that have been found to share blocks, by `FileExtents.firstSharedAddress`.
  let sharingFiles: Mutex<[UInt64: FolderPath]> = Mutex([:])
  /// Spares the threads of a walk the lock.
  private let hasUnlinks = Atomic(false)
  /// Nil until the times of a file are needed.
  let ownReadFile = Mutex<OwnReadFile?>(nil)
  /// Spares the threads of a walk that lock.
  let mayHaveOwnReads = Atomic(true)
  private let identity: FileIdentity
  /// See `FolderSettings.hasLeases`.
  private let hasLeases: Bool

  /// `path` itself may be a link.
  package init(path: String, hasLeases: Bool = true) throws(FolderError) {
    self.hasLeases = hasLeases
    let descriptor = Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    var status = stat()
    guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
      let isNotText = errno == ENOENT && path.unicodeScalars.contains("\u{fffd}")
      throw FolderError(
        path: path, reason: isNotText ? "its path is not valid UTF-8: rename that folder" : describe(errno))
    }
    (self.path, self.descriptor, identity) = (path, descriptor, status.identity)
    realNames = Array(resolvedPath(path).utf8).names
    mount = Mount(of: descriptor, at: path, device: identity.device)
  }

  deinit {
    ownReadFile.withLock { $0?.closeFile() }
    close(descriptor)
  }

  /// False if another directory has taken the path: a disk was mounted, or the cache was set up again.
  package var isCurrent: Bool {
    var there = stat()
    return stat(path, &there) == 0 && there.identity == identity
  }

  /// The path of the opened folder without any link; nil if `path` no longer leads to that folder. Each name is opened
  /// without following links, so a link that comes and goes meanwhile cannot pass for the folder.
  package var pathWithoutLinks: String? {
    guard let resolved = realPath(path) else { return nil }
    let names = Array(resolved.utf8).names
    var folder = Glibc.open("/", Self.passingFlags)
    defer { if folder >= 0 { close(folder) } }
    for name in names.dropLast() where folder >= 0 {
      let next = openat(folder, name.cString, Self.passingFlags)
      close(exchange(&folder, with: next))
    }
    let status = try? stat(names.last?.cString ?? ".".utf8.cString, in: folder)
    return status?.identity == identity ? resolved : nil
  }

  package func shown(_ path: FolderPath) -> String { path.isEmpty ? self.path : "\(self.path)/\(path.pathText)" }

  /// Opens the folder that holds this path. `beforeStep` is called for each folder on the way.
  func place(_ path: FolderPath, beforeStep: (Int32, [CChar]) -> Void = { _, _ in }) throws(SystemError) -> Place {
    let place = Place(path.isEmpty ? ".".utf8.cString : path.lastName.cString, in: descriptor)
    for name in path.split(separator: slash).dropLast() {
      let text = name.cString
      beforeStep(place.folder, text)
      let next = openat(place.folder, text, Self.passingFlags)
      guard next >= 0 else { throw SystemError() }
      own.withLock { if $0.countsPassing { $0.opens?[FolderPath(path[..<name.endIndex]), default: 0] += 1 } }
      if place.ownsFolder { close(place.folder) }
      (place.folder, place.ownsFolder) = (next, true)
    }
    return place
  }

  package func status(_ path: FolderPath) throws(SystemError) -> stat {
    let place = try place(path)
    defer { extendLifetime(place) }
    return try stat(place.name, in: place.folder)
  }

  /// False if something is at this path, or if that cannot be found out.
  package func lacks(_ path: FolderPath) -> Bool {
    do { _ = try status(path) } catch { return error.isAbsence }
    return false
  }

  /// Opens a file or a folder for reading. Its access time stays as it is, if that is permitted.
  func open(_ path: FolderPath, _ name: UnsafePointer<CChar>, in folder: Int32, flags: Int32 = 0) throws(SystemError)
    -> Int32
  {
    let flags = flags | O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK
    var opened = openat(folder, name, flags | keepsAccessTime)
    if opened < 0, errno == EPERM { opened = openat(folder, name, flags) }
    guard opened >= 0 else { throw SystemError() }
    own.withLock { $0.opens?[path, default: 0] += 1 }
    return opened
  }

  func open(_ path: FolderPath, flags: Int32 = 0) throws(SystemError) -> Int32 {
    let place = try place(path)
    defer { extendLifetime(place) }
    return try open(path, place.name, in: place.folder, flags: flags)
  }

  func list(_ path: FolderPath) throws(SystemError) -> FolderListing {
    try FolderListing(open(path, flags: O_DIRECTORY))
  }

  /// The first bytes of a file.
  package func head(of path: FolderPath, maxBytes: Int) throws(SystemError) -> [UInt8] {
    let file = try open(path)
    defer { close(file) }
    return [UInt8](unsafeUninitializedCapacity: maxBytes) { $1 = max(0, read(file, $0.baseAddress, maxBytes)) }
  }

  /// Whether this folder is another mount or subvolume.
  func isMount(_ name: UnsafePointer<CChar>, in folder: Int32, _ status: stat) -> Bool {
    status.identity.device != identity.device || leasehold_is_mount(folder, name) != 0
  }

  func times(of status: stat) -> FileTimes {
    var times = status.times
    if hasUnlinks.load(ordering: .relaxed), let unlink = own.withLock({ $0.unlinks[status.identity.inode] }),
      times.changed <= unlink.at
    {
      times.changed = unlink.before
      times.unpacked = min(times.unpacked, unlink.before)
    }
    undoOwnRead(of: status, in: &times)
    noteFutureTimes(in: &times)
    return times
  }

  /// A file server dates its files by its own clock, so nothing is known about those.
  func noteFutureTimes(in times: inout FileTimes) {
    if mount.isLocal { times.noteFutureTimes(at: wallMilliseconds(), hasLeases: hasLeases) }
  }

  /// Whether this process would give the file a new access time by reading it.
  func wouldTraceRead(of path: FolderPath, _ status: stat) -> Bool {
    guard !status.canBeReadWithoutTrace, status.isFile, mount.recording != .never else { return false }
    let hasReadOfToday =
      status.times.isReadSinceChange && wallMilliseconds() - status.times.accessed < FileTimes.dayMilliseconds
    let isReadOnly = (space?.f_flag ?? 0) & UInt(ST_RDONLY) != 0
    if mount.recording == .daily && hasReadOfToday || isReadOnly { return false }
    // A capability may stand in for the owner's rights.
    do { close(try open(path, flags: keepsAccessTime)) } catch { return error.code == EPERM }
    return false
  }

  /// Call it after a link of this file was moved or removed.
  func didUnlink(_ status: stat) {
    guard status.isFile, status.st_nlink > 1 else { return }
    let unlink = (times(of: status).changed, wallMilliseconds())
    hasUnlinks.store(true, ordering: .relaxed)
    own.withLock { own in
      if own.unlinks.count >= Self.maxUnlinks { own.unlinks = [:] }
      own.unlinks[status.identity.inode] = unlink
    }
  }

  /// Gives a file of Leasehold's to those who may write to the root, so that their `du`, `tar` and `rm -rf` work. Where the system
  /// refuses that, the file stays as it is.
  func shareWithWriters(_ file: Int32, ownerMode: mode_t) {
    guard let model = try? status([]) else { return }
    if fchown(file, model.st_uid, model.st_gid) != 0 { fchown(file, .max, model.st_gid) }
    let groupMode = model.st_mode & S_IWGRP == 0 ? 0 : ownerMode >> 3
    let othersMode = model.st_mode & S_IWOTH == 0 ? 0 : ownerMode >> 6
    // In a folder such as /tmp, the users do not trust each other.
    let isSticky = model.st_mode & S_ISVTX != 0
    fchmod(file, isSticky ? ownerMode : ownerMode | groupMode | othersMode)
  }

  package var space: statvfs? {
    var space = statvfs()
    return fstatvfs(descriptor, &space) == 0 ? space : nil
  }

  /// Makes btrfs and XFS release the blocks of deleted files now. If it fails, they do so later.
  package func syncDisk() {
    guard mount.releaseMilliseconds > 0 else { return }
    DiskSyncs.shared.run(on: mount.pool) { leasehold_sync_disk(self.descriptor) }
  }

  /// A sync costs the writers time, so it comes only when they may have used half of the minimum free space unseen.
  package func revealUnwrittenBytes(floorBytes: Int64) {
    guard floorBytes > 0, case let hiddenBytes = mount.maxHiddenBytes, hiddenBytes > 0, let space else { return }
    if space.freeBytes - hiddenBytes < floorBytes / 2 { syncDisk() }
  }
}
