import ClusterNode
import HostSupport
import LeaseholdServiceSupport
import LogStorage
import Logging
import PeerProtocol
import PeerTransport
import SidecarServer
import StateMachine
import Synchronization

/// Carries the questions of `OtherMembers` between the members, over their peer ports.
final class SidecarQuestions: Sendable {
  private enum Respondent {
    /// The member has no sidecar.
    case nobody
    case starting
    case running(CheckupAPI)
  }

  /// Begins each answer. A member that does not answer questions yet describes its cluster instead.
  private static let magic = Array("LHSA".utf8)

  private let node: Node
  private let access: PeerAccess
  private let respondent: Mutex<Respondent>
  private let silentMembers = Mutex<Set<String>>([])

  init(_ node: Node, _ access: PeerAccess, on transport: PeerTransport?) {
    self.node = node
    self.access = access
    respondent = Mutex(access.settings.hosted == nil ? .nobody : .starting)
    transport?.answerQuestions { [weak self] question, reply in
      Task { [self] in reply(await self?.answer(question) ?? []) }
    }
  }

  func answer(by api: CheckupAPI) { respondent.withLock { $0 = .running(api) } }

  func stopAnswering() { respondent.withLock { $0 = .starting } }

  private func answer(_ question: String) async -> [UInt8] {
    switch respondent.withLock({ $0 }) {
    case .nobody: Self.magic
    case .starting: []
    case .running(let api): await Self.magic + api.answer(question)
    }
  }

  var otherMembers: OtherMembers {
    OtherMembers { [self] in
      await ask($0, at: others, patience: $1)
    } promptly: { [self] in
      await askPromptly($0, patience: $1)
    }
  }

  private var others: [ClusterMember] { node.members.filter { $0.id != node.identity.memberID && $0.hasStarted } }

  /// A silent member gets the question in the background. Once it answers, the next question waits for it again.
  private func askPromptly(_ question: String, patience: Duration) async -> [String: [UInt8]] {
    let silent = silentMembers.withLock { $0 }
    let members = others
    let lagging = members.filter { silent.contains($0.name) }
    if !lagging.isEmpty { Task { note(await ask(question, at: lagging, patience: patience), from: lagging) } }
    let prompt = members.filter { !silent.contains($0.name) }
    let answers = await ask(question, at: prompt, patience: patience)
    note(answers, from: prompt)
    return answers
  }

  private func note(_ answers: [String: [UInt8]], from members: [ClusterMember]) {
    silentMembers.withLock { silent in
      silent.formUnion(members.map(\.name))
      silent.subtract(answers.keys)
    }
  }

  private func ask(_ question: String, at members: [ClusterMember], patience: Duration) async -> [String: [UInt8]] {
    await withTaskGroup(of: (String, [UInt8]?).self) { group in
      for member in members {
        group.addTask { (member.name, await within(patience) { await self.ask(question, at: member) } ?? nil) }
      }
      var answers: [String: [UInt8]] = [:]
      for await (name, answer) in group { answers[name] = answer }
      return answers
    }
  }

  private func ask(_ question: String, at member: ClusterMember) async -> [UInt8]? {
    let own = node.identity
    var hello = PeerHello(
      purpose: .describe, clusterID: own.clusterID, senderID: own.memberID, addresseeID: member.id, senderURLs: [])
    hello.question = question
    for url in member.peerURLs {
      do {
        let answer = try await access.ask(url, with: hello)
        return answer.starts(with: Self.magic) ? Array(answer.dropFirst(Self.magic.count)) : nil
      } catch {
        access.logger.debug("a member cannot be asked", metadata: ["url": "\(url)", "reason": "\(error)"])
      }
    }
    return nil
  }
}
