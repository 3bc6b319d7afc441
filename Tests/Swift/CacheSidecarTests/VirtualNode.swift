import CacheSidecar
import ClusterNode
import EmbeddedStore
import HostSupport
import Keyspace
import NIOCore
import NIOPosix
import NodeTestSupport
import Primitives
import SidecarCore
import StateMachine
import Synchronization

/// A node without threads or a disk, for the real `NodeStore`. State machine and quota are the real ones. Tests move
/// its clock, hold back its answers, and let it crash at any transition.
final class VirtualNode: StandInNode {
  typealias Answer = @Sendable (Result<[CommandResult], ProposalError>) -> Void

  /// Faults that the product has had, put back between the sidecar and its store.
  enum Fault: String, CaseIterable {
    /// The history of gaps is never stored, so each gap gives all entries their whole TTL again.
    case forgetsGaps
    /// The quota refuses evictions as it refuses any other write.
    case stopsAtQuota
    case neverCompacts
  }

  struct State {
    var machine = StateMachine()
    var nowMilliseconds: Int64 = 1_000
    var watches = StandInWatches()
    var onDueKeys: (@Sendable () -> Void)?
    /// Watches receive no events.
    var holdsNews = false
    /// The number of transitions that are applied before the node goes down; nil if it stays up.
    var transitionsUntilCrash: Int?
    var isDown = false
    /// The number of proposals that are still to fail.
    var failures = 0
    /// Says which proposals wait in `held`.
    var holds: @Sendable ([Command]) -> Bool = { _ in false }
    var held: [@Sendable () -> Void] = []
    var interruption: (steps: Int, body: @Sendable () async -> Void)?
    var hasCallers = false
    var readCount = 0
    var proposalCount = 0
    var renewedLeases = 0
    var committedTransitions = 0
  }

  private static let alarm = Alarm(memberID: 1, kind: .noSpace)

  let auth = AuthGate(AuthState())
  let state = Mutex(State())
  private let form: EntryForm
  private let quota: SpaceQuota
  private let fault: Fault?

  /// With `.pair`, the records never become lasting keys, so all entries are pairs, as on etcd.
  init(_ form: EntryForm = .single, quotaBytes: Int64? = nil, fault: Fault? = nil) {
    self.form = form
    quota = SpaceQuota(setting: quotaBytes ?? -1)
    self.fault = fault
  }

  /// The same data after a restart of the process.
  convenience init(restarting other: VirtualNode) {
    self.init(other.form)
    let (machine, now) = other.state.withLock { ($0.machine, $0.nowMilliseconds) }
    state.withLock { ($0.machine, $0.nowMilliseconds) = (machine, now) }
  }

  func makeStore() -> NodeStore {
    NodeStore(node: self, eventLoop: MultiThreadedEventLoopGroup.singleton.any(), clock: clock)
  }

  // MARK: What tests do

  var clock: SidecarClock {
    SidecarClock(monotonicMilliseconds: { [self] in now }, wallMilliseconds: { [self] in now })
  }
  var now: Int64 { state.withLock { $0.nowMilliseconds } }
  var renewedLeases: Int { state.withLock { $0.renewedLeases } }
  var committedTransitions: Int { state.withLock { $0.committedTransitions } }
  var leaseCount: Int { state.withLock { $0.machine.leases.count } }
  var heldCount: Int { state.withLock { $0.held.count } }

  /// Moves the clock, and expires the leases that are due. Those of single records are the evictor's.
  func advance(milliseconds: Int64) {
    state.withLock { $0.nowMilliseconds += milliseconds }
    while case let due = state.withLock({ $0.machine.expiryBatch(at: LeaseClock(milliseconds: $0.nowMilliseconds)).ids }
    ),
      !due.isEmpty
    {
      apply([.leaseExpire(ids: due)])
    }
    // Only an applied clock makes a single record due.
    apply([.tick] + (quota.isRelaxed ? [.alarm(.deactivate, Self.alarm)] : []))
  }

  func put(_ key: Bytes, _ value: Bytes, lease: LeaseID = 0) { apply([.put(PutRequest(key, value, lease: lease))]) }
  func delete(_ key: Bytes) { apply([.delete(DeleteRequest(.single(key)))]) }

  /// Also stops within a log entry, which a node never does, but etcd between its transactions.
  func crash(afterTransitions count: Int) { state.withLock { $0.transitionsUntilCrash = count } }

  /// Calls `body` between two steps of others: once, before the read or commit that follows this number of them.
  func interrupt(afterSteps count: Int, _ body: @escaping @Sendable () async -> Void) {
    state.withLock { $0.interruption = (count, body) }
  }

  func holdProposals() { state.withLock { $0.holds = { _ in true } } }
  func holdRenewals() { state.withLock { $0.holds = { if case .leaseRenew? = $0.first { true } else { false } } } }

  func releaseHeld() {
    let held = state.withLock { state in
      defer { (state.holds, state.held) = ({ _ in false }, []) }
      return state.held
    }
    for proposal in held { proposal() }
  }

