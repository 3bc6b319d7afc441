import ClusterNode
import CommandSupport
import HostSupport
import InsightCore
import LeaseholdServiceSupport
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

  func survey() async -> [Checkup.Member] {
    await MemberSurvey(node: node, peers: peers) { await self.testimony(at: $0, hasLostData: false) }.members()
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
