import CacheSidecar
import EtcdStore
import HostSupport
import Keyspace
import Primitives
import StateMachine
import Synchronization

/// A model of etcd as its clients see it, in this process, with a clock that tests control. Leases have whole seconds,
/// and get their whole TTL again at every change of leader. At most a thousand of them expire per second. Watches may
/// lose deletions around a compaction, and transactions have etcd's limits.
final class ModelEtcd: EtcdBackend {
  struct Lease {
    var seconds: Int64
    var endsAt: Int64
  }

  struct State {
    var machine = StateMachine()
    var now: Int64 = 1_000
    var leases: [LeaseID: Lease] = [:]
    var nextLease: LeaseID = 100
    var history: [KeyspaceEvent] = []
    var watchers: [Watcher] = []
    var sleepers: [(until: Int64, continuation: CheckedContinuation<Void, Never>)] = []
    var losesDeletes = false
    var isDown = false
    /// Transactions with puts are carried out at once, but answered later.
    var holdsAnswers = false
    var requests = 0
    var puts = 0
    var mostLeases = 0
    var grants = 0
  }

  struct Watcher {
    var range: KeyRange
    var kind: WatchKind
    var continuation: AsyncThrowingStream<WatchBatch, any Error>.Continuation

    /// etcd tells the previous records, and so their leases, only on request.
    func view(of events: [KeyspaceEvent]) -> [KeyspaceEvent] {
      events.filter { range.contains($0.record.key) && !($0.kind == .put && kind == .deletions) }.map {
        KeyspaceEvent(kind: $0.kind, record: $0.record, previous: kind == .changesWithPrevious ? $0.previous : nil)
      }
    }
  }

  static let minSeconds: Int64 = 2
  let state = Mutex(State())

  /// Returns a clock with any starting point that runs at the same speed as the others.
  func clock(offset: Int64 = 0) -> SidecarClock {
    var clock = SidecarClock(
      monotonicMilliseconds: { [self] in now + offset }, wallMilliseconds: { [self] in now + offset })
    clock.sleep = { [self] milliseconds in try await sleep(milliseconds) }
    return clock
  }

  var now: Int64 { state.withLock { $0.now } }
  var leaseCount: Int { state.withLock { $0.leases.count } }
  var puts: Int { state.withLock { $0.puts } }

