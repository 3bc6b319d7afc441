import Glibc

/// The member to which a data directory belongs.
package struct MemberIdentity: Hashable, Sendable {
  package var clusterID: UInt64
  package var memberID: UInt64
  package var name: String

  package init(clusterID: UInt64, memberID: UInt64, name: String) {
    self.clusterID = clusterID
    self.memberID = memberID
    self.name = name
  }
}

/// A member's files on disk, locked by one process: `<data-dir>/member` with `wal`, `state`, `VERSION`, `IDENTITY`,
/// `ORIGIN` and `LOCK`. Directories have mode 0700, files 0600. The locks are flock's, so they end with the process,
/// however it ends. `wal` may be a link to another directory.
package final class DataDirectory: Sendable {
  package static let version = "leasehold 2"
  /// Linux's FS_IOC_GETFLAGS, FS_IOC_SETFLAGS and FS_NOCOW_FL.
  private static let getFlagsRequest: UInt = 0x8008_6601
  private static let setFlagsRequest: UInt = 0x4008_6602
  private static let noCopyOnWriteFlag = 0x80_0000

  package let path: String
  package var memberPath: String { "\(path)/member" }
  package var walPath: String { "\(memberPath)/wal" }
  package var statePath: String { "\(memberPath)/state" }
  /// nil until `establish` has been called for the first time.
  package let recordedIdentity: MemberIdentity?
  private let lockDescriptors: [Int32]

  /// Creates the directory if it is missing, takes the lock, checks the version and reads the identity.
  /// - Parameter walDirectory: the directory for the log; nil: the existing one, or `wal` in the data directory.
  package static func open(path: String, walDirectory: String? = nil) throws(StorageError) -> DataDirectory {
    let member = "\(path)/member"
    if Paths.exists(restoringPath(in: path)), !isEstablished(at: path) { throw .unfinishedRestore(path: path) }
    do throws(DiskFailure) {
      try Paths.createDirectories(path)
      try POSIXDisk().createDirectory(member)
      try POSIXDisk().syncDirectory(path)
      // An earlier process may have created the directory and ended before this sync.
      if !Paths.exists("\(member)/VERSION") { try POSIXDisk().syncDirectory(Paths.parent(of: path)) }
    } catch {
      throw .io(error)
    }
    let descriptor = try lock("\(member)/LOCK", directory: path)
    do throws(StorageError) {
      try settleVersion(member)
      let identity = try readIdentity(member)
      let log = try LogPlace(memberPath: member, dataDirectory: path).settle(in: walDirectory)
      for folder in [member, "\(member)/wal", "\(member)/state"] { avoidCopyOnWrite(in: folder) }
      return DataDirectory(
        path: path, identity: identity, lockDescriptors: [descriptor] + (log.map { [$0] } ?? []))
    } catch {
      releaseLock(descriptor)
      throw error
    }
  }

  /// Btrfs needs new blocks for each overwrite, so the reserves of the log and the state would be of no use on a full disk.
  /// New files and folders inherit the attribute. The log and the state have checksums of their own.
  private static func avoidCopyOnWrite(in folder: String) {
    let descriptor = openFile(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    defer { _ = closeFile(descriptor) }
    var flags = 0
    guard ioctl(descriptor, getFlagsRequest, &flags) == 0, flags & noCopyOnWriteFlag == 0 else { return }
    flags |= noCopyOnWriteFlag
    // Other file systems refuse it.
    _ = ioctl(descriptor, setFlagsRequest, &flags)
  }

  /// Whether the directory already belongs to a member. Does not take the lock.
  package static func isEstablished(at path: String) -> Bool { Paths.exists("\(path)/member/IDENTITY") }

  private init(path: String, identity: MemberIdentity?, lockDescriptors: [Int32]) {
    self.path = path
    self.recordedIdentity = identity
    self.lockDescriptors = lockDescriptors
  }

  /// Writes the identity into a new directory, or compares it with the existing one.
  package func establish(_ identity: MemberIdentity) throws(StorageError) {
    guard let found = recordedIdentity else { return try write(identity) }
    let fields: [(String, String, String)] = [
      ("cluster", hex(found.clusterID), hex(identity.clusterID)),
      ("member", hex(found.memberID), hex(identity.memberID)),
      ("member name", found.name, identity.name),
    ]
    for (field, found, expected) in fields where found != expected {
      throw .identityMismatch(path: path, field: field, found: found, expected: expected)
    }
  }

  /// The folder of a restore that is under way, or was interrupted.
  package static func restoringPath(in path: String) -> String { "\(path)/restoring" }

  /// The file with the revision at which the directory was made from a snapshot.
  package static func restoreNotePath(in path: String) -> String { "\(path)/member/RESTORED" }

  package func noteRestore(revision: Int64) throws(StorageError) {
    try Self.replaceFile(Self.restoreNotePath(in: path), with: "\(revision)\n")
  }

  /// The size of all log files, to show progress. 0 if they cannot be examined; reading them reports the error.
  package var logBytes: Int64 {
    guard let names = try? POSIXDisk().list(walPath) else { return 0 }
    return names.reduce(0) { sum, name in
      var status = stat()
      return stat("\(walPath)/\(name)", &status) == 0 ? sum + Int64(status.st_size) : sum
    }
  }

  /// Releases the locks. Also done by the end of the process.
  package func close() {
    for descriptor in lockDescriptors { releaseLock(descriptor) }
  }

  private func write(_ identity: MemberIdentity) throws(StorageError) {
    let file = "\(memberPath)/IDENTITY"
    guard !identity.name.utf8.contains(where: { $0 < 0x20 || $0 == 0x7f }) else {
      throw .corruptIdentity(file: file, reason: "a member's name must not contain control characters")
    }
    let text = "cluster \(hex(identity.clusterID))\nmember \(hex(identity.memberID))\nname \(identity.name)\n"
    try Self.replaceFile(file, with: text)
  }

  private static func readIdentity(_ member: String) throws(StorageError) -> MemberIdentity? {
    let file = "\(member)/IDENTITY"
    guard let text = try readFile(file) else { return nil }
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard lines.count == 4, lines[3].isEmpty,
      let cluster = field("cluster ", lines[0]).flatMap({ UInt64($0, radix: 16) }),
      let memberID = field("member ", lines[1]).flatMap({ UInt64($0, radix: 16) }),
      let name = field("name ", lines[2])
    else {
      throw .corruptIdentity(file: file, reason: "it does not consist of the three lines cluster, member and name")
    }
    return MemberIdentity(clusterID: cluster, memberID: memberID, name: String(name))
  }

  private static func field(_ label: String, _ line: Substring) -> Substring? {
    line.hasPrefix(label) ? line.dropFirst(label.count) : nil
  }

  /// Writes the version into a new directory. A directory with content but without a version belongs to another
  /// program.
  private static func settleVersion(_ member: String) throws(StorageError) {
    let file = "\(member)/VERSION"
    guard let text = try readFile(file) else {
      // etcd has `wal` and `snap`.
      for name in ["wal", "snap", "state"] {
        if let first = try content("\(member)/\(name)").min() {
          throw .foreignDirectory(path: member, reason: "it has \(name)/\(first) and no VERSION file")
        }
      }
      return try replaceFile(file, with: version + "\n")
    }
    let found = text.hasSuffix("\n") ? String(text.dropLast()) : text
    if found != version {
      throw .otherVersion(path: file, found: "\"\(found.prefix(40))\"", supported: "\"\(version)\"")
    }
  }

  /// The names in a directory; empty when it does not exist.
  private static func content(_ path: String) throws(StorageError) -> [String] {
    do throws(DiskFailure) {
      return try POSIXDisk().list(path)
    } catch {
      if error.code == ENOENT { return [] }
      throw .io(error)
    }
  }

  /// Takes the lock. If it is held, the error names the process that holds it.
  private static func lock(_ file: String, directory: String) throws(StorageError) -> Int32 {
    let descriptor = openFile(file, O_RDWR | O_CREAT | O_CLOEXEC)
    guard descriptor >= 0 else { throw .io(DiskFailure(operation: "open", path: file, code: errno)) }
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      let code = errno
      let holder = holder(descriptor)
      _ = closeFile(descriptor)
      if code == EWOULDBLOCK { throw .locked(path: directory, process: holder) }
      throw .io(DiskFailure(operation: "lock", path: file, code: code))
    }
    noteHolder(descriptor)
    return descriptor
  }

  /// Overwrites the first line in place: a full disk may not give a block back that the file has freed. The number only serves
  /// the message for a second process, which names none if the file is empty.
  private static func noteHolder(_ descriptor: Int32) {
    let text = Array("\(getpid())\n".utf8)
    let isWritten = pwrite(descriptor, text, text.count, 0) == text.count
    _ = ftruncate(descriptor, isWritten ? off_t(text.count) : 0)
  }

  private static func holder(_ descriptor: Int32) -> Int32? {
    var buffer = [UInt8](repeating: 0, count: 32)
    let count = pread(descriptor, &buffer, buffer.count, 0)
    guard count > 0 else { return nil }
    return Int32(String(decoding: buffer[..<count].prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self))
  }

  static func readFile(_ path: String) throws(StorageError) -> String? {
    do throws(DiskFailure) {
      let file = try POSIXDisk().open(path, create: false)
      defer { file.close() }
      return String(decoding: try file.readAll(), as: UTF8.self)
    } catch {
      if error.code == ENOENT { return nil }
      throw .io(error)
    }
  }

  static func replaceFile(_ path: String, with text: String) throws(StorageError) {
    try replaceFile(path) { _ in text }
  }

  /// Atomic: after a crash the file has either its old content or the new.
  /// - Parameter content: receives the path of the new, empty file.
  static func replaceFile(_ path: String, content: (String) throws(DiskFailure) -> String) throws(StorageError) {
    let disk = POSIXDisk()
    do throws(DiskFailure) {
      let file = try disk.open(path + temporarySuffix, create: true)
      defer { file.close() }
      try file.write(Array(try content(path + temporarySuffix).utf8), at: 0)
      try file.sync()
      try disk.rename(path + temporarySuffix, to: path)
      try disk.syncDirectory(Paths.parent(of: path))
    } catch {
      unlink(path + temporarySuffix)
      throw .io(error)
    }
  }
}

private func hex(_ value: UInt64) -> String { String(value, radix: 16) }
