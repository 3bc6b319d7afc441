import DeliveryCore
import LeaseholdCallbackCore
import Primitives
import SidecarCore

/// What `docs/reference/callbacks.md` promises a server. `CacheOracle` sees to it that no entry goes before its call has succeeded.
final class CallbackOracle: @unchecked Sendable {
  /// The tasks of a sidecar run within this time after they are woken.
  private static let momentMicroseconds: Int64 = 1_000

  private unowned let world: World
  private let name: String
  /// By sequence number: whether the deletion was due in the store when the last question about it was asked.
  private var questions: [UInt64: Bool] = [:]
  /// When a question was answered with yes. Each answer serves one call.
  private var confirmations: [UInt64: Int64] = [:]
  private var open: [Call] = []
  private var taken: Set<UInt64> = []
  /// Events from before the first subscription are not sent.
  private var firstHead: UInt64?
  var hasLateVeto = false

  init(_ world: World, name: String) {
    self.world = world
    self.name = name
  }

  func noteNewProcess() {
    open = []
    confirmations = [:]
  }

  func takeLateVeto() -> Bool { world.faults.isOver && exchange(&hasLateVeto, with: false) }

  // MARK: The sidecar

  func received(_ messages: [CallbackMessage]) {
    for message in messages {
      switch message {
      case .hello(_, let head): firstHead = firstHead ?? head
      case .noCall(let sequence, _): world.cacheOracle.isCancelled(sequence, at: name)
      case .call(let call) where call.deletion.map { $0.eviction != call.sequence } == true:
        world.cacheOracle.isCancelled(call.sequence, at: name)
      case .gap: world.oracle.violate("\(name) has missed events")
      case .call, .withdrawal: break
      }
    }
  }

  func asks(_ sequences: [UInt64]) {
    for sequence in sequences { questions[sequence] = world.cacheOracle.isDue(sequence) }
  }

  func confirms(_ sequences: [UInt64]) { for sequence in sequences { confirmations[sequence] = world.now } }

  // MARK: The server

  func begins(_ call: Call, in sidecar: SimulatedSidecar) {
    let what = "the call for \(call.sequence)"
    world.oracle.expect(open.count < CallWindow.most, "\(what) is one too many")
    world.oracle.expect(!open.contains { $0.subject == call.subject }, "\(what) joins another about \(call.subject)")
    open.append(call)
    guard let deletion = call.deletion else { return }
    guard let confirmedAt = confirmations.removeValue(forKey: call.sequence) else {
      return world.oracle.violate("\(what) has no confirmation of its own")
    }
    let hasWaited = world.now - max(confirmedAt, sidecar.resumedAt) > Self.momentMicroseconds * 1_000
    world.oracle.expect(!hasWaited, "\(what) has waited after its confirmation")
    let isDue = questions[call.sequence] == true || world.cacheOracle.isDue(call.sequence)
    world.oracle.expect(isDue, "\(what) deletes \(call.subject), which was rescued before its confirmation")
    for referrer in world.cacheOracle.pendingReferrers(of: call.subject, in: "c", before: deletion.eviction) {
      world.oracle.expect(taken.contains(referrer), "\(what) goes before that for its referrer, \(referrer)")
    }
  }

  func ends(_ call: Call) { open.removeAll { $0 == call } }

  /// The server has deleted the blob, or has taken the event.
  func takes(_ call: Call) {
    taken.insert(call.sequence)
    guard let deletion = call.deletion else { return }
    taken.insert(deletion.eviction)
    world.cacheOracle.acknowledges([deletion.eviction], as: name, goneEntry: EntryName(cache: "c", key: call.subject))
  }

  /// The journal of a world with a CI engine has only that engine's events.
  func checkEvents(through head: UInt64) {
    guard let firstHead else { return world.oracle.violate("\(name) has never subscribed") }
    let missing = stride(from: firstHead + 1, through: head, by: 1).filter { !taken.contains($0) }
    world.oracle.expect(missing.isEmpty, "the engine is never called for \(missing)")
  }
}