  private func sleep(_ milliseconds: Int64) async throws {
    let until = now + milliseconds
    // A cancellation may wake a sleeper once too often. The loops that sleep can handle this.
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let isOver = state.withLock { state in
          if state.now >= until || Task.isCancelled { return true }
          state.sleepers.append((until, continuation))
          return false
        }
        if isOver { continuation.resume() }
      }
    } onCancel: {
      wakeAll()
    }
    try Task.checkCancellation()
    if now < until { try await sleep(until - now) }
  }

  private func wakeAll() {
    let woken = state.withLock { state in
      defer { state.sleepers = [] }
      return state.sleepers
    }
    for sleeper in woken { sleeper.continuation.resume() }
  }

  // MARK: Controls for tests

  /// Advances in steps, so that every task that waits for a time acts at that time. Half a second is etcd's own step.
  func advance(milliseconds: Int64, settle: () async throws -> Void) async rethrows {
    var left = milliseconds
    while left > 0 {
      let step = min(left, 500)
      left -= step
      let asleep = state.withLock { $0.sleepers.count }
      let woken = state.withLock { state in
        state.now += step
        Self.expire(&state)
        let due = state.sleepers.filter { $0.until <= state.now }
        state.sleepers.removeAll { $0.until <= state.now }
        return due
      }
      for sleeper in woken { sleeper.continuation.resume() }
      try await settle()
      await untilAsleep(asleep)
    }
  }

  /// Advances at once, for tests in which no task sleeps and nothing is watched.
  func jump(milliseconds: Int64) {
    state.withLock { state in
      state.now += milliseconds
      while state.leases.values.contains(where: { $0.endsAt <= state.now }) { Self.expire(&state) }
      state.history = []
    }
  }

  /// Waits until the woken tasks sleep again. A delayed task must not see several steps as one, because the store clock
  /// counts only a part of such a pause. Some tasks do not sleep again, so this ends after two seconds.
  private func untilAsleep(_ count: Int) async {
    for _ in 0..<200 {
      let isSettled = state.withLock { $0.sleepers.count >= count || $0.holdsAnswers || $0.isDown }
      if isSettled { return }
      try? await Task.sleep(for: .milliseconds(10))
    }
  }

  /// Gives every lease its whole TTL again.
  func changeLeader() {
    state.withLock { state in
      let now = state.now
      state.leases = state.leases.mapValues { Lease(seconds: $0.seconds, endsAt: now + $0.seconds * 1_000) }
    }
  }

  func loseDeletes(_ loses: Bool) { state.withLock { $0.losesDeletes = loses } }
  func setDown(_ isDown: Bool) { state.withLock { $0.isDown = isDown } }

  func breakWatches() {
    let watchers = state.withLock { state in
      defer { state.watchers = [] }
      return state.watchers
    }
    for watcher in watchers { watcher.continuation.finish(throwing: SidecarStoreError.unavailable("cut")) }
  }

  private static func expire(_ state: inout State) {
    let due = state.leases.filter { $0.value.endsAt <= state.now }.sorted { $0.value.endsAt < $1.value.endsAt }
    for (id, _) in due.prefix(500) { end(id, &state) }
  }

  private static func end(_ id: LeaseID, _ state: inout State) {
    state.leases[id] = nil
    _ = apply(.leaseRevoke(id: id), &state)
  }

  private static func apply(_ command: Command, _ state: inout State) -> CommandResult {
    var results: [CommandResult] = []
    var events: [KeyspaceEvent] = []
    state.machine.apply(
      CommandBatch(clock: LeaseClock(milliseconds: 1), commands: [command]), index: state.machine.appliedIndex + 1,
      term: 1, results: &results, events: &events)
    state.history += events
    state.puts += events.count { $0.kind == .put }
    let revision = state.machine.keyspace.revision
    for watcher in state.watchers {
      let seen = watcher.view(of: events).filter { $0.kind == .put || !state.losesDeletes }
      if !seen.isEmpty { watcher.continuation.yield(WatchBatch(events: seen, revision: revision)) }
    }
    return results[0]
  }

  private func asked<T>(_ body: (inout State) throws(EtcdFailure) -> T) throws(EtcdFailure) -> T {
    try state.withLock { state throws(EtcdFailure) in
      if state.isDown { throw .other(.unavailable("down")) }
      state.requests += 1
      return try body(&state)
    }
  }

  // MARK: Requests of sidecars

  func range(_ query: RangeQuery) async throws(EtcdFailure) -> RangeResult {
    try asked { state throws(EtcdFailure) in
      do { return try state.machine.keyspace.range(query) } catch { throw .other(.refused("\(error)")) }
    }
  }

  func transact(_ request: TransactionRequest) async throws(EtcdFailure) -> EtcdTransactionAnswer {
    let before = puts
    let answer = try carryOut(request)
    let hasWritten = puts > before
    while hasWritten, state.withLock({ $0.holdsAnswers }) { try? await Task.sleep(for: .milliseconds(1)) }
    return answer
  }

  private func carryOut(_ request: TransactionRequest) throws(EtcdFailure) -> EtcdTransactionAnswer {
    try asked { state throws(EtcdFailure) in
      if let problem = Self.problem(of: request, left: 128) { throw .other(.refused(problem)) }
      guard Command.transaction(request).approximateBytes <= Limits.maxRequestBytes else {
        throw .other(.refused("etcdserver: request is too large"))
      }
      switch Self.apply(.transaction(request), &state) {
      case .transaction(let result, let revision): return EtcdTransactionAnswer(result: result, revision: revision)
      case .refused(.leaseNotFound): throw .leaseNotFound
      case let other: throw .other(.refused("\(other)"))
      }
    }
  }

  /// Applies etcd's limit on operations, and its rule that no key is put twice.
  private static func problem(of request: TransactionRequest, left: Int) -> String? {
    let count = max(request.comparisons.count, request.success.count, request.failure.count)
    guard count <= left else { return "etcdserver: too many operations in txn request" }
    var puts: [Bytes] = []
    collectPuts(request, &puts)
    guard Set(puts).count == puts.count else { return "etcdserver: duplicate key given in txn request" }
    for case .transaction(let inner) in request.success + request.failure {
      if let problem = problem(of: inner, left: left - count) { return problem }
    }
    return nil
  }

  private static func collectPuts(_ request: TransactionRequest, _ puts: inout [Bytes]) {
    for operation in request.success {
      switch operation {
      case .put(let put): puts.append(put.key)
      case .transaction(let inner): collectPuts(inner, &puts)
      case .delete, .range: break
      }
    }
  }

  func grant(seconds: Int64) async throws(EtcdFailure) -> (lease: LeaseID, seconds: Int64) {
    try asked { state in
      let given = max(seconds, Self.minSeconds)
      state.nextLease += 1
      state.grants += 1
      let id = state.nextLease
      _ = Self.apply(.leaseGrant(id: id, ttlMilliseconds: 4_000_000_000), &state)
      state.leases[id] = Lease(seconds: given, endsAt: state.now + given * 1_000)
      state.mostLeases = max(state.mostLeases, state.leases.count)
      return (id, given)
    }
  }

  func revoke(_ lease: LeaseID) async throws(EtcdFailure) { try asked { state in Self.end(lease, &state) } }

  func keys(of lease: LeaseID) async throws(EtcdFailure) -> [Bytes]? {
    try asked { state in
      guard state.leases[lease] != nil else { return nil }
      let all = try? state.machine.keyspace.range(RangeQuery(.prefix("")))
      return all?.records.filter { $0.lease == lease }.map(\.key)
    }
  }

  func keepAlive(_ lease: LeaseID) async throws(EtcdFailure) -> Bool {
    try asked { state in
      guard let known = state.leases[lease] else { return false }
      state.leases[lease]?.endsAt = state.now + known.seconds * 1_000
      return true
    }
  }

  func watch(_ range: KeyRange, from revision: Int64, telling kind: WatchKind) -> AsyncThrowingStream<
    WatchBatch, any Error
  > {
    let (stream, continuation) = AsyncThrowingStream<WatchBatch, any Error>.makeStream()
    state.withLock { state in
      let watcher = Watcher(range: range, kind: kind, continuation: continuation)
      let past = watcher.view(of: state.history.filter { $0.record.modRevision >= revision })
      if !past.isEmpty { continuation.yield(WatchBatch(events: past, revision: state.machine.keyspace.revision)) }
      state.watchers.append(watcher)
    }
    return stream
  }
}
