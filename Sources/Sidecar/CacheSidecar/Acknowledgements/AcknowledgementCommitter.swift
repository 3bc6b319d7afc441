import DeliveryCore
import Keyspace
import Logging
import Primitives
import Synchronization

/// Commits the acknowledgements of subscribers. It collects for a few milliseconds, and then a single
/// `settle` commits the acknowledgements of all subscribers together with their cursors. Commits run
/// one at a time, in the order of the requests, so that it is always clear which acknowledgement is the last one.
///
/// Other sidecars may commit for the same subscribers. Cursors are therefore guarded by their revisions: one that has
/// changed is read again, and the acknowledgements are added to it. If two sidecars acknowledge one eviction at the
/// same moment, neither may take its own for the last one. The sweep then removes the eviction.
package final class AcknowledgementCommitter: Sendable {
  /// Called in the order of the requests. Each call is awaited before the next one.
  typealias Completion<Value> = @Sendable (Result<Value, SidecarStoreError>) async -> Void

  enum Request: Sendable {
    case settle(name: String, CursorAdvance, Completion<[EventMessage.StaleEvent]>)
    /// Creates a subscriber's record if there is none.
    case create(name: String, SubscriberRecord, Completion<Void>)
    case narrow(name: String, SubscriberScope, Completion<Void>)
    case forget(name: String, Completion<Void>)
    /// Assigns the subscriber to this sidecar. Returns its record and whether another sidecar had it; nil if it has
    /// been forgotten.
    case claim(name: String, Completion<(record: SubscriberRecord, wasElsewhere: Bool)?>)

    var name: String {
      switch self {
      case .settle(let name, _, _), .create(let name, _, _), .narrow(let name, _, _), .forget(let name, _),
        .claim(let name, _):
        name
      }
    }

    var settlesEvictions: Bool {
      guard case .settle(_, let settlement, _) = self else { return false }
      return !settlement.evictions.isEmpty
    }
  }

  /// The time for which acknowledgements are collected before a commit.
  private static let coalescingMilliseconds: Int64 = 2
  /// The number of acknowledgements in one commit. The last request may exceed it.
  private static let maxAcknowledgementsPerCommit = 2_000
  private static let journalPageItems = 1_000
  private static let maxConflicts = 16
  /// While the store does not answer.
  private static let backoff = Backoff(firstMilliseconds: 50, longestMilliseconds: 800)
  private static let maxRetries = 5

  /// Identifies this sidecar in the records of its subscribers.
  let owner: UInt64
  let context: SidecarContext
  let journal: JournalWriter
  let roster: SubscriberRoster
  let batcher: RequestBatcher
  let decider: EvictionDecider

  private struct Queue {
    var requests: [Request] = []
    /// No task takes requests any more.
    var hasEnded = false
  }

  /// Evictions in one journal that are settled for good.
  private struct Settled {
    var epoch: UInt32
    var sequences = SequenceSet()
  }

  private let queue = Mutex(Queue())
  private let known = Mutex(Settled(epoch: 0))
  private let (wakes, wake) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  init(
    context: SidecarContext, journal: JournalWriter, roster: SubscriberRoster, batcher: RequestBatcher,
    decider: EvictionDecider
  ) {
    self.context = context
    self.journal = journal
    self.roster = roster
    self.batcher = batcher
    self.decider = decider
    owner = max(1, context.clock.random())
  }

  private var directory: SubscriberDirectory { roster.directory }

  /// The evictions whose records this process has removed, as far as they are still in the journal.
  var removed: SequenceSet { settled(adding: SequenceSet()) }

  private func settled(adding new: SequenceSet) -> SequenceSet {
    let (epoch, first) = (journal.epoch, journal.first)
    return known.withLock { known in
      if known.epoch != epoch { known = Settled(epoch: epoch) }
      for range in new.ranges { known.sequences.insert(range) }
      if first > 0 { known.sequences.removeAll(through: first - 1) }
      return known.sequences
    }
  }

  var isRunning: Bool { !queue.withLock { $0.hasEnded } }

  func enqueue(_ request: Request) {
    let isTaken = queue.withLock { queue in
      if !queue.hasEnded { queue.requests.append(request) }
      return !queue.hasEnded
    }
    if isTaken { wake.yield() } else { Task { await fail([request], Self.ended) } }
  }

  private static let ended = SidecarStoreError.unavailable("the event hub has stopped")

  /// Runs until the task is cancelled. Requests that are still queued then fail, and so do later ones.
  func run() async {
    for await _ in wakes {
      // If the wait is interrupted, the queued requests are committed at once.
      try? await context.clock.pause(Self.coalescingMilliseconds)
      while let batch = takeBatch() { await commit(batch) }
    }
    queue.withLock { $0.hasEnded = true }
    while let batch = takeBatch() { await fail(batch, Self.ended) }
  }

  /// Takes as many requests as fit into one commit. A request with unread sequence numbers is committed alone.
  private func takeBatch() -> [Request]? {
    queue.withLock { queue in
      var count = 0
      var acknowledgements = 0
      var created = 0
      for request in queue.requests {
        if case .settle(_, let settlement, _) = request {
          if !settlement.unread.isEmpty {
            if count == 0 { count = 1 }
            break
          }
          acknowledgements += settlement.evictions.count
        } else if case .claim = request {
          // A claim reads from the store, so it is carried out alone.
          if count == 0 { count = 1 }
          break
        } else if case .create = request {
          // New records are created in a single transaction, which limits their number.
          created += 1
          if created > Limits.maxStoreOperations { break }
        }
        count += 1
        if acknowledgements >= Self.maxAcknowledgementsPerCommit { break }
      }
      guard count > 0 else { return nil }
      let batch = Array(queue.requests.prefix(count))
      queue.requests.removeFirst(count)
      return batch
    }
  }

  private func commit(_ batch: [Request]) async {
    if batch.count == 1, case .settle(let name, let settlement, let completion) = batch[0], !settlement.unread.isEmpty {
      await settleUnread(name, settlement, completion)
      return
    }
    if case .claim(let name, let completion) = batch[0] { return await claim(name, completion) }
    // Only an eviction concerns other subscribers: they decide whether an acknowledgement is the last one.
    let concerned = batch.contains(where: \.settlesEvictions) ? directory : roster.directory(of: batch.map(\.name))
    var together = AcknowledgementBatch(concerned)
    for request in batch {
      switch request {
      case .settle(let name, let settlement, _): together.add(settlement, by: name)
      case .create(let name, let record, _): together.create(name, record)
      case .narrow(let name, let scope, _): together.narrow(name, to: scope)
      case .forget(let name, _): together.forget(name)
      case .claim: preconditionFailure("a claim goes by itself")
      }
    }
    do {
      let stale = try await carryOut(together)
      await complete(batch, stale)
    } catch {
      await fail(batch, error)
    }
  }

  /// Commits a batch. Returns the stale acknowledgements of each request.
  private func carryOut(_ batch: AcknowledgementBatch) async throws(SidecarStoreError) -> [[EventMessage.StaleEvent]] {
    var changes = batch.cursors(context.layout)
    guard !changes.isEmpty || !batch.acknowledgements.isEmpty else { return batch.stale([]) }
    var outcome = try await settle(batch.acknowledgements, batch.directory.rosterRevision, changes)
    let verdicts = outcome.verdicts
    _ = settled(adding: outcome.removed)
    for _ in 0..<Self.maxConflicts {
      var lost: [AcknowledgementBatch.CursorChange] = []
      for (change, result) in zip(changes, outcome.cursors) {
        if let revision = result.revision { roster.note(change, revision: revision) } else { lost.append(change) }
      }
      if lost.isEmpty { return batch.stale(verdicts) }
      let names = lost.flatMap(\.records.keys)
      if lost.contains(where: \.isNew) { try await roster.readAll() } else { try await roster.reload(names) }
      changes = batch.cursors(names, onto: directory, context.layout)
      if changes.isEmpty { return batch.stale(verdicts) }
      outcome = try await settle([], batch.directory.rosterRevision, changes)
    }
    throw .unavailable("too many changes of one subscriber at the same time")
  }

  private func claim(
    _ name: String, _ completion: @escaping Completion<(record: SubscriberRecord, wasElsewhere: Bool)?>
  ) async {
    do throws(SidecarStoreError) {
      let before = directory.records[name]
      if let before, before.owner != owner {
        var batch = AcknowledgementBatch(roster.directory(of: [name]))
        batch.claim(name, for: owner)
        _ = try await carryOut(batch)
      }
      let record = directory.records[name]
      await completion(.success(record.map { ($0, before?.owner != owner) }))
    } catch {
      await completion(.failure(error))
    }
  }

  /// Acknowledging twice is harmless, so the request is repeated if its answer was lost.
  private func settle(
    _ acknowledgements: [Acknowledgement], _ rosterRevision: Int64, _ cursors: [AcknowledgementBatch.CursorChange]
  ) async throws(SidecarStoreError) -> Settlement {
    let transitions = cursors.map { Transition(comparisons: $0.comparisons, operations: $0.operations) }
    var backoff = Self.backoff
    while true {
      do {
        return try await settle(acknowledgements, rosterRevision: rosterRevision, cursors: transitions)
      } catch {
        guard case .unavailable = error, backoff.count < Self.maxRetries, !Task.isCancelled else { throw error }
        // If the task is cancelled here, the next failure ends the loop.
        try? await context.clock.pause(backoff.nextMilliseconds())
      }
    }
  }

  /// Settles acknowledgements of events that this process has not read. It looks up their items, with one commit per
  /// page.
  private func settleUnread(
    _ name: String, _ settlement: CursorAdvance, _ completion: @escaping Completion<[EventMessage.StaleEvent]>
  ) async {
    var stale: [EventMessage.StaleEvent] = []
    var rest = settlement
    let unread = settlement.unread
    do throws(SidecarStoreError) {
      for range in unread.ranges {
        var position = range.lowerBound
        while position <= range.upperBound {
          let wanted = range.upperBound - position + 1
          let page = try await journal.items(from: position, limit: Int(min(wanted, UInt64(Self.journalPageItems))))
            .filter { $0.sequence <= range.upperBound }
          // Numbers that the journal has trimmed are only counted.
          let end = page.last.map(\.sequence) ?? range.upperBound
          rest.unread = SequenceSet([position...end])
          let record = directory.records[name]
          rest.evictions += page.compactMap { $0.item.eviction(sequence: $0.sequence) }.filter { eviction in
            record?.isTold(of: eviction) ?? false
          }
          var batch = AcknowledgementBatch(directory)
          batch.add(rest, by: name)
          stale += try await carryOut(batch).joined()
          rest.evictions = []
          rest.passed = SequenceSet()
          position = end + 1
        }
      }
      await completion(.success(stale))
    } catch {
      await completion(.failure(error))
    }
  }

  private func complete(_ batch: [Request], _ stale: [[EventMessage.StaleEvent]]) async {
    for (request, stale) in zip(batch, stale) {
      switch request {
      case .settle(_, _, let completion): await completion(.success(stale))
      case .create(_, _, let completion), .narrow(_, _, let completion), .forget(_, let completion):
        await completion(.success(()))
      case .claim: preconditionFailure("a claim goes by itself")
      }
    }
  }

  private func fail(_ batch: [Request], _ error: SidecarStoreError) async {
    for request in batch {
      switch request {
      case .settle(_, _, let completion): await completion(.failure(error))
      case .create(_, _, let completion), .narrow(_, _, let completion), .forget(_, let completion):
        await completion(.failure(error))
      case .claim(_, let completion): await completion(.failure(error))
      }
    }
  }
}
