import CLMDB
import Keyspace
import LogStorage
import Primitives
import StateMachine
import Synchronization

/// The state on disk: one LMDB environment (`<member>/state`). Call `commit` and `defragment` on one thread; archives
/// may be read on any. `StateFormat` describes the files and their state after a crash.
package final class StateEngine: Sendable {
  /// Files with this prefix in the state's directory are removed at the next start.
  package static let incomingFilePrefix = StateFormat.receivedFilePrefix

  struct Living: Sendable {
    var environment: Environment
    /// The record of the last commit; nil before the first one.
    var record: MetaRecord?
    var blocks = BlockMap()
    var runs = RunMap()
    var memory = KeptMemory()
  }

  let options: EngineOptions
  let files: StateFiles
  /// Locked during a commit or a defragmentation. nil once closed.
  let living: Mutex<Living?>
  private let lastSizes: Mutex<EngineSizes>
  /// The number of states received from leaders, to give their files distinct names.
  let receivedCount = Atomic<Int>(0)

  /// Opens the environment and loads the state. Throws errors that need the operator (damage, foreign format).
  /// - Parameter genesis: the initial state for a directory without one, completely durable before this returns. nil
  ///   creates an empty state at index 0, for a member that will receive one. Ignored if a state exists.
  /// - Returns: the stored state, which records its changes.
  package static func open(
    directory: String, options: EngineOptions, genesis: StateMachine? = nil
  ) throws(StorageError) -> (StateEngine, StateMachine) {
    FaultGuard.install()
    let files = StateFiles(directory: directory, unsafeNoSync: options.unsafeNoSync)
    try files.prepare()
    if try !files.hasState() {
      try files.removeLeftovers()
      try create(files, options, genesis)
    }
    let environment = try Environment.open(
      path: files.path, mapBytes: options.mapBytes, unsafeNoSync: options.unsafeNoSync)
    let loaded = try StateReading.load(environment, options.progress)
    // Only after loading: if the state is rejected, all files stay as they were.
    try files.removeLeftovers()
    return (StateEngine(files: files, options: options, environment: environment, loaded: loaded), loaded.machine)
  }

  /// A separate function, so that the new environment is closed when it returns: LMDB requires that before it is opened
  /// again.
  private static func create(
    _ files: StateFiles, _ options: EngineOptions, _ genesis: StateMachine?
  ) throws(StorageError) {
    var fresh = Living(
      environment: try Environment.create(path: files.nextPath, shownPath: files.path, mapBytes: options.mapBytes))
    if var genesis {
      genesis.recordChanges()
      try write(genesis.cut(), to: &fresh, options)
    }
    try files.install(fresh.environment, from: StateFormat.nextFileName)
  }

  private init(files: StateFiles, options: EngineOptions, environment: Environment, loaded: LoadedState) {
    self.files = files
    self.options = options
    living = Mutex(Living(environment: environment, record: loaded.record, blocks: loaded.blocks, runs: loaded.runs))
    var sizes = loaded.sizes
    sizes.isShortOfReserve = options.keepsReserve && !environment.reserveRoom(isSmall: options.hasSmallReserve)
    lastSizes = Mutex(sizes)
  }

  /// Makes all changes durable or none. If the disk is full, nothing changes: throws `StorageError.io` with
  /// `isOutOfSpace`, and the same changes may be committed again. Any other failure stops the process.
  package func commit(_ changes: StateChanges) throws(StorageError) -> EngineCommit {
    try living.withLock { (living) throws(StorageError) in
      guard var now = living else { preconditionFailure("commit after close") }
      let before = sizes
      try Self.write(changes, to: &now, options)
      let commit = publish(now)
      let after = sizes
      now.memory.note(changedBytes: after.replacedBytes + max(0, after.inUseBytes - before.inUseBytes))
      living = now
      return commit
    }
  }

  static func write(_ changes: StateChanges, to living: inout Living, _ options: EngineOptions) throws(StorageError) {
    let environment = living.environment
    do throws(LMDBFailure) {
      try FaultGuard.inside(environment.faultMessage) { () throws(LMDBFailure) in
        let transaction = try environment.begin(writing: true)
        var writer = ChangeWriter(
          transaction: transaction, former: living.record, blocks: living.blocks, runs: living.runs,
          runLength: options.runLength)
        let record: MetaRecord
        do throws(LMDBFailure) { record = try writer.write(changes) } catch {
          transaction.abort()
          throw error
        }
        try transaction.commit()
        living.record = record
        living.blocks = writer.blocks
        living.runs = writer.runs
      }
    } catch {
      // Never repeat a failed sync: the second one may report success although data is missing on the disk. (If a disk
      // reports only then that it is full, the next commit writes all of its pages again, so nothing depends on these
      // pages.)
      guard environment.isOutOfSpace(error), !environment.hasFailed else {
        stopProcess(environment.storageError(error))
      }
      throw environment.outOfSpace(error)
    }
  }

  /// Copies everything into a new environment, which then replaces the current one: LMDB never shrinks its file, and
  /// its own compacting copy keeps half-empty pages. Reads continue meanwhile. Returns an archive with the same content
  /// to rebase onto. If the disk has no space for the copy, or the copy finds damage, nothing changes.
  package func defragment() throws(StorageError) -> EngineCommit {
    try living.withLock { (living) throws(StorageError) in
      guard var now = living else { preconditionFailure("defragment after close") }
      let copy = try Defragmentation.run(from: now.environment, now.record, files: files, mapBytes: options.mapBytes)
      now = Living(environment: copy.environment, record: copy.record, blocks: now.blocks, runs: now.runs.merged)
      living = now
      return publish(now)
    }
  }

  /// Makes durable what was committed with `unsafeNoSync`.
  package func sync() throws(StorageError) {
    try living.withLock { (living) throws(StorageError) in
      guard let living else { preconditionFailure("sync after close") }
      do throws(LMDBFailure) { try living.environment.sync() } catch { throw living.environment.storageError(error) }
    }
  }

  /// Returns an archive of the last commit and updates the sizes.
  func publish(_ living: Living) -> EngineCommit {
    let before = self.sizes
    var (commit, sizes) = Self.outcome(of: living)
    if options.keepsReserve, sizes.fileBytes != before.fileBytes || before.isShortOfReserve {
      sizes.isShortOfReserve = !living.environment.reserveRoom(isSmall: options.hasSmallReserve)
    }
    lastSizes.withLock { $0 = sizes }
    return commit
  }

  static func outcome(of living: Living) -> (EngineCommit, EngineSizes) {
    let archive: Archive
    let sizes: EngineSizes
    do throws(LMDBFailure) {
      archive = try Archive(of: living.environment, living.blocks)
      sizes = try FaultGuard.inside(living.environment.faultMessage) { () throws(LMDBFailure) in
        try archive.sizes()
      }
    } catch {
      stopProcess(living.environment.storageError(error))
    }
    // Without a record, nothing has been committed yet.
    let head = living.record?.head
    let commit = EngineCommit(
      appliedIndex: head?.appliedIndex ?? 0, appliedTerm: head?.appliedTerm ?? 0, archive: archive,
      belowOrdinal: head?.nextOrdinal ?? 0, archivedBytes: living.record?.totals.archivedBytes ?? 0)
    return (commit, sizes)
  }

  /// The sizes at the last commit.
  package var sizes: EngineSizes { lastSizes.withLock { $0 } }

  /// Ends writing. The file is closed when the last archive is released.
  package func close() { living.withLock { $0 = nil } }
}
