import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import StateMachine
import Synchronization

/// A store on a real state machine, in this process. Tests control its clock, and can make it crash at any transition.
/// Its entries are single records, as on a node, or pairs, as before the upgrade of a cluster's last member.
final class EntryTestStore: LeasePerEntryStore {
  typealias Feed = AsyncThrowingStream<WatchBatch, any Error>

  struct State {
    var machine = StateMachine()
    var nowMilliseconds: Int64 = 1_000
    var history: [KeyspaceEvent] = []
    fileprivate var watchers: [(concerns: @Sendable (Bytes) -> Bool, continuation: Feed.Continuation)] = []
    /// Watches receive no events.
    var holdsNews = false
    /// The number of transitions that are applied before the store goes down; nil if it stays up.
    var transitionsUntilCrash: Int?
    var isDown = false
    var renewedLeases = 0
    var committedTransitions = 0
  }

  private static let layout = StoreLayout()

  private let state: Mutex<State>
  /// Renewals that tests hold back.
  private let gate = Mutex<(isClosed: Bool, waiting: [CheckedContinuation<Void, Never>])>((false, []))

  let hasCallers = Atomic(false)
  /// Gets the due entries that were read while others were being evicted.
  let afterReadingAhead = Mutex<(@Sendable ([StoredEntry]) async -> Void)?>(nil)

  init(_ form: EntryForm = .single) {
    var state = State()
    if form == .single { _ = Self.apply([.lastingKeys(below: Self.layout.allRecords)], to: &state) }
    self.state = Mutex(state)
  }

  /// The same data after a restart of the process.
  init(restarting other: EntryTestStore) {
    var copy = other.state.withLock { $0 }
    copy.watchers = []
    copy.transitionsUntilCrash = nil
    copy.isDown = false
    state = Mutex(copy)
  }

  var clock: SidecarClock {
    SidecarClock(monotonicMilliseconds: { [self] in now }, wallMilliseconds: { [self] in now })
  }

  func leaseTime() async throws(SidecarStoreError) -> Int64 { now }

  var now: Int64 { state.withLock { $0.nowMilliseconds } }
  var renewedLeases: Int { state.withLock { $0.renewedLeases } }
  var committedTransitions: Int { state.withLock { $0.committedTransitions } }
  var leaseCount: Int { state.withLock { $0.machine.leases.count } }

  func crash(afterTransitions count: Int) { state.withLock { $0.transitionsUntilCrash = count } }

  private typealias Interruption = (steps: Int, body: @Sendable () async -> Void)
  private let interruption = Mutex<Interruption?>(nil)

  /// Calls `body` between two steps of others: once, before the read or commit that follows this number of them.
  func interrupt(afterSteps count: Int, _ body: @escaping @Sendable () async -> Void) {
    interruption.withLock { $0 = (count, body) }
  }

  private func step() async {
    let due = interruption.withLock { next -> Interruption? in
      guard let current = next else { return nil }
      next = current.steps == 0 ? nil : (current.steps - 1, current.body)
      return current.steps == 0 ? current : nil
    }
    await due?.body()
  }

  var heldRenewals: Int { gate.withLock { $0.waiting.count } }
  func holdRenewals() { gate.withLock { $0.isClosed = true } }

  func releaseRenewals() {
    let waiting = gate.withLock { gate in
      defer { gate = (false, []) }
      return gate.waiting
    }
    for renewal in waiting { renewal.resume() }
  }

  private func passGate() async {
    await withCheckedContinuation { continuation in
      let passes = gate.withLock { gate in
        if gate.isClosed { gate.waiting.append(continuation) }
        return !gate.isClosed
      }
      if passes { continuation.resume() }
    }
  }

  /// Moves the clock, and expires the leases that are due, one by one. Those of single records are the evictor's.
  func advance(milliseconds: Int64) {
    state.withLock { state in
      state.nowMilliseconds += milliseconds
      while true {
        let due = state.machine.expiryBatch(at: LeaseClock(milliseconds: state.nowMilliseconds)).ids
        if due.isEmpty { break }
        _ = Self.apply([.leaseExpire(ids: due)], to: &state)
      }
      // Only an applied clock makes a single record due.
      _ = Self.apply([.tick], to: &state)
    }
  }

  /// Stops all watches from receiving events.
  func holdNews() { state.withLock { $0.holdsNews = true } }

