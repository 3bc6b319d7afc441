import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Knows which subscribers are connected now, at any sidecar, and spares a server that is away the evictions for other disks.
///
/// Only a server that has reported a disk, and that registers its blobs when it returns, is spared. The sidecar that serves a
/// subscriber writes two marks for the others: `StoreLayout.diskMark`, and the `SubscriberMark`.
final class AbsentServers: Sendable {
  private struct Marks {
    var isSpared: Bool?
    /// Nil until it is written. The store may still have the mark of an earlier connection to this sidecar.
    var forOthers: SubscriberMark?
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
    let now = context.clock.monotonicMilliseconds()
    let shortCaches = janitors.disks.withLock { $0.shortCaches(at: now) }
    for name in names.sorted() {
      guard let presence = await hub.presence(of: name) else { continue }
      let earlier = written.withLock { $0[name] } ?? Marks()
      var marks = earlier
      if !presence.isAway, presence.hasReportedDisk { marks.isSpared = presence.listsBlobs }
      if hasOtherSidecars {
        marks.forOthers = presence.isAway ? .away : .connected(shortCaches: shortCaches[name] ?? [])
      }
      do throws(SidecarStoreError) {
        try await write(marks, replacing: earlier, of: name)
      } catch {
        // A store at its quota needs the evictions that follow. The next look tries again.
        guard error == .spaceExceeded else { throw error }
        continue
      }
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
    if marks.forOthers != earlier.forOthers {
      operations.append(setting(context.layout.absenceMark(name), to: marks.forOthers?.stored(by: hub.owner)))
    }
    if !operations.isEmpty { _ = try await context.store.commit([Transition(operations: operations)]) }
  }

  // MARK: All subscribers

  func connectedSubscribers(of cache: SidecarCache) async throws(SidecarStoreError) -> Set<String> {
    let all = try await marks(ofSubscribersOf: cache)
    return Set(all.filter { $0.value != .away }.keys)
  }

  /// See `DiskBook.CacheSize.subscribers`.
  func possibleCompany(in cache: SidecarCache) async throws(SidecarStoreError) -> Set<String> {
    var names: Set<String> = []
    for (name, mark) in try await marks(ofSubscribersOf: cache) {
      if case .connected(let shortCaches) = mark, !shortCaches.contains(cache.name) { names.insert(name) }
    }
    return names
  }

  private func marks(ofSubscribersOf cache: SidecarCache) async throws(SidecarStoreError) -> [String: SubscriberMark] {
    let directory = hub.directory
    var found: [String: SubscriberMark] = [:]
    for name in directory.waiters(for: .max, cache: cache.name) {
      guard let record = directory.records[name] else { continue }
      found[name] = try await mark(of: name, record)
    }
    return found
  }

  /// The disks of this sidecar's own subscribers are in its `DiskBook`.
  private func mark(of name: String, _ record: SubscriberRecord) async throws(SidecarStoreError) -> SubscriberMark {
    if await hub.presence(of: name)?.isAway == false { return .connected(shortCaches: []) }
    guard hub.isServedElsewhere(record), context.isSidecarRunning.withLock({ $0 })(record.owner) else { return .away }
    let stored = try await context.store.get([context.layout.absenceMark(name)])[0]
    return SubscriberMark(stored: stored?.value, owner: record.owner)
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
        guard !waiting.isEmpty, try await mark(of: name, record) == .away else { continue }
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
