import CLMDB
import Glibc
import LogStorage
import Primitives
import Synchronization

/// An open LMDB environment. It is closed when the engine and every archive have released it.
///
/// `@unchecked Sendable`, because everything is set at the start. LMDB itself allows one write transaction at a time
/// (on the engine's thread) and concurrent read transactions on any thread (`MDB_NOTLS` ties them to their object, not
/// to a thread).
final class Environment: @unchecked Sendable {
  let handle: OpaquePointer
  /// The data file, for messages; after a rename, its new name.
  let path: String
  /// The message for the operator if the map cannot be read; see `FaultGuard`.
  let faultMessage: FaultMessage
  private(set) var databases: [MDB_dbi] = []
  let mapBytes: Int
  private let file: FileIdentity

  /// Opens an existing file.
  static func open(path: String, mapBytes: Int, unsafeNoSync: Bool) throws(StorageError) -> Environment {
    let environment = try Environment(
      path: path, shownPath: path, flags: unsafeNoSync ? UInt32(MDB_NOSYNC) : 0, mapBytes: mapBytes, creating: false)
    try environment.openDatabases(creating: false)
    return environment
  }

  /// Opens a file that no process is writing, without changing any other file.
  static func openForReading(path: String, mapBytes: Int) throws(StorageError) -> Environment {
    let environment = try Environment(
      path: path, shownPath: path, flags: UInt32(MDB_RDONLY | MDB_NOLOCK), mapBytes: mapBytes, creating: false)
    try environment.openDatabases(creating: false)
    return environment
  }

  /// Creates a new file with empty databases. It does not sync until `beginSyncing`.
  /// - Parameter shownPath: the file's final name, for messages.
  static func create(path: String, shownPath: String, mapBytes: Int) throws(StorageError) -> Environment {
    let environment = try Environment(
      path: path, shownPath: shownPath, flags: UInt32(MDB_NOSYNC), mapBytes: mapBytes, creating: true)
    try environment.openDatabases(creating: true)
    return environment
  }

  private init(
    path: String, shownPath: String, flags: UInt32, mapBytes: Int, creating: Bool
  ) throws(StorageError) {
    self.path = shownPath
    if !creating { try Self.checkHead(of: path) }
    if let known = FileIdentity(path: path), OpenFiles.contains(known) {
      // LMDB's locks belong to the process: a second environment for the same file would release the locks of the
      // first.
      throw .locked(path: path, process: getpid())
    }
    (handle, self.mapBytes) = try Self.openHandle(path: path, flags: flags, mapBytes: mapBytes)
    guard let identity = FileIdentity(path: path) else {
      mdb_env_close(handle)
      throw .io(DiskFailure(operation: "inspect", path: path, code: errno))
    }
    file = identity
    OpenFiles.insert(file)
    faultMessage = FaultMessage(path: shownPath)
    mdb_env_set_userctx(handle, UnsafeMutableRawPointer(mutating: faultMessage.text))
    mdb_env_set_assert(handle) { environment, _ in FaultMessage.write(mdb_env_get_userctx(environment)) }
  }

  deinit {
    // Under the lock: as soon as a deleted file is closed, a new file may get its inode.
    OpenFiles.remove(file) { mdb_env_close(handle) }
  }

  private static func openHandle(
    path: String, flags: UInt32, mapBytes: Int
  ) throws(StorageError) -> (OpaquePointer, mapBytes: Int) {
    var mapBytes = mapBytes
    while true {
      var created: OpaquePointer?
      var code = mdb_env_create(&created)
      guard code == MDB_SUCCESS, let handle = created else { throw failure(code, "open", path) }
      // One more for `runs`.
      mdb_env_set_maxdbs(handle, UInt32(Database.allCases.count + 1))
      mdb_env_set_maxreaders(handle, EngineLimits.maxReaders)
      mdb_env_set_mapsize(handle, mapBytes)
      code = mdb_env_open(handle, path, flags | UInt32(MDB_NOSUBDIR | MDB_NOTLS), 0o600)
      if code == MDB_SUCCESS { return (handle, mapBytes) }
      mdb_env_close(handle)
      guard code == ENOMEM, mapBytes / 2 >= EngineLimits.minimumMapBytes else { throw failure(code, "open", path) }
      mapBytes /= 2
    }
  }

