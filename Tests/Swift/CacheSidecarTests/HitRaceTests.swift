import CacheSidecar
import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import StateMachine
import Testing

/// Guarantee G5: a hit, the expiry, the evictor and an acknowledgement race on one entry. The test runs all
/// interleavings of their commits on a real state machine. Each must end in a single outcome that all of them know.
@Suite struct HitRaceTests {
  private static let layout = StoreLayout()
  private static let entry = EntryName(cache: "c", key: "k")

  /// One state in the tree of interleavings. It is a value, so each branch has its own copy.
  private struct World {
    enum Hitter {
      case reading
      case planned(EntryPlan, StoredEntry, lease: LeaseID)
      case done(EntryOutcome)
    }
    enum Evictor {
      case waiting
      case planned(EvictionCandidate)
      case done
    }
    enum Acknowledger {
      case waiting
      case planned(AcknowledgementRule)
      case done
    }

    var machine = StateMachine()
    var head = JournalHead(epoch: 1)
    var items: [JournalItem] = []
    var nextLease: LeaseID = 100
    var nextAppend: UInt64 = 1
    var hasExpired = false
    var hitter = Hitter.reading
    var evictor = Evictor.waiting
    var acknowledger = Acknowledger.waiting
    var acknowledged: AcknowledgementRule.Verdict?
    var trace: [String] = []

    let planner = EntryPlanner(
      layout: HitRaceTests.layout, policy: try! CachePolicy(flag: "c:ttl=10s,jitter=0"),
      now: StoreMoment(store: 2, wall: 3))
    let journal = JournalPlanner(layout: HitRaceTests.layout)

    mutating func run(_ command: Command, at clock: Int64 = 0) -> CommandResult {
      var results: [CommandResult] = []
      var events: [KeyspaceEvent] = []
      machine.apply(
        CommandBatch(clock: LeaseClock(milliseconds: clock), commands: [command]), index: machine.appliedIndex + 1,
        term: 1, results: &results, events: &events)
      return results[0]
    }

    mutating func commit(_ comparisons: [Comparison], _ grants: [EntryLease], _ operations: [Operation]) -> Bool {
      let result = run(
        .grantAndTransact(
          grants: grants.map { LeaseGrant(id: $0.id, ttlMilliseconds: $0.ttlMilliseconds) },
          request: TransactionRequest(comparisons: comparisons, success: operations)), at: machine.clock.milliseconds)
      guard case .transaction(let outcome, _) = result else { preconditionFailure("\(result)") }
      return outcome.succeeded
    }

    mutating func commit(_ append: JournalPlanner.Append) -> Bool {
      guard commit(append.comparisons, append.grants, append.operations) else { return false }
      head = append.head
      items += append.chunk?.items ?? []
      return true
    }

    func stored() throws -> StoredEntry {
      let (entry, layout) = (HitRaceTests.entry, HitRaceTests.layout)
      var entries = machine.locate([entry], keys: [layout.record(entry)], layout).read()
      machine.noteDue(&entries)
      return try entries[0].decoded(entry)
    }

    // MARK: Steps, each of which returns false if it cannot be taken

    mutating func stepExpiry() -> Bool {
      guard !hasExpired else { return false }
      hasExpired = true
      let clock = LeaseClock(milliseconds: 12_000)
      // A single record is only due, which the clock alone decides.
      _ = run(.leaseExpire(ids: machine.expiryBatch(at: clock).ids), at: clock.milliseconds)
      return true
    }

    mutating func stepHit() throws -> Bool {
      switch hitter {
      case .done: return false
      case .reading:
        let stored = try stored()
        nextLease += 1
        hitter = .planned(
          planner.plan(.hit, stored, newLease: nextLease), stored, lease: nextLease)
      case .planned(.answer(let outcome), _, _): hitter = .done(outcome)
      case .planned(.renew(let renewal), _, _):
        let answer = run(.leaseRenew(ids: [renewal.lease]), at: machine.clock.milliseconds)
        guard case .leasesRenewed(let granted, _) = answer else { preconditionFailure("\(answer)") }
        hitter = granted[0] > 0 ? .done(.renewed) : .reading
      case .planned(.change(let change, let outcome, _, _), _, _):
        hitter = commit(change.comparisons, change.grants, change.operations) ? .done(outcome) : .reading
      case .planned(.revive(let revival), _, _):
        nextAppend += 1
        let append = journal.revivals([revival], after: head, appendID: nextAppend)
        hitter = commit(append) ? .done(.revived) : .reading
      case .planned(.evict, _, _): preconditionFailure("a hit evicts nothing")
      }
      return true
    }

    mutating func stepEvictor() throws -> Bool {
      switch evictor {
      case .done: return false
      case .waiting:
        guard hasExpired else { return false }
        let stored = try stored()
        guard let record = stored.record, record.state == .live, stored.marker == nil else {
          evictor = .done
          return true
        }
        evictor = .planned(
          EvictionCandidate(
            entry: HitRaceTests.entry, record: record, recordRevision: stored.recordRevision, reason: .expired,
            form: stored.form))
      case .planned(let candidate):
        nextAppend += 1
        let plan = journal.evictions([candidate], after: head, appendID: nextAppend)
        guard commit(plan.append) else { preconditionFailure("one writer, one head") }
        let change = plan.transitions[1]
        _ = commit(change.comparisons, [], change.operations)
        evictor = .done
      }
      return true
    }

