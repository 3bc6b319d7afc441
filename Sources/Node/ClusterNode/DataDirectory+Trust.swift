import LogStorage
import Logging
import NodeCore
import Raft
import StateMachine

// How far a member trusts its directory, before it has asked the others.

extension DataDirectory {
  /// Finds the origin of the recovered data, and records it for the next start.
  func settleOrigin(
    vote: PersistentVote, _ machine: borrowing StateMachine, _ entries: [Entry], _ id: NodeID, _ logger: Logger
  ) throws(StorageError) -> DataOrigin {
    let isAlone =
      MemberCore.mark(of: machine).membership.members == [id]
      && !entries.contains { if case .membership = $0.payload { true } else { false } }
    if !isAlone {
      if try isUnconfirmed() { return .unconfirmed }
      // A member stores a term before it acknowledges anything. So this log is new, or it was emptied.
      if vote.term == 0 {
        try markUnconfirmed()
        return .unconfirmed
      }
    }
    confirm(logger)
    return .own
  }

  /// A failure does not stop the member, which must be able to start on a full disk. The previous record stays.
  func confirm(_ logger: Logger) {
    do throws(StorageError) { try markConfirmed() } catch {
      logger.warning("cannot write the file that is used to detect whether the data directory is a copy: \(error)")
    }
  }
}
