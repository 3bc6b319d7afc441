// Raft assumes that a disk keeps what it has synced. This file is about members whose disk has not: it was emptied, or
// an older copy has replaced it.

/// Proof that a member's data does not belong to the cluster's history. Such a member must not vote or serve.
package enum DataLoss: Hashable, Sendable {
  /// The member has no entries, although it has taken part in the cluster.
  case emptied
  /// The member has acknowledged the entries up to `acknowledged`, but its log ends at `last`.
  case rolledBack(last: LogIndex, acknowledged: LogIndex)
  /// The member's committed entries differ from the cluster's at this index or before it.
  case diverged(at: LogIndex)
}

extension EntryID {
  /// Whether a log that ends here is older than one that ends with `other` (thesis §3.6.1).
  package func isOlder(than other: EntryID) -> Bool { (term, index) < (other.term, other.index) }
}

extension RaftCore {
  package var lastEntry: EntryID { log.last }

  /// The newest committed entry that `peer` has acknowledged to this member as its leader, since this member's start.
  /// No leader removes it from the peer's log. Its term is 0 if this member has dropped the entry.
  package func acknowledged(by peer: NodeID) -> EntryID? {
    guard case .leader(let leadership) = state, leadership.match(of: peer) > 0 else {
      return formerAcknowledgements[peer]
    }
    let index = min(leadership.match(of: peer), log.commitIndex)
    return EntryID(index: index, term: log.term(at: index) ?? 0)
  }

  /// Keeps the peers' acknowledgements beyond the end of this leadership.
  mutating func keepAcknowledgements() {
    guard case .leader(let leadership) = state else { return }
    let known = leadership.peers.compactMap { peer in acknowledged(by: peer.id).map { (peer.id, $0) } }
    formerAcknowledgements = Dictionary(uniqueKeysWithValues: known)
  }

  /// Call it before the first event, if this member may have forgotten votes and entries. It then votes only in terms
  /// after `latestTerm`, and only for a log that is at least as new as `newest`. That includes its own log.
  package mutating func assumeForgotten(latestTerm: Term, newest: EntryID) {
    // A vote for itself keeps a member from voting for another one.
    if latestTerm > term || vote == 0 { vote = configuration.id }
    term = max(term, latestTerm)
    oldestElectable = newest
  }

  /// Whether this member's disk has everything that the member may have forgotten.
  package var hasRecoveredForgotten: Bool {
    !EntryID(index: log.durableIndex, term: log.term(at: log.durableIndex) ?? 0).isOlder(than: oldestElectable)
  }

  /// Starts the wait for a leader again, for a member that has received no events since its start.
  package mutating func restartElectionTimer(at now: Instant) { resetElectionDeadline(now) }

  /// Compares a message of the current term with this member's log. The leader has every committed entry (thesis
  /// §3.6), and its heartbeats commit only entries that this member has acknowledged.
  func loss(provenBy message: Message) -> DataLoss? {
    switch message.body {
    case .heartbeat(let heartbeat) where heartbeat.commit > log.lastIndex:
      return .rolledBack(last: log.lastIndex, acknowledged: heartbeat.commit)
    case .appendRequest(let request) where request.previous.index <= log.commitIndex:
      guard request.isWellFormed(term: term) else { return nil }
      // If two logs agree in one entry, they agree in all before it. So the last committed one decides.
      let shared = request.entries.last { $0.index <= log.commitIndex }
      return divergence(from: shared.map { EntryID(index: $0.index, term: $0.term) } ?? request.previous)
    case .snapshot(let mark) where mark.last.term <= term: return divergence(from: mark.last)
    default: return nil
    }
  }

  private func divergence(from entry: EntryID) -> DataLoss? {
    guard entry.index <= log.commitIndex else { return nil }
    // Terms never decrease along a log, so no dropped entry has a later term than the base.
    let agrees = log.term(at: entry.index).map { $0 == entry.term } ?? (entry.term <= log.base.term)
    return agrees ? nil : .diverged(at: entry.index)
  }
}
