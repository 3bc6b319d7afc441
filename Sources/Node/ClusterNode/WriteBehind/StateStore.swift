import LogStorage
import StateMachine
import StateStorage

/// The storage engine as its thread uses it (see `StateEngine`). Tests replace it by one that fails on demand.
package protocol StateStore: AnyObject, Sendable {
  func commit(_ changes: StateChanges) throws(StorageError) -> EngineCommit
  func defragment() throws(StorageError) -> EngineCommit
  /// Creates a received state beside the current one (see `StateEngine`). Afterwards it is either installed or
  /// discarded.
  func prepareReplacement(fromSnapshotAt path: String) throws(StorageError) -> (PreparedState, StateMachine)
  func install(_ prepared: PreparedState) throws(StorageError) -> EngineCommit
  func discard(_ prepared: PreparedState) throws(StorageError)
  /// Gives back memory that past commits have taken and later ones have not needed. Returns whether the next call may
  /// find more.
  func releaseMemory() -> Bool
  var sizes: EngineSizes { get }
  func close()
}

extension StateStore {
  package func releaseMemory() -> Bool { false }
}

extension StateEngine: StateStore {}

/// Opens the state in a directory. A new state starts as `genesis`.
package typealias StateStoreOpener = (_ directory: String, EngineOptions, _ genesis: StateMachine?) throws(StorageError)
  -> (
    any StateStore, StateMachine
  )

extension StorageError {
  var isOutOfSpace: Bool {
    if case .io(let failure) = self { failure.isOutOfSpace } else { false }
  }
}
