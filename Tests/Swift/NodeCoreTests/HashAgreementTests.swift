import NodeCore
import PeerProtocol
import Raft
import StateMachine
import Testing

/// Checks on which hash the members agree, and which member detects that its own differs.
@Suite struct HashAgreementTests {
  private var leader = HashAgreement()
  private let voters: [NodeID] = [1, 2, 3]

  private static func beat(_ index: LogIndex, _ hash: UInt64) -> PeerBeat {
    PeerBeat(clock: nil, appliedIndex: index, stateHash: hash, term: 1)
  }

  private static func own(_ hashes: [LogIndex: UInt64]) -> [HashAgreement.Checkpoint] {
    hashes.sorted { $0.key < $1.key }.map { HashAgreement.Checkpoint(index: $0.key, hash: $0.value) }
  }

  private mutating func hear(_ index: LogIndex, _ hash: UInt64, from peer: NodeID) {
    leader.note(Self.beat(index, hash), from: peer, voters: voters, own: 1)
  }

  @Test("The hash of a majority with the leader counts, at the same index")
  mutating func majority() {
    leader.noteOwn(Self.own([64: 5]))
    #expect(leader.agreed == nil, "one of three")
    hear(128, 5, from: 2)
    #expect(leader.agreed == nil)
    hear(64, 5, from: 3)
    #expect(leader.agreed == HashAgreement.Checkpoint(index: 64, hash: 5))
    #expect(leader.takeFinding() == nil)
  }

  @Test("A leader with a different hash is reported once")
  mutating func wrongLeader() {
    leader.noteOwn(Self.own([64: 9]))
    hear(64, 5, from: 2)
    #expect(leader.takeFinding() == nil, "one against one: nobody knows who is wrong")
    hear(64, 5, from: 3)
    #expect(leader.agreed?.hash == 5)
    #expect(leader.takeFinding() == HashAgreement.Finding(index: 64, own: 9, agreed: 5))
    #expect(leader.takeFinding() == nil)
  }

  @Test("A follower with a different hash does not affect the others")
  mutating func wrongFollower() {
    leader.noteOwn(Self.own([64: 5]))
    hear(64, 9, from: 2)
    hear(64, 5, from: 3)
    #expect(leader.agreed?.hash == 5)
    #expect(leader.takeFinding() == nil)
  }

  @Test("Learners do not count for the agreement on hashes")
  mutating func learners() {
    leader.noteOwn(Self.own([64: 9]))
    hear(64, 5, from: 7)
    hear(64, 5, from: 8)
    #expect(leader.agreed == nil)
  }

  @Test("A repeated checkpoint is ignored, and so is one without an index")
  mutating func repetition() {
    hear(1, 5, from: 2)
    for _ in 0..<StateHash.maxCheckpoints { hear(2, 5, from: 2) }
    hear(0, 5, from: 3)
    #expect(leader.agreed == nil)
    hear(1, 5, from: 3)
    #expect(leader.agreed?.index == 1)
  }

  @Test("Agreement never goes back to an earlier index")
  mutating func order() {
    leader.noteOwn(Self.own([64: 5, 128: 6]))
    hear(128, 6, from: 2)
    #expect(leader.agreed?.index == 128)
    hear(64, 5, from: 3)
    #expect(leader.agreed?.index == 128)
  }

  @Test("A slow member's hash is compared with earlier ones of the others")
  mutating func history() {
    let last = LogIndex(StateHash.maxCheckpoints) + 1
    for index in 1...last { hear(index, 5, from: 2) }
    leader.noteOwn(Self.own([1: 5, 2: 5]))
    hear(1, 5, from: 3)
    // Member 2 reported index 1 too long ago, so the majority consists of the leader and member 3.
    #expect(leader.agreed?.index == 1)
    leader.reset()
    leader.noteOwn(Self.own([1: 9, 2: 9]))
    for index in 1...last { hear(index, 5, from: 2) }
    hear(1, 5, from: 3)
    #expect(leader.agreed == nil, "forgotten")
    hear(2, 5, from: 3)
    #expect(leader.agreed?.index == 2, "remembered")
  }

  @Test("A new leader keeps only its own hashes")
  mutating func reset() {
    leader.noteOwn(Self.own([64: 5]))
    hear(64, 5, from: 2)
    leader.reset()
    #expect(leader.agreed == nil)
    #expect(leader.own?.hash == 5)
    hear(64, 5, from: 2)
    #expect(leader.agreed?.hash == 5)
  }

  @Test("A follower compares hashes at the same index")
  mutating func follower() {
    var follower = HashAgreement()
    follower.noteOwn(Self.own([64: 5, 128: 6]))
    follower.compare(with: Self.beat(64, 5))
    follower.compare(with: Self.beat(192, 7))
    follower.compare(with: Self.beat(0, 1))
    #expect(follower.takeFinding() == nil)
    follower.compare(with: Self.beat(64, 6))
    #expect(follower.takeFinding() == HashAgreement.Finding(index: 64, own: 5, agreed: 6))
    // The state was replaced, so the old state's hashes no longer count.
    follower.forgetOwn()
    follower.compare(with: Self.beat(128, 7))
    #expect(follower.takeFinding() == nil)
  }
}
