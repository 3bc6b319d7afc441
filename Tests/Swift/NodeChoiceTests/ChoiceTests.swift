import NodeChoice
import Testing

/// Every combination of set-ups. `test_node_choice` runs a table of them with real processes.
@Suite("Choice of the node")
struct ChoiceTests {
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

  /// Expects that `holds` is true for each combination, unless it is nil. At least one must apply.
  private static func expect(
    _ purposes: [NodeQuestion.Purpose], _ holds: (NodeQuestion, MachineFacts, LocalNode) -> Bool?
  ) throws {
    for purpose in purposes {
      var count = 0
      for question in questions(purpose) {
        for machine in machines {
          let node = Choice(question, machine).node
          guard let isRight = holds(question, machine, node) else { continue }
          try #require(isRight, "\(node) for \(question) on \(machine)")
          count += 1
        }
      }
      #expect(count > 0, "\(purpose)")
    }
  }

  private static func isPlain(_ question: NodeQuestion) -> Bool { !question.hasAPITLS && !question.hasAPIVariable }

  @Test("A node that the user has named is taken, whatever runs on the machine")
  func named() throws {
    try Self.expect([.cache, .pipeline]) { question, _, node in
      question.hasAPIVariable ? node.place == .variable : nil
    }
    try Self.expect([.backup, .store, .lock, .registry]) { question, _, node in
      question.hasEndpoints ? node.place == .endpoints : nil
    }
  }

  @Test("The commands of a cache take a watch first, and then a node of the working directory before the service")
  func caches() throws {
    try Self.expect([.cache]) { question, machine, node in
      !question.hasAPIVariable && machine.watch?.state == .running ? node.place == .watch : nil
    }
    try Self.expect([.cache, .events]) { question, machine, node in
      // The node at a silent port may be the one that is meant.
      guard machine.apiPort != .silent else { return nil }
      let hasOwnNode = (machine.members + machine.dataFolders).contains { $0.state == .running }
      return Self.isPlain(question) && hasOwnNode ? node.place != .service && node.state != .stopped : nil
    }
    try Self.expect([.cache, .events]) { question, machine, node in
      Self.isPlain(question) && machine.service?.state == .running ? node.state != .stopped : nil
    }
  }

  @Test("etcd's API is the service's socket only while the default port is of no use")
  func store() throws {
    try Self.expect([.store]) { question, machine, node in
      guard !question.hasEndpoints else { return nil }
      let isPortUseless = [.closed, .secure].contains(machine.storePort)
      let takesService = !question.hasStoreTLS && machine.serviceHasStoreSocket && isPortUseless
      return node.place == (takesService ? .service : .storePort)
    }
  }

  @Test("A lock takes a store at the default port, and otherwise waits for a cluster that has been used")
  func locks() throws {
    try Self.expect([.lock, .registry]) { question, machine, node in
      !question.hasAPIVariable && [.plain, .silent].contains(machine.storePort) ? node.place == .storePort : nil
    }
    try Self.expect([.lock]) { question, machine, node in
      let hasCluster = machine.storePort == .closed && machine.members.contains(where: \.hasData)
      return Self.isPlain(question) && hasCluster ? [Self.member, .service].contains(node.place) : nil
    }
    try Self.expect([.lock, .registry, .pipeline]) { _, machine, node in
      let isShared = machine.service != nil || !machine.members.isEmpty || machine.apiPort != .closed
      return isShared ? node.place != .watch : nil
    }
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
