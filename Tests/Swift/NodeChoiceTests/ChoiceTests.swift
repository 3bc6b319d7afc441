import NodeChoice
import Testing

/// Every combination of set-ups, beside release 0.9. `test_node_choice` runs a table of them with real processes.
@Suite("Choice of the node")
struct ChoiceTests {
  private enum Correction: CaseIterable {
    case folderBeforeService
    case folderThatWasNotFound
    case leftoverFolder
    case waitForStart
    /// Neither node can be used, but the message differs.
    case betterRefusal
  }

  private static let member = LocalNode.Place.member(folder: "cluster/m1")
  private static let dataFolder = LocalNode.Place.dataFolder("default.etcd")

  private static let machines: [MachineFacts] = {
    var all = [MachineFacts()]
    func vary<Value>(_ values: [Value], _ change: (inout MachineFacts, Value) -> Void) {
      all += all.flatMap { machine in
        values.map { value in
          var changed = machine
          change(&changed, value)
          return changed
        }
      }
    }
    let states: [LocalNode.State] = [.running, .starting, .stopped]
    var unused = LocalNode(member, .stopped)
    unused.hasData = false
    vary(states.map { LocalNode(member, $0) } + [unused]) { $0.members = [$1] }
    vary(states) { $0.dataFolders = [LocalNode(dataFolder, $1)] }
    vary(states) { $0.watch = LocalNode(.watch, $1) }
    vary(states + [.forbidden]) { machine, state in
      machine.service = LocalNode(.service, state)
      machine.serviceHasAPISocket = [.running, .forbidden].contains(state)
      machine.serviceHasStoreSocket = machine.serviceHasAPISocket
    }
    let ports: [MachineFacts.Port] = [.plain, .secure, .silent]
    vary(ports) { $0.apiPort = $1 }
    vary(ports) { $0.storePort = $1 }
    return all
  }()

  private static func questions(_ purpose: NodeQuestion.Purpose) -> [NodeQuestion] {
    let flags: [[WritableKeyPath<NodeQuestion, Bool>]] = [
      [], [\.hasAPITLS, \.hasStoreTLS], [\.hasAPIVariable, \.hasEtcdSetting], [\.hasAPIVariable, \.hasEndpoints],
    ]
    return flags.map { given in
      var question = NodeQuestion(purpose)
      for flag in given { question[keyPath: flag] = true }
      return question
    }
  }

  /// Whether the released command could work with this node.
  private static func isUsable(_ place: LocalNode.Place, _ question: NodeQuestion, _ machine: MachineFacts) -> Bool {
    let usablePorts: [MachineFacts.Port] = [question.hasAPITLS ? .secure : .plain, .silent]
    if place == .apiPort { return usablePorts.contains(machine.apiPort) }
    if place == .storePort { return usablePorts.contains(machine.storePort) }
    if question.hasAPITLS, question.purpose == .cache { return false }
    return machine.nodes.contains { $0.place == place && [.running, .forbidden].contains($0.state) }
  }

  private static func correction(
    from released: LocalNode.Place, to node: LocalNode, _ question: NodeQuestion, _ machine: MachineFacts
  ) -> Correction? {
    let wasUsable = isUsable(released, question, machine)
    switch question.purpose {
    case .store: return nil
    case .lock, .pipeline, .registry:
      guard !wasUsable else { return nil }
      if node == LocalNode(.watch, .starting), released == .apiPort { return .waitForStart }
      let isLeftOver = machine.members == [LocalNode(member, .stopped)]
      let isRunningNode = node.state == .running && node.place != .watch
      return question.purpose != .lock && isLeftOver && isRunningNode ? .leftoverFolder : nil
    case .cache, .events, .backup:
      if node.state == .starting { return .waitForStart }
      if node.state == .stopped { return wasUsable ? nil : .betterRefusal }
      guard node.folder != nil else { return nil }
      if !wasUsable { return .folderThatWasNotFound }
      return released == .service ? .folderBeforeService : nil
    }
  }

  @Test("Each choice that differs from release 0.9 is one of the corrections")
  func besideRelease() throws {
    var seen: Set<Correction> = []
    for question in NodeQuestion.Purpose.allCases.flatMap(Self.questions) {
      for machine in Self.machines {
        let released = ReleasedChoice(question: question, machine: machine).place
        let node = Choice(question, machine).node
        guard node.place != released else { continue }
        let correction = Self.correction(from: released, to: node, question, machine)
        seen.insert(try #require(correction, "\(released) became \(node) for \(question) on \(machine)"))
      }
    }
    #expect(seen == Set(Correction.allCases))
  }

  private static func besideService(_ state: LocalNode.State) -> MachineFacts {
    var machine = MachineFacts()
    machine.service = LocalNode(.service, .running)
    machine.serviceHasAPISocket = true
    machine.members = [LocalNode(member, state)]
    return machine
  }

  @Test("A node of the working directory that lacks the named cache gives way to the service")
  func otherCache() {
    var machine = Self.besideService(.running)
    machine.members[0].lacksCache = true
    #expect(Choice(NodeQuestion(.cache), machine).node.place == .service)
    machine.service?.state = .stopped
    machine.serviceHasAPISocket = false
    #expect(Choice(NodeQuestion(.cache), machine).node.place == Self.member)
  }

  @Test("A command that has waited for a node does not go to the service when that start fails")
  func failedStart() {
    let question = NodeQuestion(.cache)
    let first = Choice(question, Self.besideService(.starting))
    #expect(Choice(question, Self.besideService(.stopped), after: first).node == LocalNode(Self.member, .stopped))
    #expect(Choice(question, Self.besideService(.running), after: first).node == LocalNode(Self.member, .running))
  }

  @Test("A node with a port and a socket is one node, and so are the members of a cluster")
  func rivals() {
    var machine = Self.besideService(.stopped)
    machine.members.append(LocalNode(.member(folder: "cluster/m2"), .running))
    machine.apiPort = .plain
    machine.apiPortOwner = .service
    let choice = Choice(NodeQuestion(.cache), machine)
    #expect(choice.node == machine.members[1])
    #expect(choice.rivals.map(\.place) == [.service])
    machine.members = []
    #expect(Choice(NodeQuestion(.cache), machine).rivals == [])
    machine.apiPortOwner = nil
    #expect(Choice(NodeQuestion(.cache), machine).rivals.map(\.place) == [.service])
  }
}
