import HostSupport

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#endif

/// A cache's directory, with the operations that the janitor may use. Every path is opened from the directory down, one
/// component at a time, without following a symbolic link, so that nothing outside can be reached.
package final class CacheDirectory {
  package enum Removal: Hashable, Sendable {
    case moved(bytes: Int64)
    /// The disk had no room to move it, so it is deleted for good.
    case unlinked(bytes: Int64)
    case absent
    /// The file was written after the given time, so it is not the one that was meant.
    case newer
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

  package struct TrashedFile: Hashable, Sendable {
    package var name: String
    package var bytes: Int64
    /// The time when it was moved, in milliseconds since 1970.
    package var movedAtMilliseconds: Int64
  }

  package static let trashName = JanitorLayout.trashName
  static let directoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC

  package let path: String
  let root: Int32
  let trash: Int32

  /// `path` itself may be a link. The trash folder is created if it is missing.
  package init(path: String) throws(JanitorError) {
    self.path = path
    let root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard root >= 0 else { throw .directory(path, describe(errno)) }
    if mkdirat(root, Self.trashName, 0o700) != 0, errno != EEXIST {
      let reason = describe(errno)
      close(root)
      throw .directory("\(path)/\(Self.trashName)", reason)
    }
    let trash = openat(root, Self.trashName, Self.directoryFlags)
    guard trash >= 0 else {
      let reason = describe(errno)
      close(root)
      throw .directory("\(path)/\(Self.trashName)", reason)
    }
    self.root = root
    self.trash = trash
  }

  deinit {
    close(trash)
    close(root)
  }

  /// Moves the file into the trash under `name`, unless it was modified after `newest` (milliseconds since 1970).
  package func remove(_ components: [[UInt8]], as name: String, newest: Int64, dryRun: Bool) -> Removal {
    withParent(of: components) { parent, file in
      switch look(parent, file) {
      case .failure(let code): return code == ENOENT ? .absent : .failed(describe(code))
      case .success(let status):
        guard status.st_mode & S_IFMT == S_IFREG else { return .refused("not a regular file") }
        switch LastWrite(modified: modifiedAt(status), changed: changedAt(status), now: wallMilliseconds()) {
        case .at(let time): guard time <= newest else { return .newer }
        case .inTheFuture:
          // Such a file counts as written now, and gets the current time. Otherwise it would be newer for ever.
          if !dryRun { markAsWrittenNow(parent, file) }
          return .newer
        }
        if dryRun { return .moved(bytes: size(status)) }
        guard renameat(parent, file, trash, name) == 0 else {
          let code = errno
          if code == ENOENT {
            if case .success = look(parent, file) { return .failed("\(Self.trashName) is gone") }
            return .absent
          }
          // The trash may need another block for the name.
          if code == ENOSPC || code == EDQUOT, unlinkat(parent, file, 0) == 0 { return .unlinked(bytes: size(status)) }
          return code == EXDEV ? .refused("on another file system than the cache's directory") : .failed(describe(code))
        }
        return confirm(status, parent, file, name)
      }
    } orElse: { code in
      switch code {
      case ENOENT: .absent
      case ELOOP, ENOTDIR: .refused("a folder on its way is a link or a file")
      default: .failed(describe(code))
      }
    }
  }

  /// Checks that the file in the trash is the one that was meant. A newer file may have taken its name before the move,
  /// and is put back.
  private func confirm(
    _ meant: stat, _ parent: Int32, _ file: UnsafePointer<CChar>, _ name: String
  ) -> Removal {
    guard case .success(let moved) = look(trash, name) else { return .failed("lost in the trash") }
    if moved.st_ino == meant.st_ino, modifiedAt(moved) == modifiedAt(meant) { return .moved(bytes: size(moved)) }
    // If yet another file is there, it is the newest one.
    if linkat(trash, name, parent, file, 0) == 0 || errno == EEXIST {
      unlinkat(trash, name, 0)
      return .newer
    }
    return .failed("cannot be put back: \(describe(errno))")
  }

  /// Puts a file back from the trash. Never replaces another one. Its folder may have become empty and been removed.
  package func restore(_ components: [[UInt8]], from name: String) -> Restoration {
    guard case .success = look(trash, name) else { return .notInTrash }
    makeFolders(for: components)
    return withParent(of: components) { parent, file in
      guard linkat(trash, name, parent, file, 0) == 0 else {
        return errno == EEXIST ? .replaced : .failed(describe(errno))
      }
      guard unlinkat(trash, name, 0) == 0 else { return .failed(describe(errno)) }
      return .restored
    } orElse: { code in
      .failed(describe(code))
    }
  }

  /// Whether a file of this name is in the trash. An earlier run or an earlier delivery has then moved it there.
  package func hasTrashed(_ name: String) -> Bool { if case .success = look(trash, name) { true } else { false } }

  /// Whether a regular file certainly exists at this path.
  package func holds(_ components: [[UInt8]]) -> Bool {
    withParent(of: components) { parent, file in
      if case .success(let status) = look(parent, file) { status.st_mode & S_IFMT == S_IFREG } else { false }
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

  /// Unlinks a file in the trash. Returns the number of bytes freed; nil if the file is not there, because it has been
  /// restored.
  package func discard(_ name: String) throws(JanitorError) -> Int64? {
    guard case .success(let status) = look(trash, name) else { return nil }
    guard unlinkat(trash, name, 0) == 0 else {
      if errno == ENOENT { return nil }
      throw .directory("\(path)/\(Self.trashName)/\(name)", describe(errno))
    }
    // Another hard link keeps the bytes.
    return status.st_nlink > 1 ? 0 : size(status)
  }

  /// Lists the files in the trash, including those of earlier runs.
  package func trashedFiles() throws(JanitorError) -> [TrashedFile] {
    let copy = openat(trash, ".", Self.directoryFlags)
    guard copy >= 0, let stream = fdopendir(copy) else {
      if copy >= 0 { close(copy) }
      throw .directory("\(path)/\(Self.trashName)", describe(errno))
    }
    defer { closedir(stream) }
    var files: [TrashedFile] = []
    while let entry = readdir(stream) {
      let name = withUnsafeBytes(of: entry.pointee.d_name) { bytes in
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
      }
      guard case .success(let status) = look(trash, name), status.st_mode & S_IFMT == S_IFREG else { continue }
      files.append(
        TrashedFile(
          name: name, bytes: size(status),
          movedAtMilliseconds: changedAt(status)))
    }
    return files
  }

  /// Opens the folder that contains the file. `body` gets it with the file's name.
  func withParent<Result>(
    of components: [[UInt8]], _ body: (Int32, UnsafePointer<CChar>) -> Result, orElse: (Int32) -> Result
  ) -> Result {
    var folder = root
    defer { if folder != root { close(folder) } }
    for component in components.dropLast() {
      let next = withName(component) { openat(folder, $0, Self.directoryFlags) }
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

  private func size(_ status: stat) -> Int64 { Int64(status.st_size) }

  private func modifiedAt(_ status: stat) -> Int64 { milliseconds(status.st_mtim) }

  func changedAt(_ status: stat) -> Int64 { milliseconds(status.st_ctim) }

  private func milliseconds(_ time: timespec) -> Int64 {
    Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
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

/// The time when a file was last written, as far as it is known.
package enum LastWrite: Hashable, Sendable {
  case at(Int64)
  case inTheFuture

  /// A modification time in the future was set by hand, or by a wrong clock. In that case, the kernel's time of the
  /// last change is more reliable. All times are in milliseconds since 1970.
  package init(modified: Int64, changed: Int64, now: Int64) {
    if modified <= now {
      self = .at(modified)
    } else {
      self = changed <= now ? .at(changed) : .inTheFuture
    }
  }
}
