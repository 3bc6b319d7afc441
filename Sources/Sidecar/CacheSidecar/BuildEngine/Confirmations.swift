import Keyspace
import Primitives
import SidecarCore

/// Manual confirmations: the API opens, approves and rejects them. Each request first ends a confirmation whose deadline
/// has passed or whose pipeline is cancelled, so no answer depends on how far `ConfirmationTimeouts` has got.
package final class Confirmations: Sendable {
  private let context: SidecarContext
  private let journal: JournalWriter
  private let cancels: PipelineCancels
  private let planner: ConfirmationPlanner
  private let origin: ClockOrigin

  private static let maxRounds = 64
  private static let scanPage = 1_000

  init(context: SidecarContext, journal: JournalWriter, cancels: PipelineCancels, origin: ClockOrigin) {
    self.context = context
    self.journal = journal
    self.cancels = cancels
    self.origin = origin
    planner = ConfirmationPlanner(layout: context.layout)
  }

  // MARK: Requests

  package enum Opened: Hashable, Sendable {
    case new, changed, known
    case refused(ConfirmationPlanner.Refusal)
  }

  /// - Parameter mayChange: otherwise a confirmation that is open keeps its timeout.
  package func open(
    _ id: String, timeoutMilliseconds: Int64, pipeline: String? = nil, note: String? = nil, mayChange: Bool = true,
    asker: ConfirmationAsker? = nil
  ) async throws(SidecarStoreError) -> Opened {
    for _ in 0..<Self.maxRounds {
      let (stored, clock) = try await settle(id)
      if stored.isAbandoned {
        _ = try await remove(stored)
        continue
      }
      let kept = mayChange ? nil : stored.record?.timeoutMilliseconds
      let plan = planner.open(
        stored, timeoutMilliseconds: kept ?? timeoutMilliseconds, pipeline: pipeline, note: note, asker: asker,
        lease: context.leaseNumbers.next(), clock)
      switch plan {
      case .known:
        if let asker, try await !noteWaiting(of: asker, for: stored, at: clock.now) { continue }
        return .known
      case .refused(let refusal): return .refused(refusal)
      case .change(let comparisons, let grant, let operations, let revokes):
        var transition = Transition(
          comparisons: comparisons, grants: [grant], operations: operations, revokes: revokes)
        transition.needsRoom = stored.record == nil
        guard try await context.store.commit([transition])[0].revision != nil else { continue }
        // A cancel reads the links after it has written its state, so one of the two sees the other.
        if pipeline != nil { try await settle(id) }
        return stored.record == nil ? .new : .changed
      }
    }
    throw Self.contention(id)
  }

  /// Tells that the asker still waits.
  package func stay(_ asker: ConfirmationAsker, at id: String) async throws(SidecarStoreError) {
    for _ in 0..<Self.maxRounds {
      let (stored, clock) = try await settle(id)
      if try await noteWaiting(of: asker, for: stored, at: clock.now) { return }
    }
    throw Self.contention(id)
  }

  /// Rejects the confirmation if this was its last asker. Of two that leave at once, at least one sees that the other has gone.
  package func leave(_ asker: ConfirmationAsker, at id: String) async throws(SidecarStoreError) {
    let key: Bytes = context.layout.asker(asker.name, of: id)
    _ = try await context.store.commit([Transition(operations: [.delete(DeleteRequest(.single(key)))])])
    for _ in 0..<Self.maxRounds {
      let (stored, clock) = try await settle(id)
      let others = try await context.store.all(.prefix(context.layout.askers(of: id)))
      guard
        let ending = planner.abandoning(
          stored, by: asker, others: others.records, readAt: others.revision, at: clock.now)
      else { return }
      if try await journal.add(ending) != nil { return }
    }
    throw Self.contention(id)
  }

  /// Returns false if the confirmation has changed since it was read.
  private func noteWaiting(of asker: ConfirmationAsker, for stored: StoredConfirmation, at now: StoreMoment)
    async throws(SidecarStoreError) -> Bool
  {
    guard let change = planner.waiting(of: asker, for: stored, at: now) else { return true }
    let transition: Transition = Transition(comparisons: change.comparisons, operations: change.operations)
    return try await context.store.commit([transition])[0].revision != nil
  }

  package enum Resolved: Hashable, Sendable {
    case done
    case refused(ConfirmationPlanner.Refusal)
  }

  package func resolve(
    _ id: String, _ decision: ConfirmationDecision, by: String, note: String, caller: String? = nil
  ) async throws(SidecarStoreError) -> Resolved {
    for _ in 0..<Self.maxRounds {
      let (stored, clock) = try await settle(id)
      switch planner.resolve(stored, decision, by: by, note: note, caller: caller, clock) {
      case .refused(let refusal): return .refused(refusal)
      case .addition(let addition): if try await journal.add(addition) != nil { return .done }
      }
    }
    throw Self.contention(id)
  }

  /// Removes a confirmation that has ended. An OPEN one stays.
  package func remove(_ id: String) async throws(SidecarStoreError) -> Resolved {
    for _ in 0..<Self.maxRounds {
      let stored = try await settle(id).stored
      if stored.record == nil { return .refused(.unknown) }
      if stored.isOpen { return .refused(.state(.open)) }
      if try await remove(stored) { return .done }
    }
    throw Self.contention(id)
  }

  private func remove(_ stored: StoredConfirmation) async throws(SidecarStoreError) -> Bool {
    let removal = planner.removal(of: stored)
    let transition = Transition(comparisons: removal.comparisons, operations: removal.operations)
    return try await context.store.commit([transition])[0].revision != nil
  }

  private static func contention(_ id: String) -> SidecarStoreError {
    .unavailable("too many changes of the confirmation \(id) at the same time")
  }

  // MARK: Reading

  package struct View: Sendable {
    package var id: String
    package var record: ManualConfirmation
    /// See `StoredConfirmation.opening`.
    package var opening: Int64
    package var pipeline: String?
    package var remainingMilliseconds: Int64?
    package var details: DecisionDetails?
  }

  package func view(_ id: String) async throws(SidecarStoreError) -> View? {
    try await views(of: try await read([id])).first
  }

  /// The same, but an open confirmation is returned only at the end of `wait`. The outcome comes from the watch, because
  /// the ID may be deleted and opened again at once.
  package func outcome(of id: String, waiting wait: RecordWait, among waits: RecordWaits)
    async throws(SidecarStoreError) -> View?
  {
    let last: View? = try await waits.state(of: id, waiting: wait) { () async throws(SidecarStoreError) in
      try await view(id)
    } update: { view, record throws(SidecarStoreError) in
      guard record.createRevision == view?.opening else { return }
      do throws(DecodingFailure) { view?.record = try ManualConfirmation(decoding: record.value) } catch {
        throw Self.unreadable(id, error)
      }
    } isFinal: {
      $0?.record.state != .open
    }
    guard let seen = last, case .decided = seen.record.state, seen.details == nil else { return last }
    // The watch reports only the record.
    let whole = try await view(id)
    return whole?.opening == seen.opening ? whole : seen
  }

  private static func unreadable(_ id: String, _ failure: DecodingFailure) -> SidecarStoreError {
    .refused("the confirmation \(id) in the store cannot be read: \(failure)")
  }

  /// Returns at most `limit` confirmations after `after`, sorted by ID, and the `after` of the next page.
  package func list(
    after: String?, limit: Int, onlyOpen: Bool
  ) async throws(SidecarStoreError) -> (views: [View], next: String?) {
    let page = try await context.store.page(below: listedKeys(onlyOpen: onlyOpen), after: after, limit: limit)
    return (try await views(named: page.items.map(\.name), onlyOpen: onlyOpen), page.next)
  }

  /// The confirmations that were opened, changed or ended last, the newest first.
  package func recent(limit: Int, onlyOpen: Bool) async throws(SidecarStoreError) -> [View] {
    let base = listedKeys(onlyOpen: onlyOpen)
    var query = RangeQuery(.prefix(base), limit: Int64(limit))
    query.keysOnly = true
    query.sortTarget = .mod
    query.sortOrder = .descend
    let ids = try await context.store.range(query).records.compactMap { $0.name(behind: base) }
    return try await views(named: ids, onlyOpen: onlyOpen)
  }

  private func listedKeys(onlyOpen: Bool) -> Bytes {
    onlyOpen ? context.layout.allConfirmationMarkers : context.layout.allConfirmations
  }

  private func views(named ids: [String], onlyOpen: Bool) async throws(SidecarStoreError) -> [View] {
    try await views(of: try await read(ids, skipsForeign: true)).filter { !onlyOpen || $0.record.state == .open }
  }

  private func views(of stored: [StoredConfirmation]) async throws(SidecarStoreError) -> [View] {
    let times = try await context.store.timeLeft(stored.map { MarkerLease(marker: $0.marker, lease: $0.lease) })
    let clock = try await origin.readClock()
    return zip(stored, times).compactMap { stored, time in
      guard let record = stored.record else { return nil }
      var remaining = time?.remainingMilliseconds
      switch clock.standing(of: stored) {
      case .over: remaining = nil
      case .running(let byWall?): remaining = remaining.map { min($0, byWall) }
      case .running(nil), .doubtful: break
      }
      return View(
        id: stored.id, record: record, opening: stored.opening, pipeline: stored.pipeline,
        remainingMilliseconds: remaining, details: stored.details)
    }
  }

  private func read(_ ids: [String], skipsForeign: Bool = false) async throws(SidecarStoreError) -> [StoredConfirmation]
  {
    let pairs = ids.flatMap { [context.layout.confirmation($0), context.layout.confirmationMarker($0)] }
    let extras = ids.flatMap { [context.layout.confirmationTerms($0), context.layout.decisionDetails($0)] }
    let records = try await context.store.get(pairs + extras + ids.map(context.layout.askedMark))
    var stored: [StoredConfirmation] = []
    for (index, id) in ids.enumerated() {
      do throws(DecodingFailure) {
        stored.append(
          try StoredConfirmation(
            id, record: records[2 * index], marker: records[2 * index + 1], terms: records[pairs.count + 2 * index],
            details: records[pairs.count + 2 * index + 1], askedMark: records[2 * pairs.count + index]))
      } catch {
        if let record = records[2 * index] { context.foreignValues.note(record) }
        if !skipsForeign { throw Self.unreadable(id, error) }
      }
    }
    return stored
  }

  // MARK: Ends that nobody asks for

  /// Ends the confirmation if that is due. Returns it as it is afterwards, with the clock by which it was judged.
  @discardableResult
  func settle(_ id: String) async throws(SidecarStoreError) -> (stored: StoredConfirmation, clock: ConfirmationClock) {
    for _ in 0..<Self.maxRounds {
      let stored = try await read([id])[0]
      var cancel: PipelineCancel?
      if stored.isOpen, let pipeline = stored.pipeline { cancel = try await cancels.state(of: pipeline).cancel }
      let clock = try await origin.readClock()
      guard let ending = planner.dueEnding(of: stored, cancel: cancel, clock) else { return (stored, clock) }
      _ = try await journal.add(ending)
    }
    throw Self.contention(id)
  }

  /// Rejects the open confirmations of this pipeline if it is cancelled.
  func settleAll(of pipeline: String) async throws(SidecarStoreError) {
    let prefix = context.layout.links(to: pipeline)
    let links = try await context.store.all(.prefix(prefix), keysOnly: true)
    for id in links.records.compactMap({ $0.name(behind: prefix) }) { try await settle(id) }
  }

  /// Ends the confirmations for which that is due, and removes those that ended long ago. Returns the revision at which
  /// the scan began, and the time that the open ones have left by the wall clock.
  @discardableResult
  package func scan() async throws(SidecarStoreError) -> (revision: Int64, remainingMilliseconds: [String: Int64]) {
    let layout = context.layout
    let records = try await context.store.all(.prefix(layout.allConfirmations), keysOnly: true)
    var ids = Set(records.records.compactMap { $0.name(behind: layout.allConfirmations) })
    for prefix in [layout.allConfirmationTerms, layout.allDecisionDetails, layout.allAskedMarks] {
      let extras = try await context.store.all(.prefix(prefix), keysOnly: true)
      ids.formUnion(extras.records.compactMap { $0.name(behind: prefix) })
    }
    var remaining: [String: Int64] = [:]
    for page in ids.sorted().parts(of: Self.scanPage) {
      for stored in try await read(Array(page), skipsForeign: true) { remaining[stored.id] = try await tend(stored) }
    }
    return (records.revision, remaining)
  }

  /// Returns the time that an open confirmation has left by the wall clock.
  private func tend(_ stored: StoredConfirmation) async throws(SidecarStoreError) -> Int64? {
    guard stored.isOpen else {
      let forgetBefore = context.clock.wallMilliseconds() - ConfirmationPlanner.keptMilliseconds
      let isKept = stored.record.map { $0.endedAtMilliseconds >= forgetBefore } ?? false
      if !isKept { _ = try await remove(stored) }
      return nil
    }
    let standing = try await origin.readClock().standing(of: stored)
    if standing == .over || stored.pipeline != nil { try await settle(stored.id) }
    guard case .running(let remaining) = standing else { return nil }
    return remaining
  }
}

extension KeyRecord {
  /// The rest of the key after this prefix; nil if it is not UTF-8.
  func name(behind prefix: Bytes) -> String? { Bytes(key.array.dropFirst(prefix.count)).text }
}
