/// One way to find a node. `Choice` has their order for each kind of command.
enum ChoiceRule {
  // What the user has named.
  case flag, variable, endpoints

  // 127.0.0.1:7379.
  /// A Unix socket has no TLS, so certificates mean the port.
  case portWithCertificates
  case plainPort, plainPortUnlessService, startingPort, openPort
  /// Something that may be a node is here, so a lock must not go to a watch.
  case unclearPort
  /// Always applies.
  case apiPort

  // The user's watch, and the nodes in the working directory.
  case watch
  /// A node that runs or starts.
  case folder, folderWithCache
  case dataFolderWithoutService
  /// A node that the command cannot ask, but can explain.
  case absentFolder

  // The package.
  case presentService, service
  /// Always applies.
  case serviceSocket

  // A store for locks: the package's service or a member, also while it is down.
  /// Applies only if a member has run in the working directory.
  case usedCluster
  /// The same, but stopped members give way to another node that runs.
  case usedClusterUnlessLeftOver
  case serviceOrMember

  // etcd's API.
  case usableStorePort, storeOfMember, storeInFolder, storeInFolderWithoutService
  /// `LEASEHOLD_API` is set, but the command has a setting that only etcd's API can use.
  case storeInPlaceOfVariable
  /// The port or a socket. Always applies.
  case store

  var api: Choice.API {
    switch self {
    case .endpoints, .usableStorePort, .storeOfMember, .storeInPlaceOfVariable, .store: .etcd
    case .storeInFolder, .storeInFolderWithoutService: .etcd
    default: .sidecar
    }
  }

  /// Nil if the rule does not apply.
  func node(for question: NodeQuestion, on machine: MachineFacts) -> LocalNode? {
    switch self {
    case .flag: question.hasAPIFlag ? LocalNode(.flag, .running) : nil
    case .variable: question.hasAPIVariable ? LocalNode(.variable, .running) : nil
    case .endpoints: question.hasEndpoints ? LocalNode(.endpoints, .running) : nil

    case .portWithCertificates: question.hasAPITLS ? machine.nodeAtAPIPort : nil
    case .plainPort: machine.apiPort == .plain ? machine.nodeAtAPIPort : nil
    case .plainPortUnlessService:
      machine.apiPort == .plain && machine.apiPortOwner != .service ? machine.nodeAtAPIPort : nil
    case .startingPort: machine.isPlainPortStarting ? LocalNode(.apiPort, .starting) : nil
    case .openPort: machine.apiPort != .closed ? machine.nodeAtAPIPort : nil
    case .unclearPort: machine.apiPort != .closed || !machine.dataFolders.isEmpty ? machine.nodeAtAPIPort : nil
    case .apiPort: machine.nodeAtAPIPort

    case .watch: machine.watch?.isUp == true ? machine.watch : nil
    case .folder: machine.folderNodes.first
    case .folderWithCache: machine.folderNodes.first { !$0.lacksCache }
    case .dataFolderWithoutService: machine.dataFolderWithoutService
    case .absentFolder: machine.nodes.first { $0.folder != nil && !$0.isUp }

    case .presentService: machine.serviceHasAPISocket || machine.service?.isUp == true ? machine.service : nil
    case .service: machine.service
    case .serviceSocket: LocalNode(.service, .stopped)

    case .usedCluster: machine.usedCluster
    case .usedClusterUnlessLeftOver: machine.hasLeftoverCluster ? nil : machine.usedCluster
    case .serviceOrMember: machine.service(or: machine.members)

    case .usableStorePort: machine.usableStorePort(hasTLS: question.hasStoreTLS)
    case .storeOfMember: question.hasStoreTLS ? nil : machine.memberUnlessPlainStore
    case .storeInFolder: question.hasStoreTLS ? nil : machine.onlyStoreFolder
    case .storeInFolderWithoutService: question.hasStoreTLS ? nil : machine.storeFolderWithoutService
    case .storeInPlaceOfVariable:
      question.hasAPIVariable && question.hasEtcdSetting ? machine.store(hasTLS: question.hasStoreTLS) : nil
    case .store: machine.store(hasTLS: question.hasStoreTLS)
    }
  }
}

