import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Stores and reports cancelled pipelines. They are cancelled by the API, or by any client that puts `<prefix><pipeline>` into the
/// store. Each put is reported once, because its revision is recorded in the transaction that writes the journal.
/// Several puts of one key while no sidecar watches count as one.
package final class PipelineCancels: Sendable {
  private let context: SidecarContext
  private let journal: JournalWriter
  private let prefix: Bytes
  private let leases: CancelLeases
  private let logger: Logger
  private let previousScan = Mutex<Int64?>(nil)

  private static let maxRounds = 64

  init(context: SidecarContext, journal: JournalWriter, prefix: Bytes, logger: Logger) {
    self.context = context
    self.journal = journal
    self.prefix = prefix
    self.logger = logger
    leases = CancelLeases(context: context)
  }

  // MARK: The state

  struct State: Sendable {
    /// Nil if the pipeline is not cancelled.
    var cancel: PipelineCancel?
    /// The revision of the last cancel, or else the one at which none was found.
    var revision: Int64
  }

  /// Includes a put below the prefix that the evictor has not seen yet.
  func state(of id: String) async throws(SidecarStoreError) -> State {
    if let put = try await context.store.get([prefix + Bytes(id)])[0] { try await deliver(put) }
    let found = try await context.store.range(RangeQuery(.single(context.layout.cancel(id))))
    guard let stored = found.records.first else { return State(cancel: nil, revision: found.revision) }
    return State(cancel: try Self.cancel(in: stored), revision: stored.modRevision)
  }

  static func cancel(in stored: KeyRecord) throws(SidecarStoreError) -> PipelineCancel {
    do { return try PipelineCancel(decoding: stored.value) } catch {
      throw .refused("the cancelled pipeline \(stored.key) cannot be read: \(error)")
    }
  }

  /// Returns false if the state has changed since it was read.
  func clear(_ id: String, as state: State) async throws(SidecarStoreError) -> Bool {
    let key = context.layout.cancel(id)
    let clearing = Transition(
      comparisons: [.isAt(key, revision: state.revision)], operations: [.delete(DeleteRequest(.single(key)))])
    return try await context.store.commit([clearing])[0].revision != nil
  }

  // MARK: Cancels through the API

  /// Returns the sequence number of the notice in the journal.
  func cancel(
    _ id: String, by: String, note: String, idempotencyKey: String?
  ) async throws(SidecarStoreError) -> UInt64 {
    let cancel = PipelineCancel(timeMilliseconds: context.clock.wallMilliseconds(), by: by, note: note)
    let receiptKey = idempotencyKey.map { context.layout.receipt($0, of: id) }
    // Nearly always it is the first cancel, so the first round does not read.
    var stored: KeyRecord?
    for _ in 0..<Self.maxRounds {
      let lease = try await leases.current()
      var addition = cancel.addition(of: id, over: stored, lease: lease, context.layout)
      addition.receipt = receiptKey.map { JournalAddition.Receipt(key: $0, lease: lease) }
      if let sequence = try await journal.add(addition) { return sequence }
      if let receiptKey, let sequence = try await sequence(ofReceipt: receiptKey) { return sequence }
      let present = try await context.store.get([context.layout.cancel(id)])[0]
      if present?.createRevision == stored?.createRevision { leases.giveUp(lease) }
      stored = present
    }
    throw Self.contention(id)
  }

  private func sequence(ofReceipt key: Bytes) async throws(SidecarStoreError) -> UInt64? {
    guard let stored = try await context.store.get([key])[0] else { return nil }
    do { return try JournalAddition.Receipt.sequence(in: stored.value) } catch {
      throw .refused("the key \(key) cannot be read: \(error)")
    }
  }

  private static func contention(_ id: String) -> SidecarStoreError {
    .unavailable("too many cancellations of the pipeline \(id) at the same time")
  }

  // MARK: Cancels through etcd's API

  /// Scans, and then watches from the revision of the scan on, until something fails.
  func follow() async throws {
    let revision = try await scan()
    for try await batch in context.store.watch(prefix: prefix, from: revision + 1, telling: .changes) {
      for event in batch.events {
        if event.kind == .put { try await deliver(event.record) }
      }
    }
    throw SidecarStoreError.unavailable("the watch on cancelled pipelines has ended")
  }

  @discardableResult
  package func scan() async throws(SidecarStoreError) -> Int64 {
    let found = try await context.store.all(.prefix(prefix))
    for record in found.records { try await deliver(record) }
    try await forget(besides: Set(found.records.map(\.key)))
    previousScan.withLock { $0 = found.revision }
    return found.revision
  }

  /// Removes the records of reported cancellations whose keys are gone. It waits for the next scan to do so, because
  /// another sidecar's watch may be behind.
  private func forget(besides known: Set<Bytes>) async throws(SidecarStoreError) {
    guard let revision = previousScan.withLock({ $0 }) else { return }
    let told = try await context.store.all(.prefix(context.layout.allToldCancels), keysOnly: true)
    for record in told.records where record.modRevision < revision {
      let key = prefix + Bytes(Array(record.key.array[context.layout.allToldCancels.count...]))
      guard !known.contains(key) else { continue }
      let guards: [Comparison] = [.isAbsent(key), .isAt(record.key, revision: record.modRevision)]
      _ = try await context.store.commit([
        Transition(comparisons: guards, operations: [.delete(DeleteRequest(.single(record.key)))])
      ])
    }
  }

  private func deliver(_ record: KeyRecord) async throws(SidecarStoreError) {
    let id = Bytes(Array(record.key.array[prefix.count...]))
    guard let text = id.text, EngineNotice.isValidID(text) else {
      logger.warning(
        "not a valid name of a pipeline: its cancellation is ignored", metadata: ["key": "\(record.key)"])
      return
    }
    let toldKey = context.layout.toldCancel(id)
    let cancel = PipelineCancel(requestedBy: record.value, timeMilliseconds: context.clock.wallMilliseconds())
    var refusedLease: LeaseID?
    for _ in 0..<Self.maxRounds {
      let found = try await context.store.get([toldKey, context.layout.cancel(text)])
      if let told = found[0], try ToldRevision.read(told) >= record.modRevision { return }
      if let refusedLease { leases.giveUp(refusedLease) }
      let lease = try await leases.current()
      var addition = cancel.addition(of: text, over: found[1], lease: lease, context.layout)
      addition.comparisons.append(.isAt(toldKey, revision: found[0]?.modRevision ?? 0))
      addition.operations.append(.put(PutRequest(toldKey, ToldRevision.encoded(record.modRevision))))
      if try await journal.add(addition) != nil { return }
      refusedLease = lease
    }
    throw Self.contention(text)
  }
}
