import CLMDB
import LogStorage
import Primitives
import StateMachine
import Synchronization

// Replaces the stored state by one that a leader has sent. It is read from a file into a separate environment while the
// current one stays in use, and then gets the current one's name.
//
// The state after a crash:
//
//     while `received-N.mdb` is being written       the old state; the next start removes `received-N.mdb`
//     after it was synced, before the rename        the same
//     after the rename, before the directory was    the old state under the name or the new one, both complete
//     synced
//     after that                                    the new state
//
// The log follows the old state or, once it was restarted, the new one. It may be restarted only after `install` has
// returned. Then either state finds the log that it needs: the new state can start with the old log too, because it
// needs none of its entries.

/// A complete state that is ready to be installed. Pass it to `StateEngine.install` or `StateEngine.discard`.
package struct PreparedState: Sendable {
  let living: StateEngine.Living
  let name: String

  /// The new state's last entry, term, members and so on.
  package let head: StateHead
}

extension StateEngine {
  private static let pieceBytes = 1 << 20

  /// Reads a state from a file that `StateSnapshotWriter` has written. May take seconds and runs on any thread,
  /// concurrently with commits. Holds all keys and leases in memory, but of the values at most
  /// `Limits.commitAfterBytes`.
  ///
  /// Throws `.corruptSnapshot` for a damaged file, and `.io` with `isOutOfSpace` if there is no space for both states.
  /// Leaves no files behind then.
  /// - Returns: the argument for `install`, and the state itself, which records its changes and reads its values from
  ///   the new environment.
  package func prepareReplacement(
    fromSnapshotAt path: String
  ) throws(StorageError) -> (PreparedState, StateMachine) {
    let number = receivedCount.wrappingAdd(1, ordering: .relaxed).newValue
    let name = "\(StateFormat.receivedFilePrefix)\(number).mdb"
    do throws(StorageError) {
      var living = Living(
        environment: try Environment.create(
          path: files.path(of: name), shownPath: files.path, mapBytes: options.mapBytes))
      var machine = try read(path, into: &living)
      try store(&machine, in: &living)
      if !options.unsafeNoSync { try Self.sync(living.environment) }
      guard let head = living.record?.head else { preconditionFailure("a commit without a head") }
      return (PreparedState(living: living, name: name, head: head), machine)
    } catch {
      try files.remove(name)
      throw error
    }
  }

  /// Replaces the stored state by a prepared one, durably once this returns. Quick. Call it on the committing thread.
  /// Cuts of the former state must not be committed afterwards.
  package func install(_ prepared: PreparedState) throws(StorageError) -> EngineCommit {
    try living.withLock { (living) throws(StorageError) in
      precondition(living != nil, "install after close")
      try files.install(prepared.living.environment, from: prepared.name)
      living = prepared.living
      return publish(prepared.living)
    }
  }

  /// Removes a prepared state that is no longer wanted.
  package func discard(_ prepared: PreparedState) throws(StorageError) { try files.remove(prepared.name) }

  private func read(_ path: String, into living: inout Living) throws(StorageError) -> StateMachine {
    var reader = StateSnapshotReader(recordingChanges: true)
    let file = try Self.onDisk { () throws(DiskFailure) in try FileReader(path) }
    while true {
      let piece = try Self.onDisk { () throws(DiskFailure) in try file.read(Self.pieceBytes) }
      if piece.isEmpty { break }
      try Self.sound(path) { () throws(DecodingFailure) in try reader.feed(piece[...]) }
      if reader.machine.uncommittedBytes >= Limits.commitAfterBytes { try store(&reader.machine, in: &living) }
    }
    let complete = reader
    return try Self.sound(path) { () throws(DecodingFailure) in try complete.finish() }
  }

  private func store(_ machine: inout StateMachine, in living: inout Living) throws(StorageError) {
    try Self.write(machine.cut(), to: &living, options)
    let (commit, _) = Self.outcome(of: living)
    _ = machine.rebase(onto: commit.archive, below: commit.belowOrdinal, archivedBytes: commit.archivedBytes)
  }

  private static func sync(_ environment: Environment) throws(StorageError) {
    do throws(LMDBFailure) { try environment.beginSyncing() } catch { throw environment.storageError(error) }
  }

  private static func sound<R>(
    _ path: String, _ body: () throws(DecodingFailure) -> R
  ) throws(StorageError) -> R {
    do { return try body() } catch { throw .corruptSnapshot(file: path, reason: "\(error)") }
  }

  private static func onDisk<R>(_ body: () throws(DiskFailure) -> R) throws(StorageError) -> R {
    do { return try body() } catch { throw .io(error) }
  }
}
