/// The node that a command asks. This is the only place that decides it; docs/reference/commands.md has the rule for users.
package struct Choice: Hashable, Sendable {
  package enum API: Hashable, Sendable {
    case sidecar
    case etcd
  }

  package private(set) var node: LocalNode
  package let api: API
  /// The other nodes that were found. Empty if the user has named the node.
  package let others: [LocalNode]

  package init(_ question: NodeQuestion, _ machine: MachineFacts) {
    let matches = Self.order(for: question.purpose).lazy.compactMap { rule in
      rule.node(for: question, on: machine).map { (node: $0, api: rule.api) }
    }
    guard let match = matches.first else { preconditionFailure("each order ends with a rule that always applies") }
    node = match.node
    api = match.api
    others = Self.others(than: match.node, for: question, on: machine)
  }

  /// The choice after another look at the machine. If a node in the working directory has failed to start, the command was meant
  /// for that node, and must not change another one.
  package init(_ question: NodeQuestion, _ machine: MachineFacts, after former: Choice) {
    let folders: [LocalNode] = machine.members + machine.dataFolders + machine.storeFolders
    guard former.node.folder != nil, !folders.contains(where: \.isUp) else {
      self.init(question, machine)
      return
    }
    self = former
    node.state = .stopped
  }

  /// The first rule that finds a node decides.
  ///
  /// The commands of a cache take a node that runs. All commands under one lock must reach the same store, so they wait for a
  /// node that is set up, even if another one runs.
  private static func order(for purpose: NodeQuestion.Purpose) -> [ChoiceRule] {
    let throughEtcd: [ChoiceRule] = [.flag, .endpoints, .storeInPlaceOfVariable, .variable, .usableStorePort]
    let running: [ChoiceRule] = [.plainPort, .dataFolderWithoutService]
    let remaining: [ChoiceRule] = [.serviceOrMember, .unclearPort, .watch, .apiPort]
    let shared: [ChoiceRule] = running + remaining
    let sharedOrStore: [ChoiceRule] = running + [.storeInFolderWithoutService] + remaining
    return switch purpose {
    case .cache:
      [
        .flag, .variable, .watch, .portWithCertificates, .plainPortUnlessService, .startingPort, .folderWithCache,
        .plainPort, .presentService, .folder, .openPort, .service, .absentFolder, .apiPort,
      ]
    case .events: [.folderWithCache, .presentService, .folder, .service, .absentFolder, .serviceSocket]
    case .backup: [.endpoints, .storeInFolder, .storeOfMember, .store]
    case .pipeline: [.flag, .variable, .portWithCertificates, .usedClusterUnlessLeftOver] + shared
    case .registry: throughEtcd + [.portWithCertificates, .usedClusterUnlessLeftOver] + sharedOrStore
    case .lock: throughEtcd + [.portWithCertificates, .usedCluster] + sharedOrStore
    case .store: [.endpoints, .store]
    }
  }

  /// Whether the user has said where the node is, so that the machine does not matter.
  package var isNamed: Bool { Self.namedPlaces.contains(node.place) }
  private static let namedPlaces: [LocalNode.Place] = [.flag, .variable, .endpoints]

  /// The other nodes that the user may have meant. Many have the package and never run its service.
  package var rivals: [LocalNode] { others.filter { $0.state != .stopped || $0.place != .service } }

  private static func others(than node: LocalNode, for question: NodeQuestion, on machine: MachineFacts) -> [LocalNode]
  {
    guard !namedPlaces.contains(node.place) else { return [] }
    let same = node.place.isPort ? owner(ofPort: node, for: question, on: machine) : nil
    return machine.nodes.filter { other in
      if other == LocalNode(.watch, .stopped), question.purpose != .cache { return false }
      let isSameCluster = other.place.isMember && node.place.isMember
      let isPortOfNode = other.place == .apiPort && machine.apiPortOwner == node.place
      return ![node.place, same].contains(other.place) && !isSameCluster && !isPortOfNode
    }
  }

  /// The node that a chosen port most likely belongs to.
  private static func owner(ofPort port: LocalNode, for question: NodeQuestion, on machine: MachineFacts)
    -> LocalNode.Place?
  {
    if port.place == .apiPort, machine.apiPort == .plain { return machine.apiPortOwner }
    let isPlainStore = port.place == .storePort && !question.hasStoreTLS
    return machine.nodes.first { node in
      // Members have TLS. The package's settings and the defaults give etcd's API only a socket.
      let isServiceWithSocket = node.place == .service && machine.serviceHasStoreSocket
      let hasOnlySocket = isServiceWithSocket || machine.storeFolders.contains { $0.place == node.place }
      if isPlainStore, node.place.isMember || hasOnlySocket { return false }
      return node.place != .watch && node.state != .stopped
    }?.place
  }
}

extension LocalNode.Place {
  fileprivate var isPort: Bool { self == .apiPort || self == .storePort }
  fileprivate var isMember: Bool { if case .member = self { true } else { false } }
}
