import Glibc
import LogStorage

/// The folder in which a restore builds a member's files. It lies inside the data directory, which may be a mount point.
///
/// One rename moves the finished `member` out of it. After a crash before that, the folder is there and `member` is not: no
/// node starts in such a directory, and the next restore begins again.
package final class RestorePlace {
  package let target: String
  package var path: String { DataDirectory.restoringPath(in: target) }

  private let hasMadeTarget: Bool
  private var lock: Int32 = -1

  /// The data directory must not exist, or be empty, as for etcdutl. A new file system has `lost+found`.
  package init(in dataDirectory: String) throws(OfflineFailure) {
    target = Paths.withoutTrailingSlashes(dataDirectory)
    hasMadeTarget = !Paths.exists(target)
    let disk = POSIXDisk()
    try OfflineFailure.wrap { () throws(DiskFailure) in if hasMadeTarget { try disk.createDirectory(target) } }
    let names = try OfflineFailure.wrap { () throws(DiskFailure) in try disk.list(target) }
    if let other = names.sorted().first(where: { $0 != "lost+found" && "\(target)/\($0)" != path }) {
      throw OfflineFailure(
        "data directory \(target) is not empty, it has \(other): restore into a new or empty directory")
    }
    try OfflineFailure.wrap { () throws(DiskFailure) in
      try disk.createDirectory(path)
      try disk.syncDirectory(target)
    }
    lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard lock >= 0 else { throw OfflineFailure("\(DiskFailure(operation: "open", path: path, code: errno))") }
    guard flock(lock, LOCK_EX | LOCK_NB) == 0 else { throw OfflineFailure("another restore is writing to \(target)") }
    try OfflineFailure.wrap { () throws(DiskFailure) in
      for name in try disk.list(path) { try Self.removeTree("\(path)/\(name)") }
    }
  }

  deinit { if lock >= 0 { close(lock) } }

  /// Runs `fill`, which writes `member` into the folder, and then moves that to its place. After a failure, the data
  /// directory is as it was.
  package func build<Outcome>(_ fill: () throws -> Outcome) throws -> Outcome {
    do {
      let outcome = try fill()
      try OfflineFailure.wrap { () throws(DiskFailure) in try finish() }
      return outcome
    } catch let failure {
      do throws(DiskFailure) {
        try Self.removeTree(hasMadeTarget ? target : path)
      } catch {
        throw OfflineFailure("\(failure); and \(path) could not be removed: \(error)")
      }
      throw failure
    }
  }

  private func finish() throws(DiskFailure) {
    let disk = POSIXDisk()
    for folder in ["\(path)/member/state", "\(path)/member"] { try disk.syncDirectory(folder) }
    try disk.rename("\(path)/member", to: "\(target)/member")
    try disk.syncDirectory(target)
    try Self.removeTree(path)
    if hasMadeTarget { try disk.syncDirectory(Paths.parent(of: target)) }
  }

  private static func removeTree(_ path: String) throws(DiskFailure) {
    var status = stat()
    guard lstat(path, &status) == 0 else { return }
    if status.st_mode & S_IFMT == S_IFDIR {
      for name in try POSIXDisk().list(path) { try removeTree("\(path)/\(name)") }
      if rmdir(path) != 0 { throw DiskFailure(operation: "remove", path: path, code: errno) }
    } else {
      try POSIXDisk().remove(path)
    }
  }
}