  private static func checkHead(of path: String) throws(StorageError) {
    let head: FileHead
    let (isWhole, fileBytes): (Bool, Int)
    do {
      let file = try FileReader(path)
      fileBytes = try file.size()
      head = try FileHead(prefix: try file.read(FileHead.prefixBytes, at: 0))
      isWhole = try ShortFile.isSound(file, head, fileBytes: fileBytes)
    } catch let error as DiskFailure {
      throw .io(error)
    } catch DecodingFailure.unknownVersion(let version) {
      throw .otherVersion(path: path, found: "\(version) of LMDB", supported: "\(FileHead.dataVersion)")
    } catch {
      throw .corruptState(file: path, reason: "\(error)")
    }
    guard isWhole else {
      throw .corruptState(
        file: path, reason: "\(fileBytes) bytes where the head promises \(head.lastPage + 1) pages of \(head.pageBytes)"
      )
    }
  }

  private func openDatabases(creating: Bool) throws(StorageError) {
    try FaultGuard.inside(faultMessage) { () throws(StorageError) in try lookUpDatabases(creating: creating) }
  }

  private func lookUpDatabases(creating: Bool) throws(StorageError) {
    do throws(LMDBFailure) {
      let transaction = try begin(writing: creating)
      do throws(LMDBFailure) {
        for database in Database.allCases {
          databases.append(try transaction.openDatabase(database.name, flags: database.flags, creating: creating))
        }
      } catch {
        transaction.abort()
        throw error
      }
      try transaction.commit()
    } catch {
      throw storageError(error)
    }
  }

  /// - Parameter outer: a write transaction that takes over the changes when this one is committed.
  func begin(writing: Bool, inside outer: Transaction? = nil) throws(LMDBFailure) -> Transaction {
    var transaction: OpaquePointer?
    try check(
      mdb_txn_begin(handle, outer?.handle, writing ? 0 : UInt32(MDB_RDONLY), &transaction), "begin a transaction")
    return Transaction(handle: transaction!, databases: databases)
  }

  func sync() throws(LMDBFailure) { try check(mdb_env_sync(handle, 1), "sync") }

  /// Makes all unsynced writes durable, and every later commit too.
  func beginSyncing() throws(LMDBFailure) {
    try sync()
    try check(mdb_env_set_flags(handle, UInt32(MDB_NOSYNC), 0), "sync")
  }

  /// The sizes according to a read transaction. Free pages are summed from the counts at the start of the free list's
  /// records.
  func sizes(seenBy transaction: Transaction) throws(LMDBFailure) -> EngineSizes {
    let freeList: MDB_dbi = 0
    let cursor = try Cursor(transaction: transaction.handle, database: freeList)
    defer { cursor.close() }
    var freePages: UInt64 = 0
    var replacedPages: UInt64 = 0
    var entry = try cursor.move(MDB_FIRST)
    while let (key, record) = entry {
      guard record.count >= 8 else { throw LMDBFailure(code: MDB_CORRUPTED, operation: "read the free list") }
      let count = record.loadUnaligned(as: UInt64.self)
      freePages &+= count
      if word(key) == transaction.id { replacedPages = count }
      entry = try cursor.move(MDB_NEXT)
    }
    var info = MDB_envinfo()
    try check(mdb_env_info(handle, &info), "inspect")
    var statistics = MDB_stat()
    try check(mdb_env_stat(handle, &statistics), "inspect")
    guard freePages <= info.me_last_pgno else {
      throw LMDBFailure(code: MDB_CORRUPTED, operation: "read the free list")
    }
    let pageBytes = Int64(statistics.ms_psize)
    let usedBytes = Int64(info.me_last_pgno + 1) * pageBytes
    var status = stat()
    let fileBytes = fstat(descriptor, &status) == 0 ? Int64(status.st_size) : usedBytes
    return EngineSizes(
      fileBytes: fileBytes, inUseBytes: usedBytes - Int64(freePages) * pageBytes,
      replacedBytes: Int64(min(replacedPages, freePages)) * pageBytes)
  }

