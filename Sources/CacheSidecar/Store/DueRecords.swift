import Keyspace
import Primitives
import SidecarCore
import StateMachine

/// The single records whose lease is over, as this member has applied them.
struct DueRecords: DueEntries {
  let store: EmbeddedStore
  let layout: StoreLayout

  /// The bell is only a help: this is how long a due record may go unnoticed without it.
  private static let patience = Duration.seconds(1)
  /// The pause when nothing that is due can be evicted. These are records below other prefixes, which a sidecar of their
  /// own takes, or records that have just changed.
  private static let uselessPause = Duration.milliseconds(50)
  /// After this time a record below another prefix has no sidecar, and must not be in the way.
  private static let strangersMilliseconds: Int64 = 10_000

  var hasCallers: Bool { store.node.isServingCallers }

  func wait() async throws {
    if store.node.read({ $0.dueKeys(limit: 1).isEmpty }) {
      await store.dueBell.wait(atMost: Self.patience)
      try Task.checkCancellation()
    } else {
      try await Task.sleep(for: Self.uselessPause)
    }
  }

  /// Records that cannot be evicted are taken off their leases. A scan reports those that cannot be decoded.
  func read(limit: Int, besides: Set<LeaseID>, at now: Int64) async throws(SidecarStoreError) -> DueBatch {
    let (due, clock) = store.node.read { ($0.dueKeys(limit: limit, besides: besides), $0.clock.milliseconds) }
    if due.isEmpty { return DueBatch() }
    var (names, keys, leases, endedAt): ([EntryName], [Bytes], [LeaseID], [Int64]) = ([], [], [], [])
    var useless: [Bytes] = []
    names.reserveCapacity(due.count)
    keys.reserveCapacity(due.count)
    leases.reserveCapacity(due.count)
    endedAt.reserveCapacity(due.count)
    for key in due {
      if let name = layout.entry(of: key.key) {
        names.append(name)
        keys.append(key.key)
        leases.append(key.lease)
        endedAt.append(now - key.overdueMilliseconds)
      } else if key.key.hasPrefix(layout.allRecords) || key.overdueMilliseconds > Self.strangersMilliseconds {
        useless.append(key.key)
      }
    }
    var entries: [StoredEntry] = []
    entries.reserveCapacity(names.count)
    try await store.readEntries(names, keys: keys, over: leases, layout) { place, entry in
      // It may have been deleted meanwhile.
      if entry.record == nil { return }
      guard var stored = try? entry.decoded(names[place]), stored.record?.state == .live else {
        return useless.append(keys[place])
      }
      // A hit may have written it meanwhile.
      if stored.marker != nil { return }
      stored.endedAtMilliseconds = endedAt[place]
      stored.leaseDeadlineMilliseconds = clock - (now - endedAt[place])
      entries.append(stored)
    }
    if !useless.isEmpty { try await release(useless) }
    return DueBatch(entries: entries, leases: leases)
  }

  private func release(_ keys: [Bytes]) async throws(SidecarStoreError) {
    let records = try await store.get(keys).compactMap { $0 }.filter { $0.lease != 0 }
    try await put(records.map { PutUnchangedRequest.Item($0.key, modRevision: $0.modRevision, value: $0.value) })
  }

  func release(_ entries: [StoredEntry]) async throws(SidecarStoreError) {
    try await put(entries.compactMap { $0.released(layout) })
  }

  private func put(_ items: [PutUnchangedRequest.Item]) async throws(SidecarStoreError) {
    var rest = items[...]
    while !rest.isEmpty {
      let part = rest.prefixOfOneEntry(\.approximateBytes)
      rest = rest.dropFirst(part.count)
      let request = PutUnchangedRequest(items: Array(part))
      switch try await store.propose([.putUnchanged(request)], inBackground: true).first {
      case .refused(.noSpace)?: throw .spaceExceeded
      case .refused(let error)?: throw .refused("records cannot leave their leases: \(error)")
      default: break
      }
    }
  }
}
