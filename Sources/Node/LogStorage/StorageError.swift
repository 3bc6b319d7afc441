import Glibc

/// The reasons why a data directory cannot be used. Each description is one line for the operator.
package enum StorageError: Error, Hashable, Sendable, CustomStringConvertible {
  case io(DiskFailure)
  /// A damaged log. `offset` is in bytes from the start of the file.
  case corruptLog(file: String, offset: Int, reason: String)
  /// A segment is missing: the log does not reach back to the end of the stored state.
  case incompleteLog(directory: String, reason: String)
  /// A damaged state of the storage engine.
  case corruptState(file: String, reason: String)
  /// The file is damaged or not a snapshot. Nothing is lost: the state that it was to replace still exists.
  case corruptSnapshot(file: String, reason: String)
  /// A directory or file with another format version.
  case otherVersion(path: String, found: String, supported: String)
  /// The log is intact but contains an entry that a later version of the program has written.
  case unknownEntry(directory: String, reason: String)
  /// A directory that belongs to another program.
  case foreignDirectory(path: String, reason: String)
  case unfinishedRestore(path: String)
  case locked(path: String, process: Int32?)
  case identityMismatch(path: String, field: String, found: String, expected: String)
  case corruptIdentity(file: String, reason: String)
  /// The log is not in the configured directory.
  case otherLogPlace(path: String, found: String, given: String)

  package var description: String {
    switch self {
    case .io(let failure) where failure.isOutOfSpace:
      "\(failure): free some space (or raise the quota) and start again"
    case .io(let failure):
      "\(failure)"
    case .corruptLog(let file, let offset, let reason):
      "log file \(file) is damaged at byte \(offset): \(reason); \(Self.remedy)"
    case .incompleteLog(let directory, let reason):
      "the log in \(directory) is incomplete: \(reason); \(Self.remedy)"
    case .corruptState(let file, let reason):
      "state file \(file) is damaged: \(reason); \(Self.remedy)"
    case .corruptSnapshot(let file, let reason):
      "snapshot file \(file) is damaged: \(reason)"
    case .otherVersion(let path, let found, let supported):
      "\(path) has format version \(found), this program reads version \(supported): use the program that wrote it, "
        + "or a later one"
    case .unknownEntry(let directory, let reason):
      "the log in \(directory) contains data that this program does not understand: \(reason); use the program "
        + "that wrote it, or a later one"
    case .foreignDirectory(let path, let reason):
      "\(path) is not a data directory of leasehold: \(reason); choose another --data-dir"
    case .unfinishedRestore(let path):
      "the restore into \(path) has not finished: run it again, or remove \(DataDirectory.restoringPath(in: path)) to start empty"
    case .locked(let path, let process):
      "data directory \(path) is in use by \(process.map { "process \($0)" } ?? "another process")"
    case .identityMismatch(let path, let field, let found, let expected):
      "data directory \(path) belongs to \(field) \(found), not to \(expected): "
        + "check --name, --data-dir and the cluster's settings"
    case .corruptIdentity(let file, let reason):
      "identity file \(file) is unreadable: \(reason); \(Self.remedy)"
    case .otherLogPlace(let path, let found, let given):
      "the log of data directory \(path) is in \(found), not in \(given): leave --wal-dir as it was, or move the "
        + "files while the member is stopped and make member/wal a link to them"
    }
  }

  package static let remedy =
    "check the disk, then restore this member from a snapshot, "
    + "or remove it from the cluster and let it join again with an empty directory"
}

/// Stops the process after a disk failure of the running log. From then on it is unknown what is durable: a second
/// fsync would report success for pages that the kernel has dropped. `LogRecovery` writes them again.
package func stopProcess(_ failure: DiskFailure, while activity: String) -> Never {
  let advice =
    failure.isOutOfSpace
    ? "the disk is full: free some space and start again" : "check the disk and start again"
  stopProcess("\(failure) (\(activity)); nothing after this is durable; \(advice)")
}

/// Stops the process when a store turns out to be damaged while in use: continuing would spread the damage.
package func stopProcess(_ error: StorageError) -> Never {
  stopProcess("\(error)")
}

/// Exits immediately: a trap's backtrace may take a minute, during which peers and clients would wait for this process.
private func stopProcess(_ reason: String) -> Never {
  let line = Array("leasehold stops: \(reason)\n".utf8)
  _ = line.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
  _exit(exitCodeOfFailedDisk)
}

/// `EX_IOERR` of sysexits.h.
private let exitCodeOfFailedDisk: Int32 = 74
