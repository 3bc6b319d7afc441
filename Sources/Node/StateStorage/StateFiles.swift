import CLMDB
import LogStorage

/// The files of `<member>/state`, and the replacement of the current environment by a new one.
struct StateFiles: Sendable {
  let directory: String
  let unsafeNoSync: Bool
  private let disk = POSIXDisk()

  init(directory: String, unsafeNoSync: Bool) {
    self.directory = directory
    self.unsafeNoSync = unsafeNoSync
  }

  var path: String { path(of: StateFormat.fileName) }
  var nextPath: String { path(of: StateFormat.nextFileName) }

  func path(of name: String) -> String { "\(directory)/\(name)" }

  func prepare() throws(StorageError) {
    try attempt { () throws(DiskFailure) in
      try disk.createDirectory(directory)
      if !unsafeNoSync { try disk.syncDirectory(Paths.parent(of: directory)) }
    }
  }

  func hasState() throws(StorageError) -> Bool {
    try attempt { () throws(DiskFailure) in try disk.list(directory).contains(StateFormat.fileName) }
  }

  /// Removes the files of unfinished environments.
  func removeLeftovers() throws(StorageError) {
    try remove { $0.hasPrefix(StateFormat.nextFileName) || $0.hasPrefix(StateFormat.receivedFilePrefix) }
  }

  /// Removes the existing files of an environment that was not installed.
  func remove(_ name: String) throws(StorageError) {
    try remove { $0 == name || $0 == name + StateFormat.lockSuffix }
  }

  private func remove(_ isMeant: (String) -> Bool) throws(StorageError) {
    try attempt { () throws(DiskFailure) in
      for name in try disk.list(directory) where isMeant(name) { try disk.remove(path(of: name)) }
    }
  }

  /// Syncs the complete environment under `name` and makes it the current state. The file that it replaces stays on the
  /// disk, without a name, as long as archives read it.
  ///
  /// The lock files contain nothing that a restart needs (LMDB recreates them if no process has them open). So a crash
  /// between the two renames, which leaves the wrong lock file, is harmless.
  func install(_ next: Environment, from name: String) throws(StorageError) {
    if !unsafeNoSync {
      do { try next.beginSyncing() } catch { throw next.storageError(error) }
    }
    try attempt { () throws(DiskFailure) in
      try disk.rename(path(of: name) + StateFormat.lockSuffix, to: path + StateFormat.lockSuffix)
      try disk.rename(path(of: name), to: path)
      if !unsafeNoSync { try disk.syncDirectory(directory) }
    }
  }

  private func attempt<R>(_ body: () throws(DiskFailure) -> R) throws(StorageError) -> R {
    do { return try body() } catch { throw .io(error) }
  }
}
