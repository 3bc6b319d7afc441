import Keyspace
import Logging
import Primitives
import SidecarCore

/// Manual confirmations: the API opens, approves and rejects them, and they time out with their lease. The watch
/// handles time-outs promptly. The scan (at the start, after every interruption, hourly) handles those that the watch
/// missed.
package final class Confirmations: Sendable {
  private let context: SidecarContext
  private let journal: JournalWriter
  private let planner: ConfirmationPlanner
  private let logger: Logger

  private static let maxRounds = 64
  private static let scanPage = 1_000

  init(context: SidecarContext, journal: JournalWriter, logger: Logger) {
    self.context = context
    self.journal = journal
    planner = ConfirmationPlanner(layout: context.layout)
    self.logger = logger
  }

  // MARK: Requests

  package enum Opened: Sendable {
    case new, changed, known
    case ended(ManualConfirmation.State)
  }

  package func open(_ id: String, timeoutMilliseconds: Int64) async throws(SidecarStoreError) -> Opened {
    for _ in 0..<Self.maxRounds {
      let plan = planner.open(
        try await read([id])[0], timeoutMilliseconds: timeoutMilliseconds, lease: context.leaseNumbers.next(),
        wallMilliseconds: context.clock.wallMilliseconds())
      switch plan {
      case .known: return .known
      case .ended(let state): return .ended(state)
      case .change(let comparisons, let grant, let operations, let revokes, let isNew):
        var transition = Transition(
          comparisons: comparisons, grants: [grant], operations: operations, revokes: revokes)
        transition.needsRoom = isNew
        if try await context.store.commit([transition])[0].revision != nil { return isNew ? .new : .changed }
      }
    }
    throw .unavailable("too many changes of this confirmation at the same time")
  }

  package enum Resolved: Sendable {
    case done
    /// Another decision, or the time-out, came first.
    case ended(ManualConfirmation.State)
    case unknown
  }

  package func resolve(
    _ id: String, _ decision: ConfirmationDecision, by: String, note: String
  ) async throws(SidecarStoreError) -> Resolved {
    for _ in 0..<Self.maxRounds {
      let plan = planner.resolve(
        try await read([id])[0], decision, by: by, note: note, wallMilliseconds: context.clock.wallMilliseconds())
      switch plan {
      case .unknown: return .unknown
      case .settled(let state): return .ended(state)
      case .addition(let addition, _):
        if try await journal.add(addition) != nil { return .done }
      }
    }
    throw .unavailable("too many changes of this confirmation at the same time")
  }

  /// Removes a confirmation that has ended. An OPEN one stays.
  package func remove(_ id: String) async throws(SidecarStoreError) -> Resolved {
    for _ in 0..<Self.maxRounds {
      let stored = try await read([id])[0]
      guard let record = stored.record else { return .unknown }
      if record.state == .open { return .ended(.open) }
      if try await remove(stored) { return .done }
    }
    throw .unavailable("too many changes of this confirmation at the same time")
  }

  package struct View: Sendable {
    package var id: String
    package var record: ManualConfirmation
    package var remainingMilliseconds: Int64?
  }

  package func view(_ id: String) async throws(SidecarStoreError) -> View? {
    try await views(of: try await read([id])).first
  }

  /// Returns at most `limit` confirmations after `after`, sorted by ID.
  package func list(after: String?, limit: Int) async throws(SidecarStoreError) -> (views: [View], isLast: Bool) {
    let base = context.layout.allConfirmations
    let start = after.map { context.layout.confirmation($0).successor } ?? base
    guard let end = base.prefixEnd else { throw .refused("a prefix without end") }
    var query = RangeQuery(.halfOpen(start: start, end: end), limit: Int64(limit))
    query.keysOnly = true
    let page = try await context.store.range(query)
    let ids = page.records.compactMap { Bytes(Array($0.key.array[base.count...])).text }
    return (try await views(of: try await read(ids)), !page.more)
  }

  private func views(of stored: [StoredConfirmation]) async throws(SidecarStoreError) -> [View] {
    let times = try await context.store.timeLeft(stored.map { MarkerLease(marker: $0.marker, lease: $0.lease) })
    return zip(stored, times).compactMap { stored, time in
      stored.record.map { View(id: stored.id, record: $0, remainingMilliseconds: time?.remainingMilliseconds) }
    }
  }

  private func read(_ ids: [String]) async throws(SidecarStoreError) -> [StoredConfirmation] {
    let keys = ids.flatMap { [context.layout.confirmation($0), context.layout.confirmationMarker($0)] }
    let records = try await context.store.get(keys)
    var stored: [StoredConfirmation] = []
    for (index, id) in ids.enumerated() {
      do throws(DecodingFailure) {
        stored.append(try StoredConfirmation(id, record: records[2 * index], marker: records[2 * index + 1]))
      } catch {
        throw .refused("the confirmation \(id) in the store cannot be read: \(error)")
      }
    }
    return stored
  }

  private func remove(_ stored: StoredConfirmation) async throws(SidecarStoreError) -> Bool {
    let key = context.layout.confirmation(stored.id)
    let transition = Transition(
      comparisons: [.isAt(key, revision: stored.recordRevision)], operations: [.delete(DeleteRequest(.single(key)))])
    return try await context.store.commit([transition])[0].revision != nil
  }

  // MARK: Time-outs

  /// Scans, and then watches from the revision of the scan on, until something fails.
  func follow() async throws {
    let revision = try await scan()
    let prefix = context.layout.allConfirmationMarkers
    for try await batch in context.store.watch(prefix: prefix, from: revision + 1, deletesOnly: true) {
      for event in batch.events {
        guard case .delete = event.kind, let id = Bytes(Array(event.record.key.array[prefix.count...])).text else {
          continue
        }
        try await timeOut(id)
      }
    }
    throw SidecarStoreError.unavailable("the watch on confirmations has ended")
  }

  /// Times out confirmations whose lease has ended, and removes those that ended long ago. Returns the revision at
  /// which the scan began.
  @discardableResult
  package func scan() async throws(SidecarStoreError) -> Int64 {
    let found = try await context.store.all(.prefix(context.layout.allConfirmations), keysOnly: true)
    var ids = found.records.compactMap { Bytes(Array($0.key.array[context.layout.allConfirmations.count...])).text }[
      ...]
    let forgetBefore = context.clock.wallMilliseconds() - ConfirmationPlanner.keptMilliseconds
    while !ids.isEmpty {
      let page = ids.prefix(Self.scanPage)
      ids = ids.dropFirst(page.count)
      for stored in try await read(Array(page)) {
        guard let record = stored.record else { continue }
        if record.state == .open {
          if stored.markerRevision == 0 { try await timeOut(stored.id) }
        } else if record.endedAtMilliseconds < forgetBefore {
          _ = try await remove(stored)
        }
      }
    }
    return found.revision
  }

  private func timeOut(_ id: String) async throws(SidecarStoreError) {
    for _ in 0..<Self.maxRounds {
      let plan = planner.timeOut(try await read([id])[0], wallMilliseconds: context.clock.wallMilliseconds())
      guard case .addition(let addition, _) = plan else { return }
      if try await journal.add(addition) != nil { return }
    }
    throw .unavailable("too many changes of the confirmation \(id) at the same time")
  }
}
