import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// Passes on the single records whose lease is over, as this member has applied them. Each stays on its lease until it
/// is written or deleted, so none is missed.
extension NodeStore {
  /// The pause when nothing that is due can be evicted. These are records below other prefixes, which a sidecar of their
  /// own takes, or records that have just changed.
  private static let uselessPauseMilliseconds: Int64 = 50
  /// After this time a record below another prefix has no sidecar, and must not be in the way.
  private static let strangersMilliseconds: Int64 = 10_000

  /// `leases` are those by which the entries were found, including those of entries that had changed when they were
  /// read.
  private typealias Batch = (due: DueEntries, leases: [LeaseID])

  package func enforceDeadlines(_ evict: @escaping DueEntries.Handler) async throws {
    let (wakes, wake) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    node.onDueKeys { wake.yield() }
    try await withThrowingTaskGroup { group in
      group.addTask { try await self.convertEntries() }
      group.addTask {
        // In case a wake-up is missed.
        while true {
          wake.yield()
          try await self.clock.pauseUntilTick()
        }
      }
      group.addTask {
        for await _ in wakes {
          try await self.takeDue(evict)
          if self.node.read({ $0.dueKeys(limit: 1).isEmpty }) { continue }
          try await self.clock.pause(Self.uselessPauseMilliseconds)
          wake.yield()
        }
      }
      defer { group.cancelAll() }
      try await group.next()
    }
  }

  /// Returns when no entry is due any more.
  ///
  /// While many are due and nobody else needs the processors, the next batch is read during the commit of the one before.
  /// An entry that changes after it was read fails its guard, and is read again.
  package func takeDue(_ evict: DueEntries.Handler) async throws(SidecarStoreError) {
    var batch = try await readDue(besides: [])
    while !batch.due.entries.isEmpty, !Task.isCancelled {
      if batch.due.hasMore, !node.isServingCallers {
        let leases = Set(batch.leases)
        async let next = Result(awaiting: { () async throws(SidecarStoreError) in try await readDue(besides: leases) })
        try await release(evict(batch.due).compactMap { $0.released(layout) })
        batch = try await next.get()
      } else {
        try await release(evict(batch.due).compactMap { $0.released(layout) })
        batch = try await readDue(besides: [])
      }
    }
    // The backlog is over.
    _ = try await evict(DueEntries())
  }

  /// Records that cannot be evicted are taken off their leases. A scan reports those that cannot be decoded.
  /// - Parameter besides: leases that are left out, because their entries are being evicted.
  private func readDue(besides: Set<LeaseID>) async throws(SidecarStoreError) -> Batch {
    let (limit, now) = (limits.maxEvictions, clock.monotonicMilliseconds())
    let (all, leaseTime) = node.read { ($0.dueKeys(limit: limit, besides: besides), $0.clock.milliseconds) }
    var (names, own, useless): ([EntryName], [DueKey], [Bytes]) = ([], [], [])
    names.reserveCapacity(all.count)
    own.reserveCapacity(all.count)
    for key in all {
      if let name = layout.entry(of: key.key) {
        names.append(name)
        own.append(key)
      } else if key.key.hasPrefix(layout.allRecords) || key.overdueMilliseconds > Self.strangersMilliseconds {
        useless.append(key.key)
      }
    }
    var batch: Batch = (DueEntries(), own.map(\.lease))
    if all.isEmpty { return batch }
    batch.due.entries.reserveCapacity(names.count)
    try await readEntries(names, keys: own.map(\.key), over: batch.leases) { place, entry in
      // It may have been deleted meanwhile.
      if entry.record == nil { return }
      guard var stored = try? entry.decoded(names[place]), stored.record?.state == .live else {
        return useless.append(own[place].key)
      }
      // A hit may have written it meanwhile.
      if stored.marker != nil { return }
      stored.endedAtMilliseconds = now - own[place].overdueMilliseconds
      stored.leaseDeadlineMilliseconds = leaseTime - own[place].overdueMilliseconds
      batch.due.entries.append(stored)
    }
    batch.due.hasMore = batch.due.entries.count >= limit
    if useless.isEmpty { return batch }
    let records = try await get(useless).compactMap { $0 }.filter { $0.lease != 0 }
    try await release(records.map { PutUnchangedRequest.Item($0.key, modRevision: $0.modRevision, value: $0.value) })
    return batch
  }

  /// Writes records without their leases. One that has changed stays as it is.
  private func release(_ items: [PutUnchangedRequest.Item]) async throws(SidecarStoreError) {
    var rest = items[...]
    while !rest.isEmpty {
      let part = rest.prefixOfOneEntry(\.approximateBytes)
      rest = rest.dropFirst(part.count)
      switch try await propose([.putUnchanged(PutUnchangedRequest(items: Array(part)))], inBackground: true).first {
      case .refused(.noSpace)?: throw .spaceExceeded
      case .refused(let error)?: throw .refused("records cannot leave their leases: \(error)")
      default: break
      }
    }
  }
}
