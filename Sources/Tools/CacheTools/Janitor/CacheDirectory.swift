import CFolders
import CacheToolsCore
import Glibc
import HostSupport

/// A cache's directory, with the operations that the janitor may use. Every path is opened from the directory down, one
/// component at a time, without following a symbolic link, so that nothing outside can be reached.
package final class CacheDirectory {
  package enum Removal: Hashable, Sendable {
    case moved(bytes: Int64, inodes: Int64)
    /// The disk had no room to move it, so it is deleted for good.
    case unlinked(bytes: Int64)
    case absent
    /// It has been used since the last use that the eviction knows of.
    case used
    /// It may be in use. That is decided later.
    case busy
    /// It exists, but is not an entry by the folder's rules.
    case leftOut(String)
    /// A link or a folder is in the way. The janitor never removes these.
    case refused(String)
    case failed(String)
  }

  package enum Restoration: Hashable, Sendable {
    case restored
    /// The file has already been unlinked, or was never moved.
    case notInTrash
    /// A newer file has taken its place. The old one stays in the trash.
    case replaced
    case failed(String)
  }

  package static let trashName = JanitorLayout.trashName
  static let directoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC
  /// Linux's O_PATH. A folder that is opened in this way does not count as listed.
  static let passingFlags = 0o10_000_000 | directoryFlags

  package let path: String
  let root: Int32
  /// Negative if the directory is only read.
  let trash: Int32
  let device: dev_t

  /// `path` itself may be a link. The trash folder is created if it is missing, unless the directory is only read.
  package init(path: String, isReadOnly: Bool = false) throws(JanitorError) {
    self.path = path
    let root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard root >= 0 else { throw .directory(path, describe(errno)) }
    var (status, trash): (stat, Int32) = (stat(), -1)
    if fstat(root, &status) == 0, !isReadOnly, mkdirat(root, Self.trashName, 0o700) == 0 || errno == EEXIST {
      trash = openat(root, Self.trashName, Self.directoryFlags)
    }
    guard isReadOnly || trash >= 0 else {
      let hint = errno == EROFS ? "; under systemd, add ReadWritePaths=\(path) to the unit" : ""
      let reason = describe(errno) + hint
      close(root)
      throw .directory("\(path)/\(Self.trashName)", reason)
    }
    (self.root, self.trash, device) = (root, trash, status.st_dev)
  }

  deinit {
    if trash >= 0 { close(trash) }
    close(root)
  }

  /// Moves a file or a directory into the trash under `name`.
  /// - Parameter judge: takes the last look. It returns `moved` with the size if it may go, and otherwise the reason why not.
  func remove(_ components: [[UInt8]], as name: String, judge: (stat) -> Removal) -> Removal {
    withParent(of: components) { parent, file in
      switch look(parent, file) {
      case .failure(let code): return code == ENOENT ? .absent : .failed(describe(code))
      case .success(let status):
        if status.isFile, status.times.written > wallMilliseconds() {
          // The clock was set back. The file counts as written now, and gets the current time. Otherwise it would be newer for ever.
          if trash >= 0 { markAsWrittenNow(parent, file) }
          return .used
        }
        let verdict = judge(status)
        guard case .moved = verdict, trash >= 0 else { return verdict }
        return move(status, parent, file, to: name) ?? verdict
      }
    } orElse: { code in
      switch code {
      case ENOENT: .absent
      case ELOOP, ENOTDIR: .refused("a folder on its way is a link or a file")
      default: .failed(describe(code))
      }
    }
  }

  /// Nil if it is in the trash afterwards.
  private func move(_ status: stat, _ parent: Int32, _ file: UnsafePointer<CChar>, to name: String) -> Removal? {
    // Moving a directory writes its `..`.
    if status.isFolder, status.st_mode & S_IWUSR == 0 { allowWrites(parent, file, status) }
    if renameat(parent, file, trash, name) == 0 { return confirm(status, parent, file, name) }
    let code = errno
    switch code {
    case ENOENT:
      if case .success = look(parent, file) { return .failed("\(Self.trashName) is gone") }
      return .absent
    // The trash may need another block for the name.
    case ENOSPC, EDQUOT:
      do { return .unlinked(bytes: try destroy(file, in: parent, status)) } catch { return .failed(describe(code)) }
    case EXDEV, EBUSY:
      return .refused("it is on another mount than the cache's directory: give that mount a cache of its own")
    default: return .failed(describe(code))
    }
  }

  /// Checks that what is in the trash is what was meant. A newer file may have taken its name before the move, and is put
  /// back.
  private func confirm(_ meant: stat, _ parent: Int32, _ file: UnsafePointer<CChar>, _ name: String) -> Removal? {
    guard case .success(let moved) = look(trash, name) else { return .failed("lost in the trash") }
    if moved.st_ino == meant.st_ino, moved.times.modified == meant.times.modified { return nil }
    switch putBack(name, as: file, in: parent) {
    case .failed(let reason): return .failed("cannot be put back: \(reason)")
    // Yet another file is there, which is the newest one.
    case .replaced: _ = try? discard(name)
    case .restored, .notInTrash: break
    }
    return .used
  }

  /// Puts a file back from the trash. Never replaces another one. Its folder may have become empty and been removed.
  package func restore(_ components: [[UInt8]], from name: String) -> Restoration {
    guard case .success = look(trash, name) else { return .notInTrash }
    makeFolders(for: components)
    return withParent(of: components) {
      putBack(name, as: $1, in: $0)
    } orElse: {
      .failed(describe($0))
    }
  }

  /// A link, unlike a rename, is refused for another user's file (fs.protected_hardlinks). But NFS has no rename that
  /// spares an existing name.
  private func putBack(_ name: String, as file: UnsafePointer<CChar>, in parent: Int32) -> Restoration {
    if leasehold_rename_new(trash, name, parent, file) == 0 { return .restored }
    if errno == EINVAL || errno == ENOSYS {
      if linkat(trash, name, parent, file, 0) == 0 {
        return unlinkat(trash, name, 0) == 0 ? .restored : .failed(describe(errno))
      }
      if errno != EEXIST {
        if case .success = look(parent, file) { return .replaced }
        if renameat(trash, name, parent, file) == 0 { return .restored }
      }
    }
    return errno == EEXIST ? .replaced : .failed(describe(errno))
  }

  /// Whether a file of this name is in the trash. An earlier run or an earlier delivery has then moved it there.
  package func hasTrashed(_ name: String) -> Bool { if case .success = look(trash, name) { true } else { false } }

  /// Whether a regular file, or else a directory, certainly exists at this path.
  package func holds(_ components: [[UInt8]], asDirectory: Bool = false) -> Bool {
    withParent(of: components) { parent, file in
      if case .success(let status) = look(parent, file) { asDirectory ? status.isFolder : status.isFile } else { false }
    } orElse: { _ in
      false
    }
  }

  /// Whether anything exists at this path. Also true if that cannot be found out.
  package func hasFile(_ components: [[UInt8]]) -> Bool {
    withParent(of: components) { parent, file in
      if case .failure(let code) = look(parent, file) { return code != ENOENT }
      return true
    } orElse: { code in
      code != ENOENT
    }
  }

  /// Opens the folder that contains the file. `body` gets it with the file's name.
  func withParent<Result>(
    of components: [[UInt8]], _ body: (Int32, UnsafePointer<CChar>) -> Result, orElse: (Int32) -> Result
  ) -> Result {
    var folder = root
    defer { if folder != root { close(folder) } }
    for component in components.dropLast() {
      let next = withName(component) { openat(folder, $0, Self.passingFlags) }
      let code = errno
      guard next >= 0 else { return orElse(code) }
      if folder != root { close(folder) }
      folder = next
    }
    guard let last = components.last else { return orElse(ENOENT) }
    return withName(last) { body(folder, $0) }
  }

  func withName<Result>(_ component: [UInt8], _ body: (UnsafePointer<CChar>) -> Result) -> Result {
    (component + [0]).withUnsafeBytes { body($0.baseAddress!.assumingMemoryBound(to: CChar.self)) }
  }

  enum Look {
    case success(stat)
    case failure(Int32)
  }

  func look(_ folder: Int32, _ name: UnsafePointer<CChar>) -> Look {
    var status = stat()
    return fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) == 0 ? .success(status) : .failure(errno)
  }

  private func markAsWrittenNow(_ parent: Int32, _ file: UnsafePointer<CChar>) {
    let times = [timespec(tv_sec: 0, tv_nsec: Self.omitted), timespec(tv_sec: 0, tv_nsec: Self.present)]
    // If this is not permitted, the file is checked again the next time that its entry expires.
    _ = utimensat(parent, file, times, AT_SYMLINK_NOFOLLOW)
  }

  // UTIME_NOW and UTIME_OMIT, which are macros that Swift does not see.
  private static let present = (1 << 30) - 1
  private static let omitted = (1 << 30) - 2
}
