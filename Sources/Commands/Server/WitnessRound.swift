import ClusterNode
import HostSupport
import InsightCore
import LogStorage
import Logging
import PeerProtocol
import PeerTransport
import Primitives
import Raft
import StateMachine
import Synchronization
import Wire

/// Asks the other members at a start what they know about this one, until the node has decided whether it may take
/// part (`DataCheck`). Tells them and the operator if it has lost data.
final class WitnessRound: Sendable {
  private static let firstPause = Duration.milliseconds(50)
  private static let longestPause = Duration.milliseconds(500)
  private static let firstReminder = Duration.seconds(3)
  private static let reminderInterval = Duration.seconds(30)
  /// How long a member that ends waits until the others have heard why.
  private static let farewellPatience = Duration.seconds(3)

  private static let surveyTimeout = Duration.seconds(3)

  private struct Witness {
    var member: ClusterMember
    var hasAnswered = false
  }

  private let node: Node
  private let access: PeerAccess
  private let peers: PeerTransport?
  private let witnesses = Mutex<[NodeID: Witness]>([:])

  init(_ node: Node, _ access: PeerAccess, _ peers: PeerTransport?) {
    self.peers = peers
    self.node = node
    self.access = access
  }

  private var isOpen: Bool { !node.milestones.admission.isReached && !node.milestones.end.isReached }

  /// Returns when the node has decided, or when the task is cancelled. Questions under way are not awaited, because an
  /// unreachable member takes seconds to fail.
  func run() async {
    include(node.members)
    if node.members.isEmpty { Task { await repeating { await self.findMembers() } } }
    await node.milestones.admission.reached(within: Self.firstReminder)
    while isOpen, !Task.isCancelled {
      remind()
      await node.milestones.admission.reached(within: Self.reminderInterval)
    }
  }

  private func repeating(_ attempt: () async -> Void) async {
    var pause = Self.firstPause
    while isOpen {
      await attempt()
      await node.milestones.admission.reached(within: pause)
      pause = min(pause * 2, Self.longestPause)
    }
  }

  /// A member that joins has no list of members yet.
  private func findMembers() async {
    guard witnesses.withLock({ $0.isEmpty }) else { return }
    for url in access.initialPeerURLs {
      if let testimony = await ask(url, hasLostData: false) { return include(testimony.cluster.members) }
    }
  }

  /// Begins to ask the members that are new here. The others may be reached under further URLs from now on.
  private func include(_ members: [ClusterMember]) {
    for member in members where member.id != node.identity.memberID {
      let isNew = witnesses.withLock { witnesses in
        guard let known = witnesses[member.id]?.member.peerURLs else {
          witnesses[member.id] = Witness(member: member)
          return true
        }
        witnesses[member.id]?.member.peerURLs += member.peerURLs.filter { !known.contains($0) }
        return false
      }
      if isNew { Task { await repeating { await self.hear(member.id) } } }
    }
  }

  private func hear(_ id: NodeID) async {
    let testimony = await ask(id, hasLostData: false)
    if let testimony {
      witnesses.withLock { $0[id]?.hasAnswered = true }
      include(testimony.cluster.members)
    }
    node.note(testimony, from: id)
  }

  private func ask(_ id: NodeID, hasLostData: Bool) async -> Testimony? {
    for url in witnesses.withLock({ $0[id]?.member.peerURLs }) ?? [] {
      guard let testimony = await ask(url, hasLostData: hasLostData) else { continue }
      if testimony.log?.witness ?? id == id { return testimony }
      // The URL belongs to a successor, which may be the only way to the present members.
      include(testimony.cluster.members)
    }
    return nil
  }

  /// Returns nil if no member of this cluster answers there. The transport warns about such members.
  private func ask(_ url: String, hasLostData: Bool) async -> Testimony? {
    try? await testimony(at: url, hasLostData: hasLostData).get()
  }

  private func testimony(at url: String, hasLostData: Bool) async -> Result<Testimony, CommandFailure> {
    let own = node.identity
    var hello = PeerHello(
      purpose: .describe, clusterID: own.clusterID, senderID: own.memberID, addresseeID: 0, senderURLs: [])
    hello.hasLostData = hasLostData
    do {
      let testimony = try await access.describe(url, with: hello)
      guard testimony.cluster.id == own.clusterID else { throw CommandFailure("\(url) belongs to another cluster") }
      return .success(testimony)
    } catch {
      access.logger.debug("a member cannot be asked", metadata: ["url": "\(url)", "reason": "\(error)"])
      return .failure(CommandFailure("\(error)"))
    }
  }

  private func surveyed(_ url: String) async -> Result<Testimony, CommandFailure> {
    if let result = await within(Self.surveyTimeout, { await self.testimony(at: url, hasLostData: false) }) {
      return result
    }
    let delay = (try? PeerURL(url)).flatMap { HostLookup.delay(of: $0.host) }
    return .failure(CommandFailure(delay ?? "\(url) does not answer"))
  }