  /// Starts the watches again. They then receive all events.
  func releaseNews() {
    state.withLock { $0.holdsNews = false }
    breakWatches()
  }

  /// Ends every watch, as a compaction does.
  func breakWatches() {
    let watchers = state.withLock { state in
      defer { state.watchers = [] }
      return state.watchers
    }
    for watcher in watchers { watcher.continuation.finish(throwing: SidecarStoreError.unavailable("compacted")) }
  }

  func put(_ key: Bytes, _ value: Bytes, lease: LeaseID = 0) {
    state.withLock { _ = Self.apply([.put(PutRequest(key, value, lease: lease))], to: &$0) }
  }

  func delete(_ key: Bytes) {
    state.withLock { _ = Self.apply([.delete(DeleteRequest(.single(key)))], to: &$0) }
  }

  private static func apply(_ commands: [Command], to state: inout State) -> [CommandResult] {
    var results: [CommandResult] = []
    var events: [KeyspaceEvent] = []
    state.machine.apply(
      CommandBatch(clock: LeaseClock(milliseconds: state.nowMilliseconds), commands: commands),
      index: state.machine.appliedIndex + 1, term: 1, results: &results, events: &events)
    state.history += events
    for watcher in state.watchers where !state.holdsNews {
      let seen = events.filter { watcher.concerns($0.record.key) }
      if !seen.isEmpty {
        watcher.continuation.yield(WatchBatch(events: seen, revision: state.machine.keyspace.revision))
      }
    }
    return results
  }

  private func checked<T>(
    _ body: (inout State) throws(SidecarStoreError) -> T
  ) throws(SidecarStoreError) -> T {
    try state.withLock { state throws(SidecarStoreError) in
      if state.isDown { throw .unavailable("down") }
      return try body(&state)
    }
  }

  func range(_ query: RangeQuery) async throws(SidecarStoreError) -> RangeResult {
    await step()
    return try checked { state throws(SidecarStoreError) in
      do { return try state.machine.keyspace.range(query) } catch { throw .refused("\(error)") }
    }
  }

  func get(_ keys: [Bytes]) async throws(SidecarStoreError) -> [KeyRecord?] {
    await step()
    return try checked { state throws(SidecarStoreError) in
      var records: [KeyRecord?] = []
      for key in keys {
        do { records.append(try state.machine.keyspace.range(RangeQuery(.single(key))).records.first) } catch {
          throw .refused("\(error)")
        }
      }
      return records
    }
  }

  func commit(_ transitions: [Transition]) async throws(SidecarStoreError) -> [TransitionOutcome] {
    await step()
    return try checked { state throws(SidecarStoreError) in
      var outcomes: [TransitionOutcome] = []
      for transition in transitions {
        if let left = state.transitionsUntilCrash {
          if left == 0 {
            state.isDown = true
            throw .unavailable("crashed")
          }
          state.transitionsUntilCrash = left - 1
        }
        outcomes.append(try Self.commit(transition, to: &state))
      }
      return outcomes
    }
  }

  private static func commit(
    _ transition: Transition, to state: inout State
  ) throws(SidecarStoreError) -> TransitionOutcome {
    let request = TransactionRequest(comparisons: transition.comparisons, success: transition.operations)
    let command: Command =
      transition.grants.isEmpty && transition.revokes.isEmpty
      ? .transaction(request)
      : .grantAndTransact(
        grants: transition.grants.map { LeaseGrant(id: $0.id, ttlMilliseconds: $0.ttlMilliseconds) }, request: request,
        revokes: transition.revokes)
    switch apply([command], to: &state)[0] {
    case .transaction(let result, let revision):
      guard result.succeeded else { return .conflict }
      state.committedTransitions += 1
      return .done(placements: [], revision: revision)
    case let other: throw .refused("\(other)")
    }
  }

  func renew(_ leases: [LeaseID]) async throws(SidecarStoreError) -> [Int64] {
    await passGate()
    return try checked { state in
      guard case .leasesRenewed(let granted, _) = Self.apply([.leaseRenew(ids: leases)], to: &state)[0] else {
        preconditionFailure("a renewal has another answer")
      }
      state.renewedLeases += granted.count { $0 > 0 }
      return granted
    }
  }

