import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine
import TestSupport

/// A starting member's question to another one, on its way.
struct Inquiry {
  enum Step {
    /// The member asks all others.
    case round
    case question(to: NodeID)
    /// nil if the witness could not be reached.
    case answer(Testimony?, from: NodeID)
    /// The member's process ends, because it has lost data.
    case end
  }

  var asker: NodeID
  var life: Int
  var step: Step
}

/// The state of the faults that take data away.
struct LostDisks {
  /// Copies of stopped members' directories.
  var backups: [NodeID: (disk: SimulatedDisk, engine: MemoryEngine)] = [:]
  /// Members that may lack data that they have acknowledged.
  var victims: Set<NodeID> = []
  /// Victims that have found the loss. The operator removes them.
  var ended: Set<NodeID> = []
}

extension World {
  private static let inquiryPauseMilliseconds: Int64 = 300

  // MARK: The question at a start

  func advance(_ inquiry: Inquiry) throws {
    guard let member = living(inquiry.asker, inquiry.life) else { return }
    func next(_ step: Inquiry.Step, afterMicroseconds delay: Int64) {
      schedule(.inquiry(Inquiry(asker: member.id, life: inquiry.life, step: step)), afterMicroseconds: delay)
    }
    switch inquiry.step {
    case .round:
      guard !member.life!.core.takesPart else { return }
      // The list includes members that are gone, because the asker may still know them.
      for witness in 1..<faults.nextMember where witness != member.id {
        let delay = network.delays(member.id, witness, &generator).first
        next(delay == nil ? .answer(nil, from: witness) : .question(to: witness), afterMicroseconds: delay ?? 50_000)
      }
      next(.round, afterMicroseconds: Self.inquiryPauseMilliseconds * 1_000)
    case .question(let id):
      guard let witness = members[id], let life = witness.life, !witness.isPaused, life.machine.cluster.id != 0,
        let delay = network.delays(id, member.id, &generator).first
      else { return next(.answer(nil, from: id), afterMicroseconds: 50_000) }
      next(.answer(life.core.testimony(about: member.id, life.machine), from: id), afterMicroseconds: delay)
    case .answer(let testimony, let witness): try handle(.testified(testimony, by: witness), at: member.id)
    case .end: crash(member.id, losingPower: false)
    }
  }

  /// Does with the core's notices what a node does.
  func followData(_ notices: [Notice], of member: SimulatedMember) {
    for notice in notices {
      switch notice {
      case .dataIsConfirmed:
        member.origin = .own
        if faults.disks.victims.contains(member.id) { faults.counts["lost disk refilled", default: 0] += 1 }
      case .dataIsLost(let loss):
        oracle.expect(faults.disks.victims.contains(member.id), "member \(member.id) has its data, but reports \(loss)")
        member.origin = .unconfirmed
        if faults.disks.ended.insert(member.id).inserted { faults.counts["lost disk found", default: 0] += 1 }
        schedule(.inquiry(Inquiry(asker: member.id, life: member.lives, step: .end)), afterMilliseconds: 1)
      default: break
      }
    }
  }

  // MARK: Faults

  /// Stops the member, copies its directory and starts it again.
  func backUp(_ id: NodeID) throws {
    crash(id, losingPower: false)
    faults.disks.backups[id] = (members[id]!.disk.copy(), members[id]!.engine)
    try start(id, genesis: nil)
  }

  /// Replaces the member's directory by its backup, or by an empty one, and starts it.
  func loseDisk(of id: NodeID, restoring backup: (disk: SimulatedDisk, engine: MemoryEngine)?) throws {
    crash(id, losingPower: false)
    let member = members[id]!
    (member.disk, member.engine) = (backup?.disk.copy() ?? SimulatedDisk(), backup?.engine ?? MemoryEngine())
    member.origin = .unconfirmed
    faults.disks.victims.insert(id)
    // A first member may start with the state `new` or `existing`.
    let isNew = genesis.member(id) != nil && Bool.random(using: &generator)
    try start(id, genesis: isNew ? genesis : nil)
  }

  /// Whether the cluster can survive the loss of a disk: it has lost no other one, and its members are settled. Every
  /// member must have an entry, because a quorum of empty members forms a new cluster.
  var mayLoseDisk: Bool {
    let voterCounts = members.values.compactMap { member in
      member.life?.core.raft.committedMembership.voters.count { members[$0] != nil }
    }
    let hasEntries = members.values.allSatisfy {
      $0.origin == .own && $0.engine.head?.appliedIndex ?? 0 > StateMachine.genesisIndex
    }
    return hasEntries && voterCounts.min() ?? 0 >= 3
      && faults.disks.victims.union(faults.leaving).allSatisfy { members[$0] == nil }
  }

  /// Asks for the removal of the members that have ended, as their message tells the operator.
  func removeEndedMembers() throws {
    let serving = members.keys.sorted().filter { members[$0]!.life?.core.takesPart == true && !members[$0]!.isPaused }
    for id in faults.disks.ended.sorted() where members[id] != nil {
      guard let asked = serving.randomElement(using: &generator) else { return }
      try handle(clients.ask(.member(.remove(id: id)), at: asked, now: now), at: asked)
    }
  }
}