  func holdNews() { state.withLock { $0.holdsNews = true } }
  func breakWatches() { state.withLock { $0.watches.breakAll() } }

  /// Starts the watches again. They then receive all events.
  func releaseNews() {
    state.withLock { $0.holdsNews = false }
    breakWatches()
  }

  // MARK: The node

  var leaseClock: LeaseClock { LeaseClock(milliseconds: now) }
  var spaceQuota: SpaceQuota? { quota }
  var members: [ClusterMember] { [ClusterMember(id: 1, peerURLs: [])] }
  var isServingCallers: Bool { state.withLock { $0.hasCallers } }

  func onDueKeys(_ action: @escaping @Sendable () -> Void) { state.withLock { $0.onDueKeys = action } }

  func read<R>(_ body: (borrowing StateMachine) throws -> R) rethrows -> R {
    try state.withLock { try body($0.machine) }
  }

  func readBarrier(on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void) {
    state.withLock { $0.readCount += 1 }
    step { [self] in completion(state.withLock { $0.isDown } ? .failure(.stopped) : .success(())) }
  }

  func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession {
    StandInSession { [self] request in
      state.withLock { $0.watches.add(request, sink, in: $0.machine.keyspace) }
    } end: { [self] in
      state.withLock { $0.watches.remove(sink) }
    }
  }

  func propose(_ commands: [Command], completion: @escaping Answer) {
    if quota.admits(commands) { return take(commands, completion) }
    apply([.alarm(.activate, Self.alarm)])
    completion(.failure(.noSpace))
  }

  func proposeBeyondQuota(_ commands: [Command], inBackground: Bool, completion: @escaping Answer) {
    if fault == .stopsAtQuota, !quota.admits(commands) { return completion(.failure(.noSpace)) }
    take(commands.map(withFault), completion)
  }

  private func withFault(_ command: Command) -> Command {
    switch (fault, command) {
    case (_, .lastingKeys) where form == .pair: return .lastingKeys(below: "unused/")
    case (.neverCompacts, .compact): return .tick
    case (.forgetsGaps, .transaction(var request)):
      request.success.removeAll { if case .put(let put) = $0 { put.key == "/leasehold/w/c/" } else { false } }
      return .transaction(request)
    default: return command
    }
  }

  private func take(_ commands: [Command], _ completion: @escaping Answer) {
    let commit: @Sendable () -> Void = { completion(self.commit(commands)) }
    let isHeld = state.withLock { state in
      state.proposalCount += 1
      if state.holds(commands) { state.held.append(commit) }
      return state.holds(commands)
    }
    if !isHeld { step(commit) }
  }

  private func step(_ work: @escaping @Sendable () -> Void) {
    let body = state.withLock { state -> (@Sendable () async -> Void)? in
      state.interruption?.steps -= 1
      return state.interruption?.steps == -1 ? state.interruption.take()?.body : nil
    }
    guard let body else { return work() }
    Task {
      await body()
      work()
    }
  }

  private func commit(_ commands: [Command]) -> Result<[CommandResult], ProposalError> {
    let (part, fails) = state.withLock { state -> ([Command], Bool) in
      if state.isDown { return ([], true) }
      if state.failures > 0 {
        state.failures -= 1
        return ([], true)
      }
      return (Self.beforeCrash(commands, &state), state.isDown)
    }
    let results = apply(part)
    return fails ? .failure(.stopped) : .success(results)
  }

  private static func beforeCrash(_ commands: [Command], _ state: inout State) -> [Command] {
    guard var left = state.transitionsUntilCrash else { return commands }
    defer { state.transitionsUntilCrash = left }
    for (place, command) in commands.enumerated() {
      if case .putUnchanged(var request) = command {
        left -= request.items.count
        if left >= 0 { continue }
        request.items.removeLast(-left)
        state.isDown = true
        return commands[..<place] + [.putUnchanged(request)]
      }
      left -= 1
      if left >= 0 { continue }
      state.isDown = true
      return Array(commands[..<place])
    }
    return commands
  }

  @discardableResult
  private func apply(_ commands: [Command]) -> [CommandResult] {
    state.withLock { state in
      var (results, events): ([CommandResult], [KeyspaceEvent]) = ([], [])
      state.machine.apply(
        CommandBatch(clock: LeaseClock(milliseconds: state.nowMilliseconds), commands: commands),
        index: state.machine.appliedIndex + 1, term: 1, results: &results, events: &events)
      while state.machine.advanceCompaction(maxKeys: 1_000) {}
      quota.note(usedBytes: state.machine.quotaBytes)
      for result in results {
        if case .transaction(let result, _) = result, result.succeeded { state.committedTransitions += 1 }
        if case .leasesRenewed(let granted, _) = result { state.renewedLeases += granted.count { $0 > 0 } }
      }
      if !state.holdsNews { state.watches.publish(events) }
      if state.machine.mayHaveDueKeys { state.onDueKeys?() }
      return results
    }
  }
}
