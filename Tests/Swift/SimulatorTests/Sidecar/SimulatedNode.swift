import ClusterNode
import Keyspace
import NIOCore
import NodeCore
import NodeTestSupport
import Primitives
import SidecarCore
import StateMachine

/// A simulated member as `NodeStore` sees a node. Everything runs on the world's thread.
final class SimulatedNode: StandInNode, @unchecked Sendable {
  typealias Answer = @Sendable (Result<[CommandResult], ProposalError>) -> Void

  /// Tickets from this number on belong to sidecars.
  static let firstTicket: Ticket = 1 << 32
  /// Written when the single records begin in a world that has had pairs.
  static let upgradeKey = StoreLayout().prefix + "upgraded"

  let auth = AuthGate(AuthState())
  /// So few that a handful of entries needs several commits.
  let backgroundUnits = 4
  private unowned let sidecar: SimulatedSidecar
  private var lastTicket = SimulatedNode.firstTicket
  private var waiters: [Ticket: (answer: Answer, askedAt: Int64)] = [:]
  private var outbox: [MemberEvent] = []
  private var watches = StandInWatches()
  private var dueAction: (@Sendable () -> Void)?
  /// When the oldest read was asked for that the sidecar has not dealt with yet.
  var oldestReadAt: Int64?

  init(_ sidecar: SimulatedSidecar) { self.sidecar = sidecar }

  private var world: World { sidecar.world }
  private var member: SimulatedMember { sidecar.member }

  // MARK: The member's side

  func takeOutbox() -> [MemberEvent] {
    defer { outbox = [] }
    return outbox
  }

  func answered(_ ticket: Ticket, _ result: Result<[CommandResult], ProposalError>, isRead: Bool = false) {
    guard let waiter = waiters.removeValue(forKey: ticket) else {
      return world.oracle.violate("member \(member.id) answers ticket \(ticket), which its sidecar does not hold")
    }
    if isRead { oldestReadAt = min(oldestReadAt ?? .max, waiter.askedAt) }
    sidecar.wake { waiter.answer(result) }
  }

  /// Receives the events that the member has applied. Now and then all watches break.
  func applied(_ events: [KeyspaceEvent]) {
    if !events.isEmpty, !world.faults.isOver, sidecar.random(0, 300) == 0 { return breakWatches() }
    let told = world.mistake == .missesDeletions ? events.filter { $0.kind == .put } : events
    sidecar.wake {
      watches.publish(told)
      if member.life!.machine.mayHaveDueKeys { dueAction?() }
    }
  }

  func breakWatches() { sidecar.wake { watches.breakAll() } }

  /// Fails all requests.
  func stop() {
    for (_, waiter) in waiters.sorted(by: { $0.key < $1.key }) { waiter.answer(.failure(.stopped)) }
    (waiters, dueAction) = ([:], nil)
  }

  // MARK: The sidecar's side

  var members: [ClusterMember] { member.life!.machine.cluster.members }
  var leaseClock: LeaseClock {
    max(member.life!.core.clock.read(at: member.time(world.now)), member.life!.machine.clock)
  }
  var isServingCallers: Bool { sidecar.random(0, 1) == 0 }

  func read<R>(_ body: (borrowing StateMachine) throws -> R) rethrows -> R { try body(member.life!.machine) }

  func onDueKeys(_ action: @escaping @Sendable () -> Void) { dueAction = action }

  func readBarrier(on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void) {
    ask({ completion($0.map { _ in }) }) { .read($0) }
  }

  func propose(_ commands: [Command], completion: @escaping Answer) {
    let guarded = commands.map(Self.guardingNewMarkers)
    ask(completion) { .proposal(guarded, bytes: guarded.reduce(0) { $0 + $1.approximateBytes }, ticket: $0) }
  }

  func proposeBeyondQuota(_ commands: [Command], inBackground: Bool, completion: @escaping Answer) {
    if makesMistake(commands, completion) { return }
    let kept = commands.map(keepingPairs)
    guard inBackground else { return propose(kept, completion: completion) }
    let guarded = kept.map(Self.guardingNewMarkers)
    ask(completion) {
      .backgroundProposal(guarded, bytes: guarded.reduce(0) { $0 + $1.approximateBytes }, ticket: $0)
    }
  }

  /// In a world with pairs, only `SimulatedSidecar.upgrade` begins the single records.
  private func keepingPairs(_ command: Command) -> Command {
    guard case .lastingKeys = command, world.singlesFrom > 0 else { return command }
    return .lastingKeys(below: "unused/")
  }

  /// A real sidecar begins the single records before its first request, so no new marker can come after them.
  private static func guardingNewMarkers(_ command: Command) -> Command {
    guard case .grantAndTransact(let grants, var request, let revokes) = command else { return command }
    let createsMarker = request.success.contains { operation in
      guard case .put(let put) = operation, put.key.hasPrefix(StoreLayout().allMarkers) else { return false }
      return !request.comparisons.contains { comparison in
        guard case .modRevision(let revision) = comparison.target else { return false }
        return revision > 0 && comparison.result == .equal && comparison.range == .single(put.key)
      }
    }
    if createsMarker { request.comparisons.append(.isAbsent(upgradeKey)) }
    return .grantAndTransact(grants: grants, request: request, revokes: revokes)
  }

  func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession {
    StandInSession { [self] request in
      watches.add(request, sink, in: member.life!.machine.keyspace)
    } end: { [self] in
      watches.remove(sink)
    }
  }

  private func ask(_ answer: @escaping Answer, _ event: (Ticket) -> MemberEvent) {
    if sidecar.isStopped { return answer(.failure(.stopped)) }
    lastTicket += 1
    waiters[lastTicket] = (answer, world.now)
    outbox.append(event(lastTicket))
  }

  private func makesMistake(_ commands: [Command], _ completion: @escaping Answer) -> Bool {
    switch (world.mistake, commands.last) {
    case (.renewsNothing, .leaseRenew(let ids)?):
      completion(.success([.leasesRenewed(ids.map { _ in 1 }, revision: 0)]))
    case (.evictsUnguarded, .putUnchanged(var request)?) where !sidecar.isStopped:
      sidecar.after(microseconds: 300_000) { [self] in
        let keyspace = member.life!.machine.keyspace
        request.items = try request.items.map { item in
          let present = try keyspace.range(RangeQuery(.single(item.key))).records.first
          return PutUnchangedRequest.Item(item.key, modRevision: present?.modRevision ?? 0, value: item.value)
        }
        sidecar.wake { propose(commands.dropLast() + [.putUnchanged(request)], completion: completion) }
      }
    default: return false
    }
    return true
  }
}
