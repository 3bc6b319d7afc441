import Keyspace
import Primitives
import SidecarCore

/// A restored store hands out sequence numbers again that subscribers have seen for other events. So subscribers are told
/// a new epoch. The journal keeps its own, because the positions of the subscribers stay valid.
extension JournalWriter {
  /// The epoch in `hello`.
  package var shownEpoch: UInt32 { state.withLock { $0.epochSinceRestore ?? $0.index.head.epoch } }

  /// Must be called before the first subscriber is served. Of several restored members, the first one chooses the epoch.
  /// - Parameter restoredRevision: the store's revision at its last restore, if this member knows of one.
  /// - Parameter repair: is done before the new epoch is stored, so that a crash cannot leave it half done.
  func openEpoch(
    restoredRevision: Int64?, repair: () async throws(SidecarStoreError) -> Void
  ) async throws(SidecarStoreError) {
    let key = context.layout.shownEpoch
    var stored = try await context.store.get([key])[0]
    if let restoredRevision, case let revision = stored?.modRevision ?? 0, revision <= restoredRevision {
      try await repair()
      let epoch = String(max(1, UInt32(truncatingIfNeeded: context.clock.random())), radix: 16)
      let marks: [PutRequest] = context.caches.keys.sorted().map {
        PutRequest(context.layout.restoreMark(of: $0), RestoreMark.awaitingList.encoded())
      }
      for put in marks + [PutRequest(key, Bytes(epoch))] {
        _ = try await context.store.commit([
          Transition(comparisons: [.isAt(key, revision: revision)], operations: [.put(put)])
        ])
      }
      stored = try await context.store.get([key])[0]
    }
    guard let stored else { return }
    try await FirstList.open(context)
    guard let epoch = stored.value.text.flatMap({ UInt32($0, radix: 16) }) else {
      throw .refused("the epoch in \(key) cannot be read")
    }
    state.withLock { $0.epochSinceRestore = epoch }
  }
}
