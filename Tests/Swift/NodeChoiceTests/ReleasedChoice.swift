import NodeChoice

/// What release 0.9 chose, by its five functions. It knew only whether a socket accepts a connection.
struct ReleasedChoice {
  let question: NodeQuestion
  let machine: MachineFacts

  var place: LocalNode.Place {
    switch question.purpose {
    case .cache: named ?? watch ?? sidecar
    case .events: .service
    case .backup, .store: question.hasEndpoints ? .endpoints : store
    case .pipeline: named ?? shared ?? watch ?? .apiPort
    case .lock, .registry: route
    }
  }

  private var named: LocalNode.Place? {
    if question.hasAPIFlag { return .flag }
    return question.hasAPIVariable ? .variable : nil
  }

  private var watch: LocalNode.Place? { machine.watch?.state == .running ? .watch : nil }

  private var onlyDataFolder: LocalNode.Place? {
    let running = machine.dataFolders.filter { $0.state == .running }
    return running.count == 1 ? running[0].place : nil
  }

  private var sidecar: LocalNode.Place {
    if machine.apiPort != .closed {
      if question.hasAPITLS || machine.apiPort == .plain { return .apiPort }
      if machine.serviceHasAPISocket { return .service }
      return machine.members.first { $0.state == .running }?.place ?? .apiPort
    }
    if machine.serviceHasAPISocket { return .service }
    return onlyDataFolder ?? machine.service?.place ?? .apiPort
  }

  private var store: LocalNode.Place {
    let isPortUseless = [.closed, .secure].contains(machine.storePort)
    return !question.hasStoreTLS && machine.serviceHasStoreSocket && isPortUseless ? .service : .storePort
  }

  private var shared: LocalNode.Place? {
    if question.hasAPITLS { return .apiPort }
    if machine.members.contains(where: \.hasData) { return service(or: machine.members.filter(\.hasData)) }
    if machine.apiPort == .plain { return .apiPort }
    if !machine.serviceHasAPISocket, let onlyDataFolder { return onlyDataFolder }
    if let place = service(or: machine.members) { return place }
    return machine.apiPort == .closed && machine.dataFolders.isEmpty ? nil : .apiPort
  }

  private func service(or members: [LocalNode]) -> LocalNode.Place? {
    let nodes = [machine.service].compactMap(\.self) + members
    return (nodes.first { [.running, .forbidden].contains($0.state) } ?? nodes.first)?.place
  }

  private var route: LocalNode.Place {
    if question.hasAPIFlag { return .flag }
    if question.hasEndpoints { return .endpoints }
    if question.hasAPIVariable { return question.hasEtcdSetting ? store : .variable }
    let usable: [MachineFacts.Port] = question.hasStoreTLS ? [.plain, .secure, .silent] : [.plain, .silent]
    if usable.contains(machine.storePort) { return .storePort }
    return shared ?? watch ?? .apiPort
  }
}
