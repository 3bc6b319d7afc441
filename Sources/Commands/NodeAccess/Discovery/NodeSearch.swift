import CommandSupport
import FoundationEssentials
import Glibc
import HostSupport
import NodeChoice
import Synchronization

/// Finds the node of a command: surveys the machine, lets `Choice` decide, and tells the user.
package struct NodeSearch: Sendable {
  private static let startPatience = Duration.seconds(10)
  /// A shell may not even have started the program of the line before, if that ends with `&`. And a node that opens its
  /// sockets during a survey may look absent.
  private static let maxLooksAtAbsentNode = 10
  private static let pollMicroseconds: UInt32 = 50_000
  private static let settledSearch = Mutex<NodeSearch?>(nil)
  private static let hasAnnounced = Atomic(false)

  package let choice: Choice
  /// Empty if the user has named the node.
  package let facts: MachineFacts
  let question: NodeQuestion
  private let cache: String?
  /// The node that would have got the command if it had started in time.
  private var lateNode: LocalNode?

  package var node: LocalNode { choice.node }
  private var purpose: NodeQuestion.Purpose { question.purpose }

  /// Looks once.
  package init(_ question: NodeQuestion, cache: String? = nil, after former: Choice? = nil, infersNodes: Bool = true) {
    self.question = question
    self.cache = cache
    var facts = MachineFacts()
    if !Choice(question, facts).isNamed {
      facts = MachineSurvey(for: question.purpose, cache: cache, infersNodes: infersNodes).facts
    }
    if [.events, .backup].contains(question.purpose) { Self.dropFolders(notMeantByVariable: &facts) }
    self.facts = facts
    choice = former.map { Choice(question, facts, after: $0) } ?? Choice(question, facts)
  }

  /// Waits for a node that is starting, and blocks the thread meanwhile. Later calls get the same node, so that all requests
  /// of a command go to one.
  package static func settled(_ question: NodeQuestion, cache: String? = nil) -> NodeSearch {
    if let search = settledSearch.withLock({ $0 }) { return search }
    var search = NodeSearch(question, cache: cache)
    let end = ContinuousClock.now + startPatience
    var looksAtAbsentNode = 0
    while ![.running, .forbidden].contains(search.node.state), .now < end {
      looksAtAbsentNode = search.node.state == .starting ? 0 : looksAtAbsentNode + 1
      guard looksAtAbsentNode < maxLooksAtAbsentNode else { break }
      usleep(pollMicroseconds)
      search = NodeSearch(question, cache: cache, after: search.choice)
    }
    // A process that has still opened no socket must not hide a node that answers.
    if search.node.state == .starting {
      var certain = NodeSearch(question, cache: cache, infersNodes: false)
      if certain.node.place != search.node.place { certain.lateNode = search.node }
      if certain.node.state == .running { search = certain }
    }
    settledSearch.withLock { $0 = search }
    return search
  }

  /// `janitor` and `snapshot save` cannot use the address in `LEASEHOLD_API`. But if it is set, they must not take a node in
  /// the working directory that it does not name.
  private static func dropFolders(notMeantByVariable facts: inout MachineFacts) {
    guard variable != nil else { return }
    facts.members = facts.members.filter(isMeant)
    facts.dataFolders = facts.dataFolders.filter(isMeant)
  }

  static var variable: String? {
    ProcessInfo.processInfo.environment["LEASEHOLD_API"].flatMap { $0.isEmpty ? nil : $0 }
  }

  private static func isMeant(_ node: LocalNode) -> Bool {
    variable.map { resolvedPath(String($0.trimmingPrefix("unix:"))) } == resolvedPath(node.apiSocket)
  }

  // MARK: Messages

  /// Names the choice on standard error, once, if the user may have meant another node.
  package func announce() {
    if [.events, .backup].contains(purpose), node.place == .service, let address = Self.variable, !Self.isMeant(node) {
      SidecarClient.warnOnce(
        "this command cannot use LEASEHOLD_API (\(address)), so it uses \(node.name): to choose, give \(flag)")
      return
    }
    guard !rivalNames.isEmpty, !Self.hasAnnounced.exchange(true, ordering: .relaxed) else { return }
    let rivals = rivalNames.joined(separator: " or ")
    Console.complain("Note: this uses \(node.name), and not \(rivals). To choose, use \(flag).".printable)
  }

  private var rivalNames: [String] {
    let late = lateNode.map { ["\($0.name) (still starting)"] } ?? []
    let others = choice.rivals.filter { $0.place != lateNode?.place }
    return late + others.map { $0.state == .stopped ? "\($0.name) (stopped)" : $0.name }
  }

  private var flag: String {
    switch purpose {
    case .events: "--events"
    case .backup, .store: "--endpoints"
    case .cache, .pipeline, .registry, .lock: "--api or LEASEHOLD_API"
    }
  }

  /// Says which nodes are down, and how to start them. Nil if none is known to be.
  package var absence: String? {
    let found = node.folder == nil ? facts.nodes : [node] + choice.others
    let sentences = found.filter { [.stopped, .starting].contains($0.state) }.compactMap { node -> String? in
      guard node.place == .watch, node.state == .stopped else { return "\(node.condition): \(node.remedy)" }
      return purpose == .cache ? LocalWatch.absence(ofCache: cache) : nil
    }
    return sentences.isEmpty ? nil : sentences.joined(separator: "; ")
  }

  /// The advice for a command that finds no sidecar at the chosen address. Nil if the address itself says enough.
  var advice: String? {
    guard node.state != .running else { return nil }
    let others = facts.otherFolders.map { "for \($0.name), give --api \($0.apiAddress.shellWord)" }
    let known = [absence].compactMap(\.self) + others
    guard known.isEmpty else { return known.joined(separator: "; ") }
    if node.state == .starting { return "\(node.condition): \(node.remedy)" }
    guard node.place == .apiPort else { return nil }
    if facts.dataFolders.count(where: \.isUp) > 1 { return "several nodes run in this folder: choose one with --api" }
    if let node = facts.dataFolders.first(where: { $0.state == .forbidden }) {
      return "this user may not open \(node.apiSocket): run the command as the node's user, or give --api"
    }
    let watched = cache.map { "no folder called \($0)" } ?? "no folder"
    return """
      no node was found in this folder or as a service, and \(watched) is being watched. If your node runs elsewhere, \
      give its address with --api, such as unix:DATA-DIR/api.sock. `leasehold --help` shows how to start one
      """
  }
}