  /// Asks all members how far they are, for `doctor`. Otherwise only the leader would know.
  func survey() async -> [Checkup.Member] {
    let (members, status) = (node.members, node.status)
    var applied = [status.memberID: status.appliedIndex]
    var problems: [NodeID: String] = [:]
    await withTaskGroup(of: (NodeID, Result<Testimony, CommandFailure>).self) { group in
      for member in members where member.id != status.memberID {
        for url in member.peerURLs { group.addTask { (member.id, await self.surveyed(url)) } }
      }
      for await (id, result) in group {
        switch result {
        case .failure(let failure): problems[id] = failure.description
        case .success(let testimony):
          // Early releases do not say how far they are.
          if testimony.log?.witness ?? id == id { applied[id] = testimony.log?.appliedIndex ?? status.appliedIndex }
        }
      }
    }
    let linked = Set(peers?.status.filter(\.isUrgentConnected).map(\.id) ?? [])
    // This member's index is from before all answers, so a slow answer makes no other member seem behind.
    let lag = { (id: NodeID, index: LogIndex) in
      id == status.memberID
        ? Int64(applied.values.max() ?? 0) - Int64(self.node.status.appliedIndex)
        : Int64(status.appliedIndex) - Int64(index)
    }
    return members.map { member in
      let alarms = status.alarms.filter { alarm in
        (members.first { $0.id == alarm.memberID }?.id ?? status.memberID) == member.id
      }
      var surveyed = Checkup.Member(
        name: member.name.isEmpty ? hexadecimal(member.id) : member.name, isLearner: member.isLearner,
        lag: applied[member.id].map { max(0, lag(member.id, $0)) },
        alarms: alarms.map { $0.kind == .noSpace ? "NOSPACE" : "CORRUPT" })
      surveyed.isLinked = linked.contains(member.id)
      if surveyed.lag == nil { surveyed.problem = problems[member.id] }
      return surveyed
    }
  }

  // MARK: Messages

  private func remind() {
    let silent = witnesses.withLock { $0.values.filter { !$0.hasAnswered }.map(\.member) }
    let names = silent.map { $0.name.isEmpty ? hexadecimal($0.id) : $0.name }.sorted().joined(separator: ",")
    let advice =
      node.status.raftIndex > StateMachine.genesisIndex
      ? "If this member has the newest data, stop it, delete \(node.directory.originPath) and start it again"
      : "If the other members are lost for good, start the member that has the newest data with --force-new-cluster, "
        + "or with `force-new-cluster: true` in its config file"
    access.logger.warning(
      "this member waits for others, because its data directory is new or a copy: start the other members. \(advice)",
      metadata: ["waits-for": "\(names)"])
  }

  /// Tells the other members about the loss, so that they warn. Returns the error with which this process ends.
  func announce(_ loss: DataLoss) async -> CommandFailure {
    include(node.members)
    let ids = witnesses.withLock { Array($0.keys) }
    let told = Milestone()
    Task {
      await withTaskGroup { tasks in
        for id in ids { tasks.addTask { _ = await self.ask(id, hasLostData: true) } }
      }
      told.note()
    }
    await told.reached(within: Self.farewellPatience)
    return CommandFailure(text(of: loss))
  }

  private func text(of loss: DataLoss) -> String {
    let (settings, id) = (access.settings, hexadecimal(node.identity.memberID))
    let folder = settings.dataDirectory
    let finding =
      switch loss {
      case .emptied: "it has run in this cluster before, but \(folder) has none of its entries"
      case .rolledBack(let last, let acknowledged):
        "it has acknowledged entry \(acknowledged), but the log in \(folder) is an older one that ends at entry \(last)"
      case .diverged(let index): "the committed entries in \(folder) up to entry \(index) differ from the cluster's"
      }
    let folders = [folder, settings.walDirectory].compactMap { $0 }.joined(separator: " and ")
    if ContainerImage.isPresent {
      return """
        member \(settings.name) (\(id)) has lost data and must not vote: \(finding). \
        Run 'leasehold cluster replace \(settings.name)' in the container of another member, and then give this member \
        a new, empty volume
        """
    }
    let urls = settings.advertisePeerURLs.map(\.description).joined(separator: ",")
    return """
      member \(settings.name) (\(id)) has lost data and must not vote: \(finding). \
      Run 'leasehold cluster replace \(settings.name)' on the machine that has the cluster's 'authority' folder. \
      If the cluster was not created by 'leasehold cluster init', replace the member by hand instead: \
      run 'etcdctl member remove \(id)' and 'etcdctl member add \(settings.name) --peer-urls=\(urls)', \
      empty \(folders), and start the member with --initial-cluster-state existing, \
      or with 'initial-cluster-state: existing' in its config file
      """
  }
}
