import FolderCore
import Glibc
import SystemCalls

/// A tool's own locks, held until this object ends. They are never waited for.
final class ToolLocks {
  /// Linux's F_OFD_GETLK and F_OFD_SETLK, which the C library defines for GNU sources only.
  private static let (getLock, setLock): (Int32, Int32) = (36, 37)

  private var files: [Int32] = []
  /// Set while it is this object's turn in the root.
  private var root: FolderRoot?

  /// Nil if one of them is taken. A tool that has not made its lock file does not hold it.
  init?(_ paths: [FolderPath], in root: FolderRoot) throws(SystemError) {
    guard !paths.isEmpty else { return }
    root.toolLockTurn.take()
    self.root = root
    for path in Self.files(paths, in: root) {
      do { files.append(try root.open(path)) } catch { if error.isAbsence { continue } else { throw error } }
      guard files.last.map(Self.take) == true else { return nil }
    }
  }

  static func files(_ paths: [FolderPath], in root: FolderRoot) -> [FolderPath] {
    paths.flatMap { $0.contains(FolderRoot.star) ? root.paths(matching: $0, in: []) : [$0] }
  }

  deinit {
    // A child process that is just being started has the descriptor too, so closing it may not end the locks.
    var none = flock()
    none.l_type = Int16(F_UNLCK)
    for file in files { _ = (fcntl(file, Self.setLock, &none), flock(file, LOCK_UN), close(file)) }
    root?.toolLockTurn.end()
  }

  /// Takes both kinds of lock, and returns false if another process has one. The file is open for reading only, because the
  /// kernel would report a write. A read lock keeps writers out as well.
  static func take(_ file: Int32) -> Bool {
    var (own, other) = (flock(), flock())
    (own.l_type, other.l_type) = (Int16(F_RDLCK), Int16(F_WRLCK))
    if fcntl(file, setLock, &own) != 0, errno == EAGAIN { return false }
    if fcntl(file, getLock, &other) == 0, other.l_type != F_UNLCK { return false }
    return flock(file, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK
  }
}

/// Lets one thread at a time hold a tool's locks in a folder. Entries share lock files, and a thread would otherwise take
/// another thread's lock for the tool's. The thread that has the turn may take it again.
final class ToolLockTurn: @unchecked Sendable {
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)

  init() {
    var attributes = pthread_mutexattr_t()
    pthread_mutexattr_init(&attributes)
    pthread_mutexattr_settype(&attributes, Int32(PTHREAD_MUTEX_RECURSIVE))
    pthread_mutex_init(mutex, &attributes)
    pthread_mutexattr_destroy(&attributes)
  }

  deinit {
    pthread_mutex_destroy(mutex)
    mutex.deallocate()
  }

  func take() { pthread_mutex_lock(mutex) }
  func end() { pthread_mutex_unlock(mutex) }
}
