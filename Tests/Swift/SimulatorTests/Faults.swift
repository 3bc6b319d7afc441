import NodeCore
import Primitives
import Raft
import StateMachine

/// The state of the fault injection.
struct Faults {
  /// Set when no more faults are injected.
  var isOver = false
  /// The ID of the next member to join.
  var nextMember: NodeID
  var counts: [String: Int] = [:]
  /// Members whose removal was requested. Their processes end when the cluster has agreed.
  var leaving: Set<NodeID> = []
  /// Members that were stopped after their removal. A member that lags may still list them.
  var removed: Set<NodeID> = []
  var disks = LostDisks()
}

extension World {
  func injectFault() throws {
    guard !faults.isOver else { return }
    schedule(.fault, afterMilliseconds: random(200, 2_500))
    try settleMembers()
    let ids = members.keys.sorted()
    guard let id = ids.randomElement(using: &generator), let other = ids.randomElement(using: &generator) else {
      return
    }
    switch Int.random(in: 0..<22, using: &generator) {
    case 0, 1: count("crash", crash(id, losingPower: false))
    case 2, 3: count("power loss", crash(id, losingPower: true))
    case 4: count("power loss of all", ids.forEach { crash($0, losingPower: true) })
    case 5, 6: for id in ids where members[id]!.life == nil { try start(id, genesis: nil) }
    case 7: count("pause", members[id]!.isPaused = members[id]!.life != nil)
    case 8: try resumeAll()
    case 9: count("partition", isolate(id))
    case 10: count("one-way partition", network.close(from: id, to: other))
    case 11: count("split", split(ids))
    case 12, 13: network.heal()
    case 14:
      count("bad network", ())
      network.lostPerMille = Int(random(0, 200))
      network.repeatedPerMille = Int(random(0, 200))
      network.maxDelayMicroseconds = random(500, 400_000)
    case 15: count("slow disk", members[id]!.isDiskSlow.toggle())
    case 16: count("full store", members[id]!.isStoreFull.toggle())
    case 17: try changeMembers()
    case 18: count("backup", try backUp(id))
    default: try takeDisk(of: id)
    }
  }

  /// Often the others go down too, so that nobody remembers what the victim has acknowledged.
  private func takeDisk(of id: NodeID) throws {
    guard mayLoseDisk, genesis.members.count > 1 else { return }
    let ids = members.keys.sorted()
    for other in ids where Int.random(in: 0..<3, using: &generator) == 0 { crash(other, losingPower: false) }
    if let (copied, backup) = faults.disks.backups.filter({ members[$0.key] != nil }).min(by: { $0.key < $1.key }) {
      count("rolled-back disk", try loseDisk(of: copied, restoring: backup))
    } else {
      count("wiped disk", try loseDisk(of: id, restoring: nil))
    }
  }

  private func count(_ name: String, _ effect: Void) {
    faults.counts[name, default: 0] += 1
    trace.note(now, name)
  }

  private func isolate(_ id: NodeID) {
    for other in members.keys {
      network.close(from: id, to: other)
      network.close(from: other, to: id)
    }
  }

  /// Splits the network into two halves. Sometimes one member belongs to both and connects them.
  private func split(_ ids: [NodeID]) {
    let bridge = Bool.random(using: &generator) ? ids.randomElement(using: &generator) : nil
    let side = Dictionary(uniqueKeysWithValues: ids.map { ($0, Bool.random(using: &generator)) })
    for from in ids {
      for to in ids where from != to && side[from] != side[to] && from != bridge && to != bridge {
        network.close(from: from, to: to)
      }
    }
  }

  private func resumeAll() throws {
    for id in members.keys.sorted() where members[id]!.isPaused {
      let member = members[id]!
      member.isPaused = false
      let events = member.backlog
      member.backlog = []
      if member.life != nil { try turn(member, events) }
      try sidecars[id]?.resumed()
    }
  }

  // MARK: Members

