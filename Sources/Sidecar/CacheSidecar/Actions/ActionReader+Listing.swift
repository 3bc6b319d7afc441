import Keyspace
import Primitives
import SidecarCore

/// Actions that were registered under another rule for `refs`.
extension ActionReader {
  /// Lists them as unread, and then the fact that all are listed.
  func list(_ cache: SidecarCache) async throws(SidecarStoreError) {
    // The list may be that of another rule.
    try await unlist(cache)
    let planner = try await context.planner(of: cache)
    let rule = planner.policy.refs
    var pages = StorePages(.prefix(context.layout.records(of: cache.name)), of: context.store)
    while let records = try await pages.next() {
      let changes = records.compactMap { stored -> EntryChange? in
        guard let entry = context.layout.entry(of: stored.key), rule.isAction(entry.key),
          let record = try? EntryRecord(decoding: stored.value)
        else { return nil }
        return planner.planUnread(entry, record, recordRevision: stored.modRevision)
      }
      // A conflict means that the action was written meanwhile, and is listed or gone.
      if !changes.isEmpty { _ = try await context.store.commit(changes) }
    }
    let key = context.layout.unreadActions(of: cache.name)
    _ = try await context.store.commit([Transition(operations: [.put(PutRequest(key, rule.listedMark))])])
  }

  /// Removes the fact that all actions are listed.
  func unlist(_ cache: SidecarCache) async throws(SidecarStoreError) {
    let key = context.layout.unreadActions(of: cache.name)
    if try await context.store.get([key])[0] != nil {
      _ = try await context.store.commit([Transition(operations: [.delete(DeleteRequest(.single(key)))])])
    }
  }
}

extension CachePolicy.RefsRule {
  /// The value of `StoreLayout.unreadActions` when the actions of this rule are listed.
  var listedMark: Bytes { self == .bazel ? Bytes() : Bytes(rawValue) }
}