  func timeToLive(_ leases: [LeaseID]) async throws(SidecarStoreError) -> [LeaseTime?] {
    try checked { state in
      leases.map { Self.time(of: $0, state) }
    }
  }

  func knownTimeLeft(_ markers: [MarkerLease]) -> [LeaseTime?] {
    state.withLock { state in markers.map { Self.time(of: $0.lease, state) } }
  }

  private static func time(of lease: LeaseID, _ state: State) -> LeaseTime? {
    guard let deadline = state.machine.leases.deadline(of: lease),
      let granted = state.machine.leases.grantedTTLMilliseconds(of: lease)
    else { return nil }
    return LeaseTime(
      deadlineMilliseconds: deadline.milliseconds, grantedMilliseconds: granted, at: state.nowMilliseconds)
  }

  func revoke(_ leases: [LeaseID]) async throws(SidecarStoreError) {
    try checked { state in
      for lease in leases { _ = Self.apply([.leaseRevoke(id: lease)], to: &state) }
    }
  }

  func watch(
    prefix: Bytes, from revision: Int64, deletesOnly: Bool
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    watch(from: revision) { $0.hasPrefix(prefix) }
  }

  func watchLeases(
    of layout: StoreLayout, from revision: Int64
  ) -> AsyncThrowingStream<WatchBatch, any Error> {
    watch(from: revision) { $0.hasPrefix(layout.allMarkers) || $0.hasPrefix(layout.allRecords) }
  }

  private func watch(from revision: Int64, _ concerns: @escaping @Sendable (Bytes) -> Bool) -> Feed {
    let (stream, continuation) = Feed.makeStream()
    state.withLock { state in
      let past = state.history.filter { $0.record.modRevision >= revision && concerns($0.record.key) }
      if !past.isEmpty {
        continuation.yield(WatchBatch(events: past, revision: state.machine.keyspace.revision))
      }
      state.watchers.append((concerns, continuation))
    }
    return stream
  }

  // MARK: Entries

  func readEntries(
    _ names: [EntryName], layout: StoreLayout
  ) async throws(SidecarStoreError) -> [Result<StoredEntry, SidecarStoreError>] {
    let keys = names.map { layout.record($0) }
    let raw = try checked { $0.machine.readEntries(names, keys: keys, layout) }
    return zip(names, raw).map { $1.result($0) }
  }

  var due: (any DueEntries)? {
    state.withLock { $0.machine.isLasting(Self.layout.allRecords) } ? DueTestEntries(store: self) : nil
  }

  func dueKeys(limit: Int, besides: Set<LeaseID>) throws(SidecarStoreError) -> [DueKey] {
    try checked { $0.machine.dueKeys(limit: limit, besides: besides) }
  }
}

/// The single records of a test store whose lease is over.
private struct DueTestEntries: DueEntries {
  let store: EntryTestStore
  private let layout = StoreLayout()

  init(store: EntryTestStore) { self.store = store }

  func wait() async throws { try await Task.sleep(for: .milliseconds(1)) }

  var hasCallers: Bool { store.hasCallers.load(ordering: .relaxed) }

  func read(limit: Int, besides: Set<LeaseID>, at now: Int64) async throws(SidecarStoreError) -> DueBatch {
    let due = try store.dueKeys(limit: limit, besides: besides)
    let names = due.compactMap { layout.entry(of: $0.key) }
    var entries: [StoredEntry] = []
    for (key, entry) in zip(due, try await store.readEntries(names, layout: layout)) {
      var stored = try entry.get()
      if stored.record != nil, stored.marker == nil {
        stored.endedAtMilliseconds = now - key.overdueMilliseconds
        entries.append(stored)
      }
    }
    if !besides.isEmpty { await store.afterReadingAhead.withLock { $0 }?(entries) }
    return DueBatch(entries: entries, leases: due.map(\.lease))
  }

  func release(_ entries: [StoredEntry]) async throws(SidecarStoreError) {
    _ = try await store.commit(PutUnchangedRequest(items: entries.compactMap { $0.released(layout) }).transitions)
  }
}

extension StateMachine {
  /// Reads entries as `EmbeddedStore` does.
  func readEntries(_ names: [EntryName], keys: [Bytes], _ layout: StoreLayout) -> [RawEntry] {
    var entries = locate(names[...], keys: keys[...], layout).read()
    noteDue(&entries)
    return entries
  }
}