    /// Acknowledges the first eviction, as the last subscriber.
    mutating func stepAcknowledger() throws -> Bool {
      switch acknowledger {
      case .done: return false
      case .waiting:
        guard head.next > 1 else { return false }
        acknowledger = .planned(
          AcknowledgementRule(
            of: try stored(), sequence: 1, generation: 1, isLast: true, blobIsGone: false, layout: HitRaceTests.layout))
      case .planned(let settlement):
        if let change = settlement.change, !commit(change.comparisons, [], change.operations) {
          acknowledger = .waiting
        } else {
          acknowledged = settlement.verdict
          acknowledger = .done
        }
      }
      return true
    }
  }

  private func start(_ form: EntryForm) throws -> World {
    var world = World()
    if form == .single { _ = world.run(.lastingKeys(below: Self.layout.allRecords)) }
    let hasBegun = world.commit(world.journal.creation(of: world.head))
    #expect(hasBegun)
    guard
      case .change(let change, .registered, _, _) = world.planner.plan(
        .register(EntryRegistration()), try world.stored(), newLease: 1)
    else { preconditionFailure("an unknown key is registered") }
    let isRegistered = world.commit(change.comparisons, change.grants, change.operations)
    #expect(isRegistered)
    return world
  }

  /// Tries every order of steps, depth first. `check` gets every final state.
  private func explore(_ world: World, withAcknowledger: Bool, _ check: (World) throws -> Void) throws -> Int {
    var ends = 0
    var canStep = false
    for actor in 0..<(withAcknowledger ? 4 : 3) {
      var next = world
      let stepped =
        switch actor {
        case 0: next.stepExpiry()
        case 1: try next.stepHit()
        case 2: try next.stepEvictor()
        default: try next.stepAcknowledger()
        }
      guard stepped else { continue }
      canStep = true
      next.trace.append(["expiry", "hit", "evictor", "ack"][actor])
      ends += try explore(next, withAcknowledger: withAcknowledger, check)
    }
    if canStep { return ends }
    try check(world)
    return 1
  }

  @Test("Either a hit or the concurrent expiry wins", arguments: [EntryForm.single, .pair])
  func expiry(_ form: EntryForm) throws {
    var outcomes: Set<EntryOutcome> = []
    let ends = try explore(try start(form), withAcknowledger: false) { world in
      guard case .done(let outcome) = world.hitter else {
        Issue.record("\(world.trace)")
        return
      }
      outcomes.insert(outcome)
      let stored = try world.stored()
      switch outcome {
      case .renewed:
        // The hit was committed first, or between the end of the lease and the decision. An expiry that comes after a
        // renewal at the same time finds the lease extended.
        #expect(stored.record?.generation == 1, "\(world.trace)")
        #expect(stored.record?.state == .live && stored.marker != nil || world.items.isEmpty == false, "\(world.trace)")
      case .revived:
        #expect(stored.record?.generation == 2 && stored.marker?.generation == 2, "\(world.trace)")
        #expect(world.items.last == .cancel(Self.entry, of: 1, generation: 2), "\(world.trace)")
      default: Issue.record("a hit came to \(outcome): \(world.trace)")
      }
    }
    #expect(ends == 17)
    #expect(outcomes == [.renewed, .revived])
  }

  @Test("An acknowledgement removes only its own generation of the entry", arguments: [EntryForm.single, .pair])
  func acknowledgement(_ form: EntryForm) throws {
    var verdicts: [AcknowledgementRule.Verdict] = []
    let ends = try explore(try start(form), withAcknowledger: true) { world in
      guard case .done(let outcome) = world.hitter else {
        Issue.record("\(world.trace)")
        return
      }
      let stored = try world.stored()
      if let verdict = world.acknowledged { verdicts.append(verdict) }
      switch (outcome, world.acknowledged) {
      case (.revived, .accepted?):
        Issue.record("the eviction was both called off and acknowledged: \(world.trace)")
      case (.revived, _): #expect(stored.record?.generation == 2 && stored.marker != nil, "\(world.trace)")
      case (.registered, let verdict):
        #expect(verdict == .accepted && stored.record?.state == .live, "\(world.trace)")
      default: break
      }
      // Every live entry has its marker, and every EVICTING entry has the sequence number of its own eviction.
      if stored.record?.state == .live { #expect(stored.marker != nil, "\(world.trace)") }
      if case .evicting(let sequence, _)? = stored.record?.state {
        guard case .evict? = world.items[Int(sequence) - 1] as JournalItem? else {
          Issue.record("\(world.trace)")
          return
        }
      }
    }
    #expect(ends == 86)
    #expect(verdicts.contains(.accepted) && verdicts.contains(.stale(livingGeneration: 2)))
  }
}
