import FolderCore
import Glibc
import SystemCalls

/// A tool's own locks, held until this object ends. They are never waited for.
final class ToolLocks {
  /// Linux's F_OFD_GETLK and F_OFD_SETLK, which the C library defines for GNU sources only.
  private static let (getLock, setLock): (Int32, Int32) = (36, 37)

  private var files: [Int32] = []

  /// Nil if one of them is taken. A tool that has not made its lock file does not hold it.
  init?(_ paths: [FolderPath], in root: FolderRoot) throws(SystemError) {
    for path in paths.flatMap({ $0.contains(FolderRoot.star) ? root.paths(matching: $0, in: []) : [$0] }) {
      do { files.append(try root.open(path)) } catch { if error.isAbsence { continue } else { throw error } }
      guard files.last.map(Self.take) == true else { return nil }
    }
  }

  deinit {
    // A child process that is just being started has the descriptor too, so closing it may not end the locks.
    var none = flock()
    none.l_type = Int16(F_UNLCK)
    for file in files { _ = (fcntl(file, Self.setLock, &none), flock(file, LOCK_UN), close(file)) }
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