  /// Asks some member for a change; the cluster decides whether it takes effect.
  private func changeMembers() throws {
    let alive = members.keys.sorted().filter { members[$0]!.life != nil && !members[$0]!.isPaused }
    guard let asked = alive.randomElement(using: &generator) else { return }
    let cluster = members[asked]!.life!.machine.cluster
    guard let victim = cluster.members.randomElement(using: &generator) else { return }
    switch Int.random(in: 0..<4, using: &generator) {
    case 0:
      let voters = cluster.members.filter { !$0.isLearner }
      guard let target = voters.randomElement(using: &generator) else { return }
      count("transfer", ())
      try handle(clients.askForTransfer(to: target.id, at: asked, now: now), at: asked)
    // With a lost disk, the removal of another member could cost the quorum for good.
    case 1 where cluster.members.count > 3 && faults.disks.victims.allSatisfy { members[$0] == nil }:
      count("remove member", ())
      faults.leaving.insert(victim.id)
      try handle(clients.ask(.member(.remove(id: victim.id)), at: asked, now: now), at: asked)
    case 2, 3:
      guard cluster.members.count < 6, genesis.members.count > 1 else { return }
      let id = faults.nextMember
      faults.nextMember += 1
      count("add member", ())
      let member = ClusterMember(id: id, peerURLs: ["sim://\(id)"], isLearner: Bool.random(using: &generator))
      try handle(clients.ask(.member(.add(member)), at: asked, now: now), at: asked)
    default: break
    }
  }

  /// Starts members that the cluster has added and stops those that it has removed.
  func settleMembers() throws {
    try removeEndedMembers()
    for known in members.values.compactMap({ $0.life?.machine.cluster }) {
      let gone = faults.removed.union(known.removedMembers)
      for member in known.members where members[member.id] == nil && !gone.contains(member.id) {
        members[member.id] = SimulatedMember(id: member.id, clusterID: genesis.id)
        try start(member.id, genesis: nil)
      }
    }
    let newest = members.values.compactMap { $0.life?.machine }.max { $0.appliedIndex < $1.appliedIndex }
    for id in newest?.cluster.removedMembers ?? [] where members[id] != nil {
      crash(id, losingPower: false)
      members[id] = nil
      faults.removed.insert(id)
    }
  }

  // MARK: The end

  func healAll() throws {
    faults.isOver = true
    cacheOracle.healedAt = now
    trace.note(now, "everything heals")
    network.heal()
    clients.successes = [:]
    for member in members.values { (member.isDiskSlow, member.isStoreFull) = (false, false) }
    try resumeAll()
    for id in members.keys.sorted() where members[id]!.life == nil { try start(id, genesis: nil) }
    try settleMembers()
  }

  var newestAppliedIndex: LogIndex { members.values.compactMap { $0.life?.machine.appliedIndex }.max() ?? 0 }

  /// Checks the final state, long after the last fault and some time after the last request.
  /// - Parameter index: the index that every member had applied a second ago; a leader may still record its clock at
  ///   any time.
  func checkEnd(appliedByAll index: LogIndex) {
    guard oracle.violations.isEmpty else { return }
    let newest = members.values.compactMap { $0.life?.machine }.max { $0.appliedIndex < $1.appliedIndex }!
    let ids = newest.cluster.members.map(\.id)
    for id in ids {
      guard let life = members[id]?.life else {
        oracle.violate("member \(id) does not run")
        continue
      }
      oracle.expect(life.machine.appliedIndex >= index, "member \(id) has not caught up")
      oracle.expect(life.machine.cluster == newest.cluster, "member \(id) knows other members")
      oracle.expect(
        life.machine.appliedIndex != newest.appliedIndex || life.machine.encoded() == newest.encoded(),
        "member \(id) ends with another state")
      oracle.expect(clients.successes[id, default: 0] > 0, "no request succeeds at member \(id) after the faults")
    }
    oracle.expect(clients.openCount == 0, "\(clients.openCount) requests are never answered")
    // Each sidecar has a session, unless it is alone.
    let sessions = ids.count == 1 ? 0 : sidecars.count
    if let engine {
      // The leases of cancelled pipelines outlast the run.
      engine.oracle.checkEnd(&oracle)
    } else {
      oracle.expect(newest.leases.count == sessions, "\(newest.leases.count - sessions) leases never expire")
      if hasSidecars { cacheOracle.checkEnd(&oracle, now: now) }
    }
    for number in clients.refusedWrites {
      oracle.expect(oracle.writes[number] == nil, "write \(number) was refused and happens all the same")
    }
  }
}
