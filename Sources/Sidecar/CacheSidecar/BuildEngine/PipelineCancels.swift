import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Reports cancelled pipelines. They are cancelled by the API, or by any client that puts `<prefix><pipeline>` into the
/// store. Each put is reported once, because its revision is recorded in the transaction that writes the journal.
/// Several puts of one key while no sidecar watches count as one.
package final class PipelineCancels: Sendable {
  private let context: SidecarContext
  private let journal: JournalWriter
  private let prefix: Bytes
  private let logger: Logger
  private let previousScan = Mutex<Int64?>(nil)

  private static let maxRounds = 64

  init(context: SidecarContext, journal: JournalWriter, prefix: Bytes, logger: Logger) {
    self.context = context
    self.journal = journal
    self.prefix = prefix
    self.logger = logger
  }

  /// Returns the sequence number of the notice in the journal.
  package func cancel(_ id: String, by: String, note: String) async throws(SidecarStoreError) -> UInt64 {
    let addition = JournalAddition(items: [.notice(.pipelineCancel(id: id, by: by, note: note))])
    guard let sequence = try await journal.add(addition) else {
      preconditionFailure("an addition without guards has lost a race")
    }
    return sequence
  }

  /// Scans, and then watches from the revision of the scan on, until something fails.
  func follow() async throws {
    let revision = try await scan()
    for try await batch in context.store.watch(prefix: prefix, from: revision + 1, deletesOnly: false) {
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
    for _ in 0..<Self.maxRounds {
      let told = try await context.store.get([toldKey])[0]
      if let told, try ToldRevision.read(told) >= record.modRevision { return }
      let addition = JournalAddition(
        items: [.notice(.cancellation(of: text, value: record.value))],
        comparisons: [.isAt(toldKey, revision: told?.modRevision ?? 0)],
        operations: [.put(PutRequest(toldKey, ToldRevision.encoded(record.modRevision)))])
      if try await journal.add(addition) != nil { return }
    }
    throw .unavailable("too many cancellations of the pipeline \(text) at the same time")
  }
}