extension MachineFacts {
  /// A node that is starting may be about to open a closed port.
  private var stateOfClosedPort: LocalNode.State { nodes.contains { $0.state == .starting } ? .starting : .stopped }

  fileprivate var nodeAtAPIPort: LocalNode { LocalNode(.apiPort, apiPort == .closed ? stateOfClosedPort : .running) }

  /// Nil if several run, because nothing says which one is meant.
  private static func only(among nodes: [LocalNode]) -> LocalNode? {
    nodes.count { $0.state == .running } > 1 ? nil : firstUp(among: nodes)
  }

  private var onlyDataFolder: LocalNode? { Self.only(among: dataFolders) }
  fileprivate var onlyStoreFolder: LocalNode? { Self.only(among: storeFolders) }

  /// The nodes that are up in the working directory. An open port with TLS is a member's, which then comes first.
  fileprivate var folderNodes: [LocalNode] {
    let member = Self.firstUp(among: members)
    // The node at a silent port has had the commands so far, and a stall must not send them to another one.
    if apiPort == .silent, !serviceHasAPISocket { return [member].compactMap(\.self) }
    return (apiPort == .closed ? [onlyDataFolder, member] : [member, onlyDataFolder]).compactMap(\.self)
  }

  fileprivate var dataFolderWithoutService: LocalNode? {
    !serviceHasAPISocket && onlyDataFolder?.state == .running ? onlyDataFolder : nil
  }

  fileprivate var storeFolderWithoutService: LocalNode? {
    !serviceHasAPISocket && onlyStoreFolder?.state == .running ? onlyStoreFolder : nil
  }

  /// A socket that this user may not open is not passed over, because other users' locks are behind it.
  fileprivate func service(or members: [LocalNode]) -> LocalNode? {
    let candidates = [service].compactMap(\.self) + members
    return candidates.first { [.running, .forbidden].contains($0.state) } ?? candidates.first
  }

  fileprivate var usedCluster: LocalNode? {
    let used = members.filter(\.hasData)
    return used.isEmpty ? nil : service(or: used)
  }

  fileprivate var hasLeftoverCluster: Bool {
    let candidates = [service].compactMap(\.self) + members.filter(\.hasData)
    let isDown = candidates.allSatisfy { [.stopped, .elsewhere].contains($0.state) }
    let hasOtherNode = apiPort == .plain || dataFolderWithoutService != nil
    return isDown && hasOtherNode
  }

  /// A silent port may be that of a plain store, unless a member is silent too.
  fileprivate var memberUnlessPlainStore: LocalNode? {
    let mayBePlain = storePort == .silent && !members.contains(where: \.isSilent)
    return storePort == .plain || mayBePlain ? nil : Self.firstUp(among: members)
  }

  /// A silent port counts as starting: the command has to wait until it knows whether it can use the port.
  fileprivate func usableStorePort(hasTLS: Bool) -> LocalNode? {
    switch storePort {
    case .closed: nil
    case .plain: LocalNode(.storePort, .running)
    case .secure: hasTLS ? LocalNode(.storePort, .running) : nil
    case .silent: LocalNode(.storePort, hasTLS ? .running : .starting)
    }
  }

  fileprivate func store(hasTLS: Bool) -> LocalNode {
    if !hasTLS, variableHasStoreSocket { return LocalNode(.variable, .running) }
    if let port = usableStorePort(hasTLS: hasTLS) { return port }
    if !hasTLS, serviceHasStoreSocket { return LocalNode(.service, .running) }
    if !hasTLS, let folder = onlyStoreFolder { return folder }
    return LocalNode(.storePort, stateOfClosedPort)
  }
}
