import PeerProtocol
import Primitives
import Raft
import StateMachine

/// Checks whether this member's state equals the cluster's. Every member stores the rolling hash of its state at
/// certain indexes (`StateHash`). Followers send theirs with the responses to heartbeats. The leader determines the
/// hash on which a majority agrees and sends it with its heartbeats. A member with another hash at that index has lost
/// or changed data, even if it is the leader.
package struct HashAgreement: Sendable {
  package typealias Checkpoint = StateHash.Checkpoint

  package struct Finding: Hashable, Sendable {
    package var index: LogIndex
    package var own: UInt64
    package var agreed: UInt64

    package init(index: LogIndex, own: UInt64, agreed: UInt64) {
      self.index = index
      self.own = own
      self.agreed = agreed
    }
  }

  /// This member's checkpoints, newest last.
  private var history: [Checkpoint] = []
  /// Checkpoints of the followers by member. Only the leader has them.
  private var told: [NodeID: [Checkpoint]] = [:]
  package private(set) var agreed: Checkpoint?
  private var finding: Finding?

  package init() {}

  package var own: Checkpoint? { history.last }

  /// Call it when a leadership starts: the followers' checkpoints are unknown.
  package mutating func reset() {
    told = [:]
    agreed = nil
  }

  package mutating func noteOwn(_ checkpoints: [Checkpoint]) { history = checkpoints }

  /// Call it when another state has replaced this one.
  package mutating func forgetOwn() { history = [] }

  /// On the leader: records a follower's newest checkpoint.
  package mutating func note(_ beat: PeerBeat, from peer: NodeID, voters: [NodeID], own: NodeID) {
    guard beat.appliedIndex > 0, told[peer]?.last?.index != beat.appliedIndex else { return }
    told[peer, default: []].append(Checkpoint(index: beat.appliedIndex, hash: beat.stateHash))
    if told[peer]!.count > StateHash.maxCheckpoints { told[peer]!.removeFirst() }
    agree(at: beat.appliedIndex, voters: voters, own: own)
  }

  private mutating func agree(at index: LogIndex, voters: [NodeID], own: NodeID) {
    guard index > (agreed?.index ?? 0) else { return }
    var counts: [UInt64: Int] = [:]
    for voter in voters {
      let checkpoints = voter == own ? history : told[voter] ?? []
      if let checkpoint = checkpoints.last(where: { $0.index == index }) { counts[checkpoint.hash, default: 0] += 1 }
    }
    guard let (hash, _) = counts.first(where: { $0.value > voters.count / 2 }) else { return }
    agreed = Checkpoint(index: index, hash: hash)
    compare(index, hash)
  }

  /// On a follower: compares its own hash with the one on which a majority agrees.
  package mutating func compare(with beat: PeerBeat) {
    if beat.appliedIndex > 0 { compare(beat.appliedIndex, beat.stateHash) }
  }

  private mutating func compare(_ index: LogIndex, _ hash: UInt64) {
    guard let mine = history.last(where: { $0.index == index }), mine.hash != hash else { return }
    finding = Finding(index: index, own: mine.hash, agreed: hash)
  }

  package mutating func takeFinding() -> Finding? {
    defer { finding = nil }
    return finding
  }
}
