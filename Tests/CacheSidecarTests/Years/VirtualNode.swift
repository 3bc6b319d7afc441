import ClusterNode
import Keyspace
import LogStorage
import NIOCore
import Primitives
import StateMachine
import Synchronization

/// A node without threads or a disk, whose lease clock the test moves. State machine and quota are the real ones.
final class VirtualNode: NodeHandle {
  /// Faults that the product has had, put back between the sidecar and its store.
  enum Fault: String, CaseIterable {
    /// The history of gaps is never stored, so each gap gives all entries their whole TTL again.
    case forgetsGaps
    /// The quota refuses evictions as it refuses any other write.
    case stopsAtQuota
    case neverCompacts
  }

  private struct State {
    var machine = StateMachine()
    var clockMilliseconds: Int64 = 1_000
  }

  private static let alarm = Alarm(memberID: 1, kind: .noSpace)

  let auth = AuthGate(AuthState())
  private let quota: SpaceQuota
  private let fault: Fault?
  private let state = Mutex(State())

  init(quotaBytes: Int64?, fault: Fault?) {
    quota = SpaceQuota(setting: quotaBytes ?? -1)
    self.fault = fault
  }

  func advance(milliseconds: Int64) {
    state.withLock { $0.clockMilliseconds += milliseconds }
    let due = state.withLock { $0.machine.expiryBatch(at: LeaseClock(milliseconds: $0.clockMilliseconds)).ids }
    apply([.leaseExpire(ids: due)] + (quota.isRelaxed ? [.alarm(.deactivate, Self.alarm)] : []))
  }

  @discardableResult
  private func apply(_ commands: [Command]) -> [CommandResult] {
    state.withLock { state in
      var (results, events): ([CommandResult], [KeyspaceEvent]) = ([], [])
      state.machine.apply(
        CommandBatch(clock: LeaseClock(milliseconds: state.clockMilliseconds), commands: commands),
        index: state.machine.appliedIndex + 1, term: 1, results: &results, events: &events)
      while state.machine.advanceCompaction(maxKeys: 1_000) {}
      quota.note(usedBytes: state.machine.quotaBytes)
      return results
    }
  }

  func propose(_ commands: [Command], completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void)
  {
    if quota.admits(commands) { return completion(.success(apply(commands))) }
    apply([.alarm(.activate, Self.alarm)])
    completion(.failure(.noSpace))
  }

  func proposeBeyondQuota(
    _ commands: [Command], inBackground: Bool,
    completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void
  ) {
    if fault == .stopsAtQuota, !quota.admits(commands) { return completion(.failure(.noSpace)) }
    completion(.success(apply(commands.map(withFault))))
  }

  private func withFault(_ command: Command) -> Command {
    switch (fault, command) {
    case (.neverCompacts, .compact): return .tick
    case (.forgetsGaps, .transaction(var request)):
      request.success.removeAll { if case .put(let put) = $0 { put.key == "/leasehold/w/c/" } else { false } }
      return .transaction(request)
    default: return command
    }
  }

  func propose(
    _ commands: [Command], on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void
  ) { propose(commands, completion: completion) }

  func readBarrier(on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void) {
    completion(.success(()))
  }

  func read<R>(_ body: (borrowing StateMachine) throws -> R) rethrows -> R {
    try state.withLock { try body($0.machine) }
  }

  var leaseClock: LeaseClock { LeaseClock(milliseconds: state.withLock { $0.clockMilliseconds }) }
  var spaceQuota: SpaceQuota? { quota }
  var members: [ClusterMember] { [ClusterMember(id: 1, peerURLs: [])] }
  var status: NodeStatus { NodeStatus(clusterID: 1, memberID: 1, name: "virtual") }
  var header: (clusterID: UInt64, memberID: UInt64, term: UInt64) { (1, 1, 1) }
  var isLearner: Bool { false }
  var isCorrupt: Bool { false }

  // MARK: What a sidecar that is driven step by step does not ask for

  func pickLeaseID() -> LeaseID { preconditionFailure("the sidecar picks its own") }

  func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession {
    preconditionFailure("only `run` watches")
  }

  func changeMembership(
    _ change: MemberChange, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[ClusterMember], MembershipError>) -> Void
  ) { preconditionFailure("not a sidecar's request") }

  func transferLeadership(
    to target: UInt64, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<Void, TransferError>) -> Void
  ) { preconditionFailure("not a sidecar's request") }

  func defragment(on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, StorageError>) -> Void) {
    preconditionFailure("not a sidecar's request")
  }
}
