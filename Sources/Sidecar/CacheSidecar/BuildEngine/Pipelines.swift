import DeliveryCore
import Keyspace
import Logging
import Primitives
import SidecarCore

/// What a CI engine and its jobs ask about pipelines. It ties the cancels to the confirmations that they reject, and to the
/// calls that wait for them.
package final class Pipelines: Sendable {
  private let context: SidecarContext
  private let cancels: PipelineCancels
  private let confirmations: Confirmations
  private let hub: EventHub
  private let logger: Logger
  let waits: RecordWaits

  private static let maxRounds = 64

  init(cancels: PipelineCancels, confirmations: Confirmations, hub: EventHub, logger: Logger) {
    context = hub.context
    self.hub = hub
    self.cancels = cancels
    self.confirmations = confirmations
    waits = RecordWaits(below: hub.context.layout.allCancels, hub: hub)
    self.logger = logger
  }

  /// Returns the sequence number of the event. A key that was used before returns the first event, and changes nothing.
  package func cancel(
    _ id: String, by: String, note: String, idempotencyKey: String? = nil
  ) async throws(SidecarStoreError) -> UInt64 {
    let sequence = try await cancels.cancel(id, by: by, note: note, idempotencyKey: idempotencyKey)
    do { try await confirmations.settleAll(of: id) } catch {
      // A caller that got an error would repeat a cancel that is stored.
      logger.warning(
        "the confirmations of a cancelled pipeline cannot be approved, but their rejection is delayed",
        metadata: ["pipeline": "\(id)", "error": "\(error)"])
    }
    return sequence
  }

  /// Takes a cancel back. The confirmations that were open at the cancel are rejected nevertheless.
  package func clear(_ id: String) async throws(SidecarStoreError) {
    for _ in 0..<Self.maxRounds {
      let state = try await cancels.state(of: id)
      guard state.cancel != nil else { return }
      try await confirmations.settleAll(of: id)
      if try await cancels.clear(id, as: state) { return }
    }
    throw .unavailable("too many changes of the pipeline \(id) at the same time")
  }

  /// Nil if the pipeline is not cancelled, and was not until the end of `wait`.
  package func cancel(of id: String, waiting wait: RecordWait? = nil) async throws(SidecarStoreError) -> PipelineCancel?
  {
    guard let wait else { return try await cancels.state(of: id).cancel }
    let last = try await waits.state(of: id, waiting: wait) { () async throws(SidecarStoreError) in
      try await cancels.state(of: id)
    } update: { state, record throws(SidecarStoreError) in
      // A watch that lags behind reports cancels that have been cleared.
      if record.modRevision > state.revision { state.cancel = try PipelineCancels.cancel(in: record) }
    } isFinal: {
      $0.cancel != nil
    }
    return last.cancel
  }

  /// The calls that wait for the cancel at this sidecar, or at one that is attached to it.
  package func waitingCallCount(of id: String) -> Int { waits.count(of: id) }

  package func openConfirmationCount(of id: String) async throws(SidecarStoreError) -> Int {
    try await context.store.all(.prefix(context.layout.links(to: id)), keysOnly: true).records.count
  }

  /// The names of the subscribers that get cancels. The kinds of one that is served elsewhere are not stored, so its name and
  /// its scope have to tell.
  package func engines() async -> [String] {
    var names: [String] = []
    for (name, record) in hub.directory.records {
      let isOfOneCache: Bool = if case .cache = record.scope { true } else { false }
      if await hub.kinds(of: name)?.contains(.pipelineCancel) ?? !isOfOneCache { names.append(name) }
    }
    return names.sorted()
  }

  /// The running sidecars at which calls may wait, without the attached ones.
  package func sidecarCount() async throws(SidecarStoreError) -> Int {
    try await context.store.all(.prefix(context.layout.allNodes), keysOnly: true).records.count
  }

  package typealias Cancelled = (id: String, cancel: PipelineCancel)

  /// Returns at most `limit` cancelled pipelines after `after`, sorted by ID, and the `after` of the next page.
  package func list(
    after: String?, limit: Int
  ) async throws(SidecarStoreError) -> (pipelines: [Cancelled], next: String?) {
    let page = try await context.store.page(below: context.layout.allCancels, after: after, limit: limit)
    return (cancelled(in: page.items.map(\.record)), page.next)
  }

  /// The pipelines that were cancelled last, the newest first.
  package func recent(limit: Int) async throws(SidecarStoreError) -> [Cancelled] {
    var query = RangeQuery(.prefix(context.layout.allCancels), limit: Int64(limit))
    query.sortTarget = .create
    query.sortOrder = .descend
    return cancelled(in: try await context.store.range(query).records)
  }

  private func cancelled(in records: [KeyRecord]) -> [Cancelled] {
    var pipelines: [Cancelled] = []
    for record in records {
      guard let id = record.name(behind: context.layout.allCancels) else { continue }
      do { pipelines.append((id, try PipelineCancels.cancel(in: record))) } catch { context.foreignValues.note(record) }
    }
    return pipelines
  }

  /// Rejects the confirmations of cancelled pipelines, until something fails. Runs on the evictor, for the cancels that come
  /// through etcd's API, and for a sidecar that has died between a cancel and its rejections.
  func rejectConfirmations() async throws {
    let links = try await context.store.all(.prefix(context.layout.allLinks), keysOnly: true)
    for id in links.records.compactMap({ context.layout.linkedConfirmation(in: $0.key) }) {
      try await confirmations.settle(id)
    }
    try await waits.follow(after: links.revision) { id, _ in try await confirmations.settleAll(of: id) }
  }
}