  /// Verifies the free list: with a damaged one, LMDB would overwrite pages in use. Each record is a count and that
  /// many page numbers in falling order; no page may occur twice.
  func checkFreeList(seenBy transaction: Transaction) throws(LMDBFailure) {
    let freeList: MDB_dbi = 0
    let damage = LMDBFailure(code: MDB_CORRUPTED, operation: "read the free list")
    var info = MDB_envinfo()
    try check(mdb_env_info(handle, &info), "inspect")
    var isFree = [Bool](repeating: false, count: info.me_last_pgno + 1)
    let cursor = try Cursor(transaction: transaction.handle, database: freeList)
    defer { cursor.close() }
    var entry = try cursor.move(MDB_FIRST)
    while let (_, record) = entry {
      guard record.count >= 8, record.loadUnaligned(as: UInt64.self) < UInt64(record.count / 8) else { throw damage }
      var above = UInt64(info.me_last_pgno) + 1
      for position in 1..<(Int(record.loadUnaligned(as: UInt64.self)) + 1) {
        let page = record.loadUnaligned(fromByteOffset: position * 8, as: UInt64.self)
        guard page > 1, page < above, !isFree[Int(page)] else { throw damage }
        isFree[Int(page)] = true
        above = page
      }
      entry = try cursor.move(MDB_NEXT)
    }
  }

  var descriptor: Int32 {
    var descriptor: mdb_filehandle_t = -1
    mdb_env_get_fd(handle, &descriptor)
    return descriptor
  }

  // MARK: Failures

  /// Whether a write failed for lack of space on the disk, in the quota or in the map. On a full disk LMDB reports a
  /// short write as an I/O error, so this checks whether the file system can allocate more.
  func isOutOfSpace(_ failure: LMDBFailure) -> Bool {
    switch failure.code {
    case ENOSPC, EDQUOT, MDB_MAP_FULL: return true
    case EIO:
      var status = stat()
      guard fstat(descriptor, &status) == 0 else { return false }
      let code = posix_fallocate(descriptor, status.st_size, off_t(EngineLimits.spaceProbeBytes))
      if code == 0 { ftruncate(descriptor, status.st_size) }
      return code == ENOSPC || code == EDQUOT
    default: return false
    }
  }

  /// Whether writing a head page has failed: LMDB then refuses every new transaction.
  var hasFailed: Bool {
    do {
      try begin(writing: false).abort()
      return false
    } catch {
      return true
    }
  }

  func outOfSpace(_ failure: LMDBFailure) -> StorageError {
    let isMap = failure.code == MDB_MAP_FULL
    return .io(
      DiskFailure(
        operation: isMap ? "grow beyond the \(mapBytes) bytes of address space" : failure.operation, path: path,
        code: failure.code == EDQUOT ? EDQUOT : ENOSPC))
  }

  /// The error for the operator, whatever the failure.
  func storageError(_ failure: LMDBFailure) -> StorageError {
    if isOutOfSpace(failure) { return outOfSpace(failure) }
    if failure.isDamage { return .corruptState(file: path, reason: failure.description) }
    return .io(DiskFailure(operation: failure.operation, path: path, code: failure.code > 0 ? failure.code : EIO))
  }

  private static func failure(_ code: Int32, _ operation: String, _ path: String) -> StorageError {
    switch code {
    case MDB_INVALID, MDB_CORRUPTED, MDB_VERSION_MISMATCH:
      .corruptState(file: path, reason: String(cString: mdb_strerror(code)))
    default: .io(DiskFailure(operation: operation, path: path, code: code > 0 ? code : EIO))
    }
  }
}

extension Transaction {
  func abort() { mdb_txn_abort(handle) }

  /// The transaction has ended afterwards, even if this throws.
  func commit() throws(LMDBFailure) { try check(mdb_txn_commit(handle), "commit") }
}

/// Identifies a file independently of its name.
private struct FileIdentity: Hashable {
  var device: dev_t
  var inode: ino_t

  init?(path: String) {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    device = status.st_dev
    inode = status.st_ino
  }
}

/// The files that this process has opened as environments.
private enum OpenFiles {
  private static let all = Mutex<Set<FileIdentity>>([])

  static func contains(_ file: FileIdentity) -> Bool { all.withLock { $0.contains(file) } }
  static func insert(_ file: FileIdentity) { _ = all.withLock { $0.insert(file) } }

  static func remove(_ file: FileIdentity, closing: () -> Void) {
    all.withLock { all in
      closing()
      all.remove(file)
    }
  }
}
