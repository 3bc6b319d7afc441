import Glibc

/// A log outside of its data directory (`--wal-dir`). `member/wal` is then a link to that directory, so that offline
/// tools and later starts without the setting find it in the usual place.
///
/// The directory must be empty when the link is created. A crash leaves an empty directory, with or without the link;
/// the next start continues from either.
struct LogPlace {
  private let link: String
  private let memberPath: String
  private let dataDirectory: String

  /// - Parameter memberPath: the member's directory in the data directory, which must be locked.
  init(memberPath: String, dataDirectory: String) {
    self.memberPath = memberPath
    self.dataDirectory = dataDirectory
    link = "\(memberPath)/wal"
  }

  /// Ensures that the log is in `folder`, and locks that directory: the data directory's lock would not keep another
  /// member out of it. nil keeps the current location and follows an existing link.
  /// - Returns: the descriptor that holds the lock; nil for a log in the data directory.
  func settle(in folder: String?) throws(StorageError) -> Int32? {
    let found = target()
    guard let folder else {
      guard let found else { return nil }
      return try lock(found)
    }
    if let found {
      // If the link's target is missing, report that.
      guard let place = absolute(found) else { return try lock(found) }
      guard absolute(folder) == place else {
        throw .otherLogPlace(path: dataDirectory, found: found, given: folder)
      }
      return try lock(found)
    }
    // The member has no log yet, or its log is in the data directory: rmdir removes only an empty directory.
    if Paths.exists(link), rmdir(link) != 0 {
      throw .otherLogPlace(path: dataDirectory, found: link, given: folder)
    }
    do throws(DiskFailure) {
      try Paths.createDirectories(folder)
      guard let place = absolute(folder) else { throw DiskFailure(operation: "find", path: folder, code: errno) }
      return try make(place)
    } catch {
      throw .io(error)
    }
  }

  private func make(_ place: String) throws(DiskFailure) -> Int32 {
    let descriptor = try open(place)
    // A new file system contains `lost+found`.
    guard try POSIXDisk().list(place).allSatisfy({ $0 == "lost+found" }) else {
      _ = closeFile(descriptor)
      throw DiskFailure(operation: "begin a log in", path: place, code: ENOTEMPTY)
    }
    guard symlink(place, link) == 0 else {
      let code = errno
      releaseLock(descriptor)
      throw DiskFailure(operation: "link", path: link, code: code)
    }
    try POSIXDisk().syncDirectory(memberPath)
    return descriptor
  }

  private func lock(_ place: String) throws(StorageError) -> Int32 {
    do throws(DiskFailure) { return try open(place) } catch { throw .io(error) }
  }

  private func open(_ place: String) throws(DiskFailure) -> Int32 {
    let descriptor = openFile(place, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw DiskFailure(operation: "open the log's directory", path: place, code: errno) }
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      let code = errno
      _ = closeFile(descriptor)
      throw DiskFailure(operation: "lock the log's directory", path: place, code: code)
    }
    return descriptor
  }

  /// The link's target, even if it does not exist; nil when there is no link.
  private func target() -> String? {
    var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
    let count = readlink(link, &buffer, buffer.count - 1)
    guard count > 0 else { return nil }
    let path = String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    // A link that was created by hand may be relative.
    return path.hasPrefix("/") ? path : "\(memberPath)/\(path)"
  }

  /// nil when the path does not exist.
  private func absolute(_ path: String) -> String? {
    guard let resolved = realpath(path, nil) else { return nil }
    defer { free(resolved) }
    return String(cString: resolved)
  }
}
