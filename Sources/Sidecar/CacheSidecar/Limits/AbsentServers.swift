import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Knows which subscribers are connected now, at any sidecar, and spares a server that is away the evictions for other disks.
///
/// Only a server that has reported a disk, and that registers its blobs when it returns, is spared. The sidecar that serves a
/// subscriber writes two marks for the others: `StoreLayout.diskMark` and `StoreLayout.absenceMark`.
final class AbsentServers: Sendable {
  private struct Marks {
    var isSpared: Bool?
    var isAway = false
  }

  private let context: SidecarContext
  private let hub: EventHub
  private let committer: AcknowledgementCommitter
  private let janitors: JanitorReports
  /// What this process has written, by subscriber.
  private let written = Mutex<[String: Marks]>([:])
  /// By cache.
  private let evictions = Mutex<[String: DiskEvictions]>([:])

  init(hub: EventHub, committer: AcknowledgementCommitter, janitors: JanitorReports) {
    context = committer.context
    self.hub = hub
    self.committer = committer
    self.janitors = janitors
  }

  // MARK: The subscribers of this sidecar

  /// Writes the marks that have changed.
  func noteLocalSubscribers(hasOtherSidecars: Bool) async throws(SidecarStoreError) {
    let directory = hub.directory
    var names: Set<String> = []
    for cache in context.caches.values {
      let reports = janitors.disks.withLock { $0.measurements(of: cache.name) }
      names.formUnion(reports.filter(\.measurement.report.isOfServer).map(\.subscriber))
      let hasMinimum = cache.policy.freeSpace != nil || cache.policy.freeInodes != nil
      if hasMinimum, hasOtherSidecars { names.formUnion(directory.waiters(for: .max, cache: cache.name)) }
    }
    names = names.filter { directory.records[$0]?.owner == hub.owner }
    written.withLock { $0 = $0.filter { directory.records[$0.key]?.owner == hub.owner } }
    for name in names.sorted() {
      guard let presence = await hub.presence(of: name) else { continue }
      let earlier = written.withLock { $0[name] } ?? Marks()
      var marks = earlier
      if !presence.isAway, presence.hasReportedDisk { marks.isSpared = presence.listsBlobs }
      marks.isAway = presence.isAway && hasOtherSidecars
      try await write(marks, replacing: earlier, of: name)
      written.withLock { [marks] in $0[name] = marks }
    }
  }

  private func write(_ marks: Marks, replacing earlier: Marks, of name: String) async throws(SidecarStoreError) {
    func setting(_ key: Bytes, to value: Bytes?) -> Operation {
      value.map { .put(PutRequest(key, $0)) } ?? .delete(DeleteRequest(.single(key)))
    }
    var operations: [Operation] = []
    if marks.isSpared != earlier.isSpared {
      operations.append(setting(context.layout.diskMark(name), to: marks.isSpared == true ? Bytes() : nil))
    }
    if marks.isAway != earlier.isAway {
      operations.append(setting(context.layout.absenceMark(name), to: marks.isAway ? Self.text(of: hub.owner) : nil))
    }
    if !operations.isEmpty { _ = try await context.store.commit([Transition(operations: operations)]) }
  }

  private static func text(of owner: UInt64) -> Bytes { Bytes(String(owner, radix: 16)) }

  // MARK: All subscribers

  func connectedSubscribers(of cache: SidecarCache) async throws(SidecarStoreError) -> Set<String> {
    let directory = hub.directory
    var connected: Set<String> = []
    for name in directory.waiters(for: .max, cache: cache.name) {
      guard let record = directory.records[name], try await !isAway(name, record) else { continue }
      connected.insert(name)
    }
    return connected
  }

  private func isAway(_ name: String, _ record: SubscriberRecord) async throws(SidecarStoreError) -> Bool {
    if await hub.presence(of: name)?.isAway == false { return false }
    guard hub.isServedElsewhere(record), context.isSidecarRunning.withLock({ $0 })(record.owner) else { return true }
    return try await context.store.get([context.layout.absenceMark(name)])[0]?.value == Self.text(of: record.owner)
  }

  func note(_ sequences: SequenceSet, for shortage: DiskShortage) {
    let now = context.clock.monotonicMilliseconds()
    evictions.withLock { evictions in
      for cache in shortage.neededBytes.keys {
        evictions[cache, default: DiskEvictions()].add(sequences, forDiskOf: shortage.servers, at: now)
      }
    }
  }

  /// Moves their cursors past those evictions. The entries go when the other subscribers have answered.
  func spareAbsentServers() async throws(SidecarStoreError) {
    let now = context.clock.monotonicMilliseconds()
    let recent = evictions.withLock { evictions in
      for cache in evictions.keys { evictions[cache]?.forgetOld(at: now) }
      evictions = evictions.filter { !$0.value.isEmpty }
      return evictions
    }
    for (cache, evictions) in recent {
      let directory = hub.directory
      for name in directory.waiters(for: .max, cache: cache) {
        guard let record = directory.records[name] else { continue }
        let waiting = evictions.waiting(for: name, at: record.cursor)
        guard !waiting.isEmpty, try await isAway(name, record) else { continue }
        if try await context.store.get([context.layout.diskMark(name)])[0] != nil { try await pass(waiting, for: name) }
      }
    }
  }

  private func pass(_ sequences: SequenceSet, for name: String) async throws(SidecarStoreError) {
    var advance = CursorAdvance()
    advance.passed = sequences
    let result = await withCheckedContinuation { [advance] continuation in
      committer.enqueue(.settle(name: name, advance) { continuation.resume(returning: $0) })
    }
    _ = try result.get()
  }
}
